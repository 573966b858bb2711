"""A node's file system as hostPath volumes see it: the machine's, except for the directories that each node has for
itself.
"""

import logging
import os
import posixpath
from collections.abc import Sequence
from pathlib import Path
from typing import override

from minik8s.kubelet.layout import PUBLIC_LOGS, PUBLIC_ROOT, Layout
from minik8s.kubelet.network import cnifiles
from minik8s.kubelet.volumes.hostpath import HostPaths, NodeMount, normalize

log = logging.getLogger(__name__)

_POD_LOGS = f"{PUBLIC_LOGS}/pods"
_LOG_LINKS = f"{PUBLIC_LOGS}/containers"
CREATING_TYPES = ("", "DirectoryOrCreate", "FileOrCreate")


class NodeFiles(HostPaths):
    """Adds the node's own directories to the user's ``mounts``.

    - ``/var/lib/kubelet`` and ``/var/log`` are in the kubelet's root directory. A path below ``/var/log`` that exists
      on the machine, such as its journal, is still the machine's.
    - A path that the kubelet may not create on the machine is created in ``layout.host_paths``.
    - With ``cni_files``, the directories of network plugins are in that one. ``runs_plugins`` says that the kubelet
      calls such plugins, which may keep their state under any name (:func:`cnifiles.find`).
    """

    def __init__(
        self, mounts: Sequence[NodeMount], layout: Layout, cni_files: Path | None = None, *, runs_plugins: bool = False
    ) -> None:
        self._cni_files = cni_files
        self._runs_plugins = runs_plugins
        self._logs = NodeMount(PUBLIC_LOGS, str(layout.logs.parent))
        self._own = layout.host_paths
        node = [
            NodeMount(PUBLIC_ROOT, str(layout.root)),
            NodeMount(_POD_LOGS, str(layout.logs)),
            NodeMount(_LOG_LINKS, str(layout.log_links)),
        ]
        super().__init__([*mounts, *node, self._logs])

    @override
    def find(self, name: str) -> Path:
        path = normalize(name)
        mount = self._mount(path)
        if mount is self._logs and path != PUBLIC_LOGS and os.path.lexists(path):
            return Path(path)
        if mount is not None:
            return super().find(name)
        if self._cni_files and (plugin_path := cnifiles.find(self._cni_files, path)):
            return plugin_path
        if not os.path.lexists(path) and os.path.lexists(node_path := self._own_path(path)):
            return node_path
        state = cnifiles.find(self._cni_files, path, any_state=True) if self._cni_files and self._runs_plugins else None
        return state or Path(name)

    @override
    def place(self, name: str, kind: str) -> Path:
        machine_path = self.find(name)
        if kind not in CREATING_TYPES or self._mount(normalize(name)) is not None:
            return machine_path
        if self._cni_files and machine_path.is_relative_to(self._cni_files):
            machine_path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
            return machine_path
        if os.path.lexists(machine_path) or os.access(existing_parent(machine_path), os.W_OK | os.X_OK):
            return machine_path
        node_path = self._own_path(name)
        log.info("hostPath %s cannot be created on this machine, so this node keeps it in %s", name, node_path)
        node_path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        return node_path

    def own_place(self, name: str) -> Path | None:
        """Return where to put a file that only this node is to have at ``name``; None if the machine has that path."""
        path = normalize(name)
        found = self.find(path)
        if found != Path(path) or self._mount(path) not in (None, self._logs):
            return found
        return None if os.path.lexists(path) else self._own_path(path)

    @override
    def below(self, name: str) -> list[NodeMount]:
        prefix = normalize(name).rstrip("/") + "/"
        mounts = []
        plugin_directories = cnifiles.STANDARD_DIRECTORIES if self._cni_files and self._runs_plugins else ()
        for path in (PUBLIC_ROOT, PUBLIC_LOGS, _POD_LOGS, _LOG_LINKS, *plugin_directories):
            parent, last = posixpath.split(path)
            if path.startswith(prefix) and self.find(parent) / last != self.find(path):
                if path in plugin_directories and self._mount(path) is None:
                    self.find(path).mkdir(mode=0o755, parents=True, exist_ok=True)
                mounts.append(NodeMount(path.removeprefix(prefix), str(self.find(path)), self.readonly(path)))
        return mounts

    def _own_path(self, name: str) -> Path:
        return self._own / os.path.realpath(name).lstrip("/")  # /var/run/x and /run/x are one path


def existing_parent(path: Path) -> Path:
    """Return the nearest parent of an absolute path that exists, as far as this process can see."""
    return next(parent for parent in path.absolute().parents if os.path.exists(parent))
