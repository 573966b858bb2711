"""A cluster file as ``up`` uses it: it fills in the options before the start, and adds labels and images after it."""

import asyncio
import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from minik8s.cluster import ClusterError, unsupported
from minik8s.cluster.host.networking import ports, proxymode
from minik8s.cluster.operations.images import catalog
from minik8s.cluster.operations.lifecycle.up import flags
from minik8s.cluster.planning.config import loader, nodes, podnetwork, settings
from minik8s.cluster.planning.config.schema import Cluster
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.planning.upstream.selection import CONTROL_PLANE
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.config import ClusterConfig, PortMapping
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined
from minik8s.util.host import system

_FIRST_FREE_PORT = 20500
_MAX_MEMBERS = 7
_MAX_API_SERVERS = 9


class ClusterConfigFile:
    """A validated configuration file, ready to start. The constructor raises ClusterError listing all errors."""

    #: Whether the user has chosen a node image.
    _has_image = False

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

    def fill_in(self, given: UpOptions, stored: Spec | None, progress: Progress) -> UpOptions:
        """Return the ``given`` options, with the file's values for those that are unset.

        Raises ClusterError if this machine or the ``stored`` cluster cannot have them.
        """
        file = self._config
        if orchestrator := placement.requested(given, stored):
            options, notes = orchestrator.configure(given, file, self._folder, has_image=self._has_image)
            _report([*self.notes, *notes], progress)
            return options
        for note in self.notes:
            progress.note(note)
        config = settings.from_config(file, given.name, self._folder) | given.config
        if file.hollow:
            config.hollow = {**file.hollow.flags(), **config.hollow}
        if stored and isinstance(stored.role, Joined):
            progress.note("the file's settings of the whole cluster apply; its nodes, ports and binaries do not")
            return replace(given, config=config)
        options = self._merged(given, config, stored, progress)
        _check_proxy_mode(options, progress)
        _check_names(options, stored.all_node_names if stored else [])
        published = stored.config.published if stored else []
        is_publishing = bool(pidfile.running(Home(given.name, given.parent), "published"))
        _check_ports(options, published if is_publishing else [])
        chosen = _with_free_ports(options.config.published, published, is_publishing=is_publishing)
        return replace(options, config=options.config | ClusterConfig(published=chosen))

    def finish(self, options: UpOptions, home: Home, spec: Spec, progress: Progress) -> None:
        """Give the started cluster the nodes' labels and taints, and the images. ``options`` are those of its start."""
        if isinstance(spec.role, Joined):
            return
        wanted = settings.from_config(self._config, options.name, self._folder)
        if orchestrator := placement.requested(options, spec):
            if self._config.nodes:
                registrations = dict(zip(spec.node_names, wanted.registrations.values(), strict=False))
                asyncio.run(nodes.sync_labels_and_taints(home, registrations))
                progress.note(f"under {orchestrator.title} the nodes are named {', '.join(spec.node_names)}")
            return
        for asked, (protocol, address, port, node, target) in zip(
            wanted.published, options.config.published, strict=False
        ):
            if asked.port <= 0:
                progress.note(f"port {target}/{protocol} of {node} is published at {address}:{port}")
        asyncio.run(nodes.sync_labels_and_taints(home, dict(options.config.registrations)))
        self._load_images(home, progress)

    def _merged(self, given: UpOptions, config: ClusterConfig, stored: Spec | None, progress: Progress) -> UpOptions:
        """Merge the cluster's shape. By default there is one member and one API server for each control-plane node."""
        file = self._config
        runtime = given.runtime or file.runtime
        notes = settings.unread_mounts(file, runtime or _runtime(given, stored))
        config = config | podnetwork.settings(file, stored, notes.append)
        service_cidr = given.service_cidr
        if service_cidr is None:
            service_cidr = podnetwork.service_cidr(file, stored, notes.append)
        _report(notes, progress)

        node_count = given.nodes
        has_hollow_nodes = given.hollow_nodes is not None or config.uses_hollow_nodes
        if node_count is None and file.nodes is None and has_hollow_nodes and not system.LINUX:
            node_count = 0
        if node_count is None:
            node_count = len(config.node_names)
        else:  # --nodes N keeps the file's first N nodes, and their published ports
            config.node_names = config.node_names[:node_count]
            config.published = [mapping for mapping in config.published if mapping.node in config.node_names]

        control_planes = sum(node.role == "control-plane" for node in file.nodes or [])
        is_replicated = control_planes > 1
        members = file.etcd or (_odd_member_count(control_planes) if is_replicated else None)
        apiservers = file.apiservers or (min(control_planes, _MAX_API_SERVERS) if is_replicated else None)
        api_port = file.networking.apiServerPort if file.networking.apiServerPort > 0 else None
        return replace(
            given,
            config=config,
            runtime=runtime,
            service_cidr=service_cidr,
            nodes=node_count,
            etcd=members if given.etcd is None else given.etcd,
            apiservers=apiservers if given.apiservers is None else given.apiservers,
            api_port=api_port if given.api_port is None else given.api_port,
            layout=given.layout or file.layout,
        )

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
    """Raise ClusterError if a port to publish cannot be opened, unless this cluster has it open."""
    ours = {mapping.listener for mapping in already_published}
    # The lowest comes first, because the remedy for a privileged port covers those above it.
    for mapping in sorted(options.config.published, key=lambda mapping: mapping.port):
        protocol, address, port, node, target = mapping
        if port > 0 and mapping.listener not in ours and (obstacle := ports.obstacle(port, address, protocol)):
            name = port if protocol == "tcp" else f"{port}/{protocol}"
            raise ClusterError(
                f"host port {name}, mapped to port {target} of {node}, {obstacle.cause}: "
                f"{obstacle.remedy}, or map another host port"
            )


def _check_proxy_mode(options: UpOptions, progress: Progress) -> None:
    mode = options.config.chosen_proxy_mode
    if problem := proxymode.why_unusable(mode, dry_run=options.dry_run):
        raise ClusterError(f"networking.kubeProxyMode: {mode.name} {problem}")
    if mode.deprecation:
        progress.note(mode.deprecation)


def _with_free_ports(
    wanted: Sequence[PortMapping], stored: Sequence[PortMapping], *, is_publishing: bool
) -> list[PortMapping]:
    """Give each mapping that has no host port the one that it had before, if that is available, or else a free one."""
    mappings = list(wanted)
    taken = {mapping.port for mapping in mappings}
    for index, mapping in enumerate(mappings):
        if mapping.port > 0:
            continue
        unclaimed = [old.port for old in stored if old.port not in taken]
        previous = next((port for port in unclaimed if mapping._replace(port=port) in stored), None)
        port = previous if previous and is_publishing else ports.choose(previous or _FIRST_FREE_PORT, taken)
        taken.add(port)
        mappings[index] = mapping._replace(port=port)
    return mappings
