"""Has the kubelets freeze the pods that can write to the volumes of a backup, so that it is of one moment.

:mod:`kubelet.freezer.server` describes the protocol. A kubelet thaws its pods once the connection has ended.
"""

import contextlib
import select
import signal
import socket
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.host import filesystem
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Handle
from minik8s.util.host import system

_REPLY_SECONDS = 60.0
_ENDED = "its kubelet has ended"


@contextlib.contextmanager
def writers_frozen(provider: Handle, volumes: list[Path], progress: Progress) -> Iterator[Callable[[], None]]:
    """Keep the pods that can write to ``volumes`` frozen in the block.

    Every node's kubelet must take part, since a pod can mount another node's directory. Raises ClusterError if a pod
    may have written even so: before the block, after it, or from the yielded function, which is cheap to call.
    """
    nodes = provider.spec.node_names
    paths = [*volumes, *(filesystem.directory_of(provider.home, node) / "root" for node in nodes)]  # of kubeadm's nodes
    parents = {parent for path in paths for parent in path.resolve().parents}
    request = {"volumes": _identities(paths), "parents": _identities(parents)}
    with contextlib.ExitStack() as stack:
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTSTP])  # after Ctrl-Z the pods would stay frozen
        stack.callback(signal.pthread_sigmask, signal.SIG_SETMASK, mask)
        kubelets = [_Kubelet(provider, node, stack.enter_context(socket.socket(socket.AF_UNIX))) for node in nodes]
        for kubelet in kubelets:
            kubelet.connect()
        if frozen := [pod for kubelet in kubelets for pod in kubelet.ask(request)["frozen"]]:
            progress.note(f"frozen while the volumes are copied: {', '.join(frozen)}")

        def require_frozen() -> None:
            ended, _, _ = select.select(kubelets, [], [], 0)  # a kubelet sends nothing unasked
            if ended:
                raise ended[0].refusal(_ENDED)

        def thaw() -> None:
            for kubelet in kubelets:
                kubelet.ask({})

        try:
            yield require_frozen
        except ClusterError:
            thaw()  # if a volume has changed, a kubelet may know why
            raise
        thaw()


def _identities(paths: Iterable[Path]) -> list[tuple[int, int]]:
    return [(status.st_dev, status.st_ino) for status in map(Path.stat, filter(Path.exists, paths))]


class _Kubelet:
    """The connection to one node's kubelet."""

    def __init__(self, provider: Handle, node: str, connection: socket.socket) -> None:
        self._provider = provider
        self._node = node
        self._connection = connection

    def fileno(self) -> int:
        return self._connection.fileno()

    def connect(self) -> None:
        self._connection.settimeout(_REPLY_SECONDS)
        try:
            with system.socket_path(self._provider.home.node(self._node) / "freeze.sock") as path:
                self._connection.connect(path)
        except OSError:
            raise self.refusal("its kubelet is down, upstream's, or of an earlier release") from None

    def ask(self, request: dict[str, Any]) -> dict[str, Any]:
        try:
            self._connection.sendall(orjson.dumps(request) + b"\n")
            with self._connection.makefile("rb") as replies:
                reply: dict[str, Any] = orjson.loads(replies.readline())
        except TimeoutError:
            raise self.refusal("its kubelet does not answer") from None
        except OSError, ValueError:
            raise self.refusal(_ENDED) from None
        if "error" in reply:
            raise self.refusal(reply["error"])
        return reply

    def refusal(self, reason: str) -> ClusterError:
        return ClusterError(
            f"no backup was saved, because the pods of {self._node} cannot be kept from writing: {reason}; "
            f"try again, or stop the cluster first: {self._provider.stop_command}"
        )
