"""Starts the spawner (a small preloaded process that forks pause processes and container monitors), sends it fork
requests, and restarts it if it dies.
"""

import asyncio
import os
import socket
import sys
from pathlib import Path
from typing import Any

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri import shim
from minik8s.kubelet.cri.native import interpreter
from minik8s.kubelet.cri.native.places import MARK
from minik8s.kubelet.cri.shim import wire
from minik8s.kubelet.cri.shim.specs import ContainerSpec, PauseSpec

_PACKAGE = Path(shim.__path__[0]).parent
_BOOT = "import sys; sys.path.append(sys.argv[1]); from shim import spawner; spawner.main(3)"


class Spawner:
    """The kubelet's handle on the spawner process of the node with ``state_dir``."""

    def __init__(self, state_dir: str) -> None:
        self._state_dir = state_dir
        self._pid = 0
        self._socket: socket.socket | None = None

    def start(self) -> None:
        """Start the spawner from a write-protected interpreter, with its end of the control socket as descriptor 3."""
        parent_end, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        arguments = [sys.executable, "-I", "-S", "-c", _BOOT, str(_PACKAGE), MARK, self._state_dir]
        null = os.open("/dev/null", os.O_RDWR | os.O_CLOEXEC)
        # Descriptors move out of the way first: dup2 onto itself would leave close-on-exec set.
        child_fd = os.dup(child_end.fileno()) if child_end.fileno() == 3 else child_end.fileno()
        actions = [(os.POSIX_SPAWN_DUP2, null, n) for n in (0, 1)] + [(os.POSIX_SPAWN_DUP2, child_fd, 3)]
        environment = {
            "PATH": os.environ.get("PATH", os.defpath),
            "LC_ALL": "C.UTF-8",
            "LD_LIBRARY_PATH": interpreter.libraries(),
        }
        program, sealed = interpreter.sealed()
        try:
            self._pid = os.posix_spawn(program, arguments, environment, file_actions=actions)
        finally:
            os.close(null)
            if sealed >= 0:
                os.close(sealed)
            if child_fd != child_end.fileno():
                os.close(child_fd)
            child_end.close()
        parent_end.setblocking(False)
        self._socket = parent_end

    def close(self) -> None:
        """Disconnect from the spawner and reap it. The processes that it forked keep running."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None
            os.waitpid(self._pid, 0)  # it exits as soon as the socket closes

    async def spawn(self, operation: str, spec: ContainerSpec | PauseSpec) -> socket.socket:
        """Have the spawner fork a pause process or monitor, and return a non-blocking socket connected to it."""
        for _attempt in range(3):
            connection, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            connection.setblocking(False)
            spawner_pid = 0
            try:
                with child_end:
                    await self._request({"op": operation, "spec": spec}, child_end.fileno())
                    spawner_pid = self._pid
                if await receive(connection) is not None:
                    return connection
            except BrokenPipeError, ConnectionResetError:
                pass
            except BaseException:
                connection.close()
                raise
            connection.close()
            if spawner_pid in (0, self._pid):  # it died before forking, and no other call has replaced it yet
                self.close()
        raise RuntimeServiceError("the runtime's spawner process dies as soon as it is started")

    async def _request(self, message: dict[str, Any], fd: int) -> None:
        for _attempt in range(200):
            if self._socket is None:
                self.start()
            assert self._socket is not None
            try:
                wire.send(self._socket, message, (fd,))
                return
            except BlockingIOError:  # a burst of pods: it forks faster than this
                await asyncio.sleep(0.005)
        raise RuntimeServiceError("the runtime's spawner process does not read its requests")


def resolve(ready: asyncio.Future[None]) -> None:
    """Complete a future unless it is done. For callbacks that may fire more than once."""
    if not ready.done():
        ready.set_result(None)


async def receive(sock: socket.socket) -> tuple[dict[str, Any], list[int]] | None:
    """Wait for the next message on a non-blocking socket that has no other reader.

    Return ``(message, file descriptors)``, or None at EOF.
    """
    loop = asyncio.get_running_loop()
    while True:
        try:
            return wire.receive(sock)
        except BlockingIOError:
            pass
        ready = loop.create_future()
        loop.add_reader(sock.fileno(), resolve, ready)
        try:
            await ready
        finally:
            loop.remove_reader(sock.fileno())
