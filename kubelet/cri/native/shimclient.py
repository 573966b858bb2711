"""The kubelet's client for one container's monitor (shim): request/response calls and asynchronous events."""

import asyncio
import errno
import os
import socket
from collections.abc import Callable
from pathlib import Path
from typing import Any

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.shim import wire
from minik8s.util import wait

_TIMEOUT_SECONDS = 30.0
_KILLED = 137  # the exit code after SIGKILL


class ShimGone(RuntimeServiceError):
    """The container's monitor (shim) process has exited, and the container with it.

    The connection's ``ended`` event is set, or about to be.
    """


class ShimConnection:
    """A connection to a container's monitor.

    ``ended`` is set when the monitor closes it; any exit status is on disk by then.
    """

    def __init__(self, sock: socket.socket, on_event: Callable[[dict[str, Any]], None]) -> None:
        self._socket = sock
        self._on_event = on_event
        self._loop = asyncio.get_running_loop()
        self._pending: dict[int, asyncio.Future[tuple[dict[str, Any], list[int]]]] = {}
        self._exits: dict[int, asyncio.Future[int]] = {}
        self._last_request_id = 0
        self.ended = asyncio.Event()
        self.on_close: Callable[[], None] = lambda: None
        self._loop.add_reader(sock.fileno(), self._readable)

    @classmethod
    def to(cls, directory: Path, on_event: Callable[[dict[str, Any]], None]) -> ShimConnection:
        """Connect to a running monitor; ``ConnectionRefusedError`` or ``FileNotFoundError`` when there is none."""
        sock = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            sock.connect(f"/proc/self/fd/{fd}/shim.sock")
        except BaseException:
            sock.close()
            raise
        finally:
            os.close(fd)
        sock.setblocking(False)
        return cls(sock, on_event)

    def close(self) -> None:
        if self._socket.fileno() < 0:
            return
        self._loop.remove_reader(self._socket.fileno())
        self._socket.close()
        error = ShimGone("the container has ended")
        for response in self._pending.values():
            if not response.done():
                response.set_exception(error)
        for exit_code in self._exits.values():
            if not exit_code.done():
                exit_code.set_result(_KILLED)  # an exec dies with its container
        self.ended.set()
        self.on_close()

    def _readable(self) -> None:
        """Dispatch all queued messages: responses to their callers, and events to their handlers."""
        while True:
            try:
                packet = wire.receive(self._socket)
            except BlockingIOError:
                return
            except OSError:
                packet = None
            if packet is None:
                self.close()
                return
            message, fds = packet
            if "id" in message:
                response = self._pending.pop(message["id"], None)
                if response is not None and not response.done():
                    response.set_result((message, fds))
                    continue
            elif message["event"] == "exec-exit":
                # The response with the exec's number arrives first, but its caller may not have run yet.
                exit_code = self.exec_exit(message["exec"])
                if not exit_code.done():
                    exit_code.set_result(message["code"])
            else:
                self._on_event(message)
            for fd in fds:
                os.close(fd)

    async def request(self, op: str, fds: tuple[int, ...] = (), **arguments: Any) -> tuple[dict[str, Any], list[int]]:
        """Send a request and return the response with its file descriptors.

        A monitor's error raises :class:`RuntimeServiceError`.
        """
        if self._socket.fileno() < 0:
            raise ShimGone("the container is not running")
        self._last_request_id += 1
        request_id = self._last_request_id
        response = self._loop.create_future()
        self._pending[request_id] = response
        try:
            wire.send(self._socket, {"id": request_id, "op": op, **arguments}, fds)
            message, received = await wait.within(response, _TIMEOUT_SECONDS)
        except TimeoutError:
            raise RuntimeServiceError(f"the container's shim did not answer {op!r} in time") from None
        except OSError as error:
            if isinstance(error, ConnectionError) or error.errno in (errno.EBADF, errno.ENOTCONN):
                raise ShimGone("the container has ended") from error
            raise RuntimeServiceError(f"cannot send {op!r} to the container's shim: {error.strerror}") from error
        finally:
            self._pending.pop(request_id, None)
        if "error" in message:
            raise RuntimeServiceError(message["error"])
        return message, received

    def exec_exit(self, number: int) -> asyncio.Future[int]:
        """Return a future for the exit code of exec ``number``."""
        if number not in self._exits:
            self._exits[number] = self._loop.create_future()
            if self._socket.fileno() < 0:
                self._exits[number].set_result(_KILLED)
        return self._exits[number]

    def forget_exec(self, number: int) -> None:
        self._exits.pop(number, None)
