"""Starts a cluster from a configuration file, and loads its images."""

import asyncio
import os
import shutil
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.config import flags, loader, nodes, settings
from minik8s.cluster.home import Home
from minik8s.cluster.lifecycle import images
from minik8s.cluster.lifecycle.progress import Progress
from minik8s.cluster.lifecycle.up import Result, UpOptions, up
from minik8s.cluster.networking import ports
from minik8s.cluster.processes import pidfile
from minik8s.cluster.spec import Spec
from minik8s.componentbase.host import system


class ClusterConfigFile:
    """A validated configuration file, ready to start. The constructor raises ClusterError listing all errors."""

    def __init__(self, file: str, upstream: dict[str, str] | None = None) -> None:
        """``upstream`` is the value of ``--upstream``, which takes precedence over the file."""
        path = Path(file).absolute()
        self._folder = path.parent
        self._config, self._notes = loader.read(Path(file))
        flags.check(self._config, self._notes, upstream)
        named = [("images", image) for image in self._config.images if images.can_only_be_a_file(image)]
        named += [("manifests", manifest) for manifest in self._config.manifests if "://" not in manifest]
        missing = [f"{file}: {field}: {name}: there is no such file" for field, name in named if self._misses(name)]
        if missing:
            raise ClusterError("\n".join(missing))

    @property
    def name(self) -> str:
        """The cluster's name; empty if the file gives none."""
        return self._config.name

    @property
    def manifests(self) -> list[str]:
        """The manifests to apply once the cluster is up, as absolute paths or URLs."""
        return [self._place(manifest) for manifest in self._config.manifests]

    def up(self, options: UpOptions, progress: Progress) -> Result:
        """Start the cluster that the file describes.

        The command-line ``options`` take precedence. Those that are unset are filled in from the file, in place.
        """
        for note in self._notes:
            progress.note(note)
        config = self._config
        options.settings = settings.of(config, options.name, self._folder) | options.settings
        if config.hollow:
            options.settings["hollow"] = config.hollow.flags() | options.settings.get("hollow", {})
        has_hollow_nodes = options.hollow_nodes is not None or "hollow" in options.settings
        if has_hollow_nodes and not system.LINUX and options.nodes is None and config.nodes is None:
            options.nodes = 0
        if options.nodes is not None:  # --nodes N keeps the file's first N nodes
            kept = options.settings["names"][: options.nodes]
            options.settings["names"] = kept
            options.settings["published"] = [way for way in options.settings["published"] if way[3] in kept]
        if options.settings["proxy"] == "nftables" and shutil.which("nft") is None:
            raise ClusterError("networking.kubeProxyMode: nftables needs the command nft (Debian package nftables)")
        masters = sum(node.role == "control-plane" for node in config.nodes or [])
        options.nodes = len(options.settings["names"]) if options.nodes is None else options.nodes
        if options.etcd is None:
            options.etcd = config.etcd or (_odd_member_count(masters) if masters > 1 else None)
        if options.apiservers is None:
            options.apiservers = config.apiservers or (min(masters, 9) if masters > 1 else None)
        options.runtime = options.runtime or config.runtime
        if options.api_port is None and config.networking.apiServerPort > 0:
            options.api_port = config.networking.apiServerPort
        _check_names(options)
        _check_ports(options)
        result = up(options, progress)
        asyncio.run(nodes.sync_labels_and_taints(result.home, options.settings["nodes"]))
        self._load_images(result.home, progress)
        return result

    def _load_images(self, home: Home, progress: Progress) -> None:
        for image in self._config.images:
            if images.load(home, self._place(image)):
                raise ClusterError(f"image {image} could not be loaded; the cluster is up")
        if count := len(self._config.images):
            progress.done("the image is loaded" if count == 1 else f"{count} images are loaded")

    def _misses(self, name: str) -> bool:
        return name != "-" and not os.path.exists(self._place(name))

    def _place(self, text: str) -> str:
        """Resolve ``text`` relative to the configuration file if that file exists; otherwise return it unchanged."""
        beside = self._folder / text
        return str(beside) if os.path.exists(beside) else text


def _odd_member_count(members: int) -> int:
    """Round a member count down to an odd number, at most 7: an even count adds no fault tolerance."""
    return min(members - 1 + members % 2, 7)


def _check_names(options: UpOptions) -> None:
    home = Home(options.name, options.parent)
    if not home.exists():
        return
    before = Spec.load(home).all_node_names
    names = options.settings["names"]
    if before[: len(names)] != names[: len(before)]:
        raise ClusterError(
            f"cluster {home.name} has nodes {', '.join(before)}; nodes are not renamed: start over with "
            f"mk8s down --name {home.name} --purge"
        )


def _check_ports(options: UpOptions) -> None:
    """Raise ClusterError if a TCP port to publish is in use by anything but this cluster."""
    home = Home(options.name, options.parent)
    record = pidfile.load(home.run / "published.pid")
    ours = Spec.load(home).settings.get("published", []) if record and record.alive else []
    for way in options.settings["published"]:
        protocol, _, port, node, target = way
        if way not in ours and protocol == "tcp" and not ports.is_free(port):
            raise ClusterError(
                f"host port {port}, mapped to port {target} of {node}, is in use by {ports.holder(port)}"
            )
