"""Has the kubelets freeze the pods that can write to the volumes of a backup, so that it is of one moment.

:mod:`kubelet.freezer.server` describes the protocol. A kubelet thaws its pods once the connection has ended.
"""

import contextlib
import signal
import socket
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.host import filesystem
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Handle
from minik8s.util.host import system

_REPLY_SECONDS = 60.0


@contextlib.contextmanager
def writers_frozen(provider: Handle, volumes: list[str], progress: Progress) -> Iterator[None]:
    """Keep the pods that can write to ``volumes``, which are relative to the cluster's directory, frozen in the block.

    Raises ClusterError if a pod may have written even so, before the block or after it.
    """
    home = provider.home
    if not volumes or not (home.processes_recorded() or provider.is_running()):
        yield
        return
    nodes = provider.spec.node_names
    paths = [home.path / name for name in volumes]
    paths += [filesystem.directory_of(home, node) / "root" for node in nodes]  # the root of a kubeadm node
    parents = {parent for path in paths for parent in path.resolve().parents}
    request = {"volumes": _identities(paths), "parents": _identities(parents)}
    with contextlib.ExitStack() as stack:
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTSTP])  # after Ctrl-Z the pods would stay frozen
        stack.callback(signal.pthread_sigmask, signal.SIG_SETMASK, mask)
        kubelets = []
        for node in nodes:
            kubelet = _Kubelet(provider, node, stack.enter_context(socket.socket(socket.AF_UNIX)))
            if kubelet.connect():
                kubelets.append(kubelet)
            elif any(Path(name).parts[1] == node for name in volumes):
                raise kubelet.refusal("its kubelet is down, upstream's, or of an earlier release")
        if frozen := [pod for kubelet in kubelets for pod in kubelet.ask(request)["frozen"]]:
            progress.note(f"frozen while the volumes are copied: {', '.join(frozen)}")
        yield
        for kubelet in kubelets:
            kubelet.ask({})


def _identities(paths: Iterable[Path]) -> list[tuple[int, int]]:
    return [(status.st_dev, status.st_ino) for status in map(Path.stat, filter(Path.exists, paths))]


class _Kubelet:
    """The connection to one node's kubelet."""

    def __init__(self, provider: Handle, node: str, connection: socket.socket) -> None:
        self._provider = provider
        self._node = node
        self._connection = connection

    def connect(self) -> bool:
        self._connection.settimeout(_REPLY_SECONDS)
        try:
            with system.socket_path(self._provider.home.node(self._node) / "freeze.sock") as path:
                self._connection.connect(path)
        except OSError:
            return False
        return True

    def ask(self, request: dict[str, Any]) -> dict[str, Any]:
        try:
            self._connection.sendall(orjson.dumps(request) + b"\n")
            with self._connection.makefile("rb") as replies:
                reply: dict[str, Any] = orjson.loads(replies.readline())
        except OSError, ValueError:
            raise self.refusal("its kubelet does not answer") from None
        if "error" in reply:
            raise self.refusal(reply["error"])
        return reply

    def refusal(self, reason: str) -> ClusterError:
        return ClusterError(
            f"no backup was saved, because the volumes of {self._node} cannot be kept unchanged: {reason}; "
            f"try again, or stop the cluster first: {self._provider.stop_command}"
        )
