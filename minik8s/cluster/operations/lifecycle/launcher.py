"""Starts a cluster from a configuration file, and loads its images."""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path

from minik8s.cluster import ClusterError, unsupported
from minik8s.cluster.host.networking import ports, proxymode
from minik8s.cluster.operations.images import catalog
from minik8s.cluster.operations.lifecycle import flags
from minik8s.cluster.operations.lifecycle.up import Result, UpOptions, up
from minik8s.cluster.planning.config import loader, nodes, podnetwork, settings
from minik8s.cluster.planning.config.schema import Cluster
from minik8s.cluster.planning.upstream.selection import CONTROL_PLANE
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement
from minik8s.cluster.providers.orchestration import Orchestrator
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.config import PortMapping
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined
from minik8s.util.host import system

_FIRST_FREE_PORT = 20500
_MAX_MEMBERS = 7
_MAX_API_SERVERS = 9


class ClusterConfigFile:
    """A validated configuration file, ready to start. The constructor raises ClusterError listing all errors."""

    def __init__(
        self, file: str, upstream: dict[str, str] | None = None, kubernetes_version: str | None = None
    ) -> None:
        """``upstream`` and ``kubernetes_version`` are the values of those flags, which override the file."""
        config, notes = loader.read(Path(file), str(kubernetes_version or ""))
        self._prepare(file, config, notes, upstream or {}, kubernetes_version)

    def _prepare(
        self, file: str, config: Cluster, notes: list[str], upstream: dict[str, str], version: str | None
    ) -> None:
        self._folder = Path(file).absolute().parent
        self._config = config
        self.notes = notes
        if version:
            upstream = dict.fromkeys(CONTROL_PLANE, version) | upstream
        flags.check(self._config, self.notes, upstream)
        unsupported.refuse(self.notes)
        files = [("images", image) for image in self._config.images if catalog.can_only_be_a_file(image)]
        files += [("manifests", manifest) for manifest in self._config.manifests if "://" not in manifest]
        missing = [f"{file}: {field}: {name}: there is no such file" for field, name in files if self._is_missing(name)]
        if missing:
            raise ClusterError("\n".join(missing))

    @property
    def name(self) -> str:
        """The cluster's name; empty if the file gives none."""
        return self._config.name

    @property
    def manifests(self) -> list[str]:
        """The manifests to apply once the cluster is up, as absolute paths or URLs."""
        return [self._resolve(manifest) for manifest in self._config.manifests]

    def up(self, options: UpOptions, progress: Progress) -> Result:
        """Start the cluster that the file describes.

        The command-line ``options`` take precedence. Those that are unset are filled in from the file, in place.
        """
        home = Home(options.name, options.parent)
        stored = Spec.load(home) if home.exists() else None
        if orchestrator := placement.requested(options, stored):
            return self._up_with(orchestrator, options, progress)
        for note in self.notes:
            progress.note(note)
        self._fill_settings(options)
        if stored and isinstance(stored.role, Joined):
            progress.note("the file's settings of the whole cluster apply; its nodes, ports and binaries do not")
            return up(options, progress)
        options.runtime = options.runtime or self._config.runtime
        notes = settings.unread_mounts(self._config, options.runtime or _runtime(options, stored))
        options.config |= podnetwork.settings(self._config, stored, notes.append)
        if options.service_cidr is None:
            options.service_cidr = podnetwork.service_cidr(self._config, stored, notes.append)
        _report(notes, progress)
        self._fill_nodes(options)
        _check_proxy_mode(options, progress)
        self._fill_control_plane(options)
        options.layout = options.layout or self._config.layout
        _check_names(options, stored.all_node_names if stored else [])
        published = stored.config.published if stored else []
        is_publishing = bool(pidfile.running(home, "published"))
        _check_ports(options, published if is_publishing else [])
        chosen_ports = _choose_free_ports(options, published, is_publishing=is_publishing)

        result = up(options, progress)
        if options.dry_run:
            return result
        for note in chosen_ports:
            progress.note(note)
        asyncio.run(nodes.sync_labels_and_taints(result.home, dict(options.config.registrations)))
        self._load_images(result.home, progress)
        return result

    def _up_with(
        self, orchestrator: Orchestrator, options: UpOptions, progress: Progress, *, has_image: bool = False
    ) -> Result:
        config = self._config
        _report([*self.notes, *orchestrator.configure(options, config, self._folder, has_image=has_image)], progress)
        wanted = settings.from_config(config, options.name, self._folder)
        result = up(options, progress)
        if config.nodes and not options.dry_run:
            names = result.spec.node_names
            registrations = dict(zip(names, wanted.registrations.values(), strict=False))
            asyncio.run(nodes.sync_labels_and_taints(result.home, registrations))
            progress.note(f"under {orchestrator.title} the nodes are named {', '.join(names)}")
        return result

    def _fill_settings(self, options: UpOptions) -> None:
        options.config = settings.from_config(self._config, options.name, self._folder) | options.config
        if self._config.hollow:
            options.config.hollow = {**self._config.hollow.flags(), **options.config.hollow}

    def _fill_nodes(self, options: UpOptions) -> None:
        """Set the number of nodes. ``--nodes N`` keeps the file's first N nodes, and their published ports."""
        has_hollow_nodes = options.hollow_nodes is not None or options.config.uses_hollow_nodes
        has_default_node = options.nodes is None and self._config.nodes is None
        if has_default_node and has_hollow_nodes and not system.LINUX:
            options.nodes = 0
        if options.nodes is None:
            options.nodes = len(options.config.node_names)
            return
        names = options.config.node_names[: options.nodes]
        options.config.node_names = names
        options.config.published = [mapping for mapping in options.config.published if mapping.node in names]

    def _fill_control_plane(self, options: UpOptions) -> None:
        """Set the API port, and the numbers of members and API servers: by default one per control-plane node."""
        config = self._config
        control_planes = sum(node.role == "control-plane" for node in config.nodes or [])
        is_replicated = control_planes > 1
        if options.etcd is None:
            options.etcd = config.etcd or (_odd_member_count(control_planes) if is_replicated else None)
        if options.apiservers is None:
            options.apiservers = config.apiservers or (min(control_planes, _MAX_API_SERVERS) if is_replicated else None)
        if options.api_port is None and config.networking.apiServerPort > 0:
            options.api_port = config.networking.apiServerPort

    def _load_images(self, home: Home, progress: Progress) -> None:
        for image in self._config.images:
            if catalog.load(home, self._resolve(image)):
                raise ClusterError(f"image {image} could not be loaded; the cluster is up")
        if count := len(self._config.images):
            progress.done("the image is loaded" if count == 1 else f"{count} images are loaded")

    def _is_missing(self, name: str) -> bool:
        return name != "-" and not os.path.exists(self._resolve(name))

    def _resolve(self, text: str) -> str:
        """Resolve ``text`` relative to the configuration file if that file exists; otherwise return it unchanged."""
        relative = self._folder / text
        return str(relative) if os.path.exists(relative) else text


def _report(notes: list[str], progress: Progress) -> None:
    unsupported.refuse(notes)
    for note in notes:
        progress.note(note)


def _runtime(options: UpOptions, stored: Spec | None) -> str:
    """Return the runtime of a cluster for which neither the file nor ``--runtime`` names one."""
    if stored:
        return stored.runtime
    return "containerd" if options.endpoint else "native"


def _odd_member_count(members: int) -> int:
    """Round a member count down to an odd number, at most 7: an even count adds no fault tolerance."""
    return min(members if members % 2 else members - 1, _MAX_MEMBERS)


def _check_names(options: UpOptions, existing: list[str]) -> None:
    """Raise ClusterError if the file would rename a node of an existing cluster."""
    names = options.config.node_names
    if existing[: len(names)] != names[: len(existing)]:
        raise ClusterError(
            f"cluster {options.name} has nodes {', '.join(existing)}; nodes are not renamed: start over with "
            f"mk8s down --name {options.name} --purge"
        )


def _check_ports(options: UpOptions, already_published: Sequence[PortMapping]) -> None:
    """Raise ClusterError if a TCP port to publish is in use by anything but this cluster."""
    for mapping in options.config.published:
        protocol, address, port, node, target = mapping
        is_new = port > 0 and protocol == "tcp" and mapping not in already_published
        if is_new and not ports.is_free(port) and not ports.can_bind(address, port):
            raise ClusterError(
                f"host port {port}, mapped to port {target} of {node}, is in use by {ports.holder(port)}"
            )


def _check_proxy_mode(options: UpOptions, progress: Progress) -> None:
    mode = options.config.chosen_proxy_mode
    if problem := proxymode.why_unusable(mode, dry_run=options.dry_run):
        raise ClusterError(f"networking.kubeProxyMode: {mode.name} {problem}")
    if mode.deprecation:
        progress.note(mode.deprecation)


def _choose_free_ports(options: UpOptions, stored: Sequence[PortMapping], *, is_publishing: bool) -> list[str]:
    """Give each mapping that has no host port the one that it had before, if that is available, or else a free one.

    Return a note for each, which is true once the cluster is up.
    """
    notes = []
    mappings = list(options.config.published)
    taken = {mapping.port for mapping in mappings}
    for index, mapping in enumerate(mappings):
        if mapping.port > 0:
            continue
        unclaimed = [old.port for old in stored if old.port not in taken]
        previous = next((port for port in unclaimed if mapping._replace(port=port) in stored), None)
        port = previous if previous and is_publishing else ports.choose(previous or _FIRST_FREE_PORT, taken)
        taken.add(port)
        mappings[index] = mapping._replace(port=port)
        target = f"port {mapping.node_port}/{mapping.protocol} of {mapping.node}"
        notes.append(f"{target} is published at {mapping.address}:{port}")
    options.config.published = mappings
    return notes
