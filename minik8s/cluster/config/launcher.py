"""The whole way from a configuration file to a usable cluster with its images."""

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


class ClusterConfigFile:
    """A file that was read: nothing has happened yet. Raises ClusterError with all that is wrong in it."""

    def __init__(self, file: str) -> None:
        path = Path(file).absolute()
        self._folder = path.parent
        self._config, self._notes = loader.read(Path(file))
        flags.check(self._config, self._notes)
        named = [("images", image) for image in self._config.images if images.can_only_be_a_file(image)]
        named += [("manifests", manifest) for manifest in self._config.manifests if "://" not in manifest]
        missing = [f"{file}: {field}: {name}: there is no such file" for field, name in named if self._misses(name)]
        if missing:
            raise ClusterError("\n".join(missing))

    @property
    def name(self) -> str:
        """Of the cluster; empty when the file gives none."""
        return self._config.name

    @property
    def manifests(self) -> list[str]:
        """To apply once the cluster is up; paths are absolute."""
        return [self._place(manifest) for manifest in self._config.manifests]

    def up(self, wish: UpOptions, progress: Progress) -> Result:
        """``wish``: what the command line says, which counts more; it is completed."""
        for note in self._notes:
            progress.note(note)
        config = self._config
        wish.settings = settings.of(config, wish.name, self._folder) | wish.settings
        if wish.nodes is not None:  # --nodes keeps the first so many of the file's nodes
            kept = wish.settings["names"] = wish.settings["names"][: wish.nodes]
            wish.settings["published"] = [way for way in wish.settings["published"] if way[3] in kept]
        if wish.settings["proxy"] == "nftables" and shutil.which("nft") is None:
            raise ClusterError("networking.kubeProxyMode: nftables needs the command nft (Debian package nftables)")
        masters = sum(node.role == "control-plane" for node in config.nodes or [])
        wish.nodes = len(wish.settings["names"]) if wish.nodes is None else wish.nodes
        if wish.etcd is None:
            wish.etcd = config.etcd or (_odd(masters) if masters > 1 else None)
        if wish.apiservers is None:
            wish.apiservers = config.apiservers or (min(masters, 9) if masters > 1 else None)
        wish.runtime = wish.runtime or config.runtime
        if wish.api_port is None and config.networking.apiServerPort > 0:
            wish.api_port = config.networking.apiServerPort
        _check_names(wish)
        _check_ports(wish)
        result = up(wish, progress)
        asyncio.run(nodes.sync_labels_and_taints(result.home, wish.settings["nodes"]))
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
        """A file beside the configuration; whatever is none stays as it is."""
        beside = self._folder / text
        return str(beside) if os.path.exists(beside) else text


def _odd(members: int) -> int:
    """A store of two members is worth less than one of one."""
    return min(members - 1 + members % 2, 7)


def _check_names(wish: UpOptions) -> None:
    home = Home(wish.name, wish.parent)
    if not home.exists():
        return
    before, names = Spec.load(home).numbered, wish.settings["names"]
    if before[: len(names)] != names[: len(before)]:
        raise ClusterError(
            f"cluster {home.name} has nodes {', '.join(before)}; nodes are not renamed: start over with "
            f"mk8s down --name {home.name} --purge"
        )


def _check_ports(wish: UpOptions) -> None:
    """Before anything starts, unless it is we who listen there."""
    home = Home(wish.name, wish.parent)
    record = pidfile.load(home.run / "published.pid")
    ours = Spec.load(home).settings.get("published", []) if record and record.alive else []
    for way in wish.settings["published"]:
        protocol, _, port, node, target = way
        if way not in ours and protocol == "tcp" and not ports.is_free(port):
            raise ClusterError(
                f"port {port} of this machine, which is to lead to port {target} of {node}, is in use by {ports.holder(port)}"
            )
