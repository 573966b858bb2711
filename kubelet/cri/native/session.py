"""Exec and attach sessions of the native runtime: asynchronous byte streams over pipes or a terminal."""

import asyncio
import contextlib
import fcntl
import os
import struct
import termios
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable

from minik8s.kubelet.cri.native.spawning import resolve

_CHUNK = 1 << 18
_DEFAULT_PIPE_BYTES = 1 << 16
_MAX_QUEUED = 64  # unread chunks at which reading pauses, which blocks the process
_MAX_QUEUED_BYTES = 4 << 20
_DRAIN_SECONDS = 1.0  # how long an exec's output is still read after the exit, since a child may keep the pipe open
_MAX_PIPE_BYTES = 1 << 20  # the most that a process can make its pipe hold


class Session:
    """An :class:`kubelet.criapi.ExecSession` over file descriptors that it owns.

    ``outputs`` maps streams 1 and 2 to descriptors to read, ``stdin`` is the one to write, and ``terminal`` is a PTY
    master to resize (-1: none). Each must be a distinct descriptor, even if they duplicate one master. With
    ``attached``, the process outlives the session, which ends when the client closes its input.

    With ``from_monitor`` the outputs are written by the container's monitor, and are read until it closes them.
    """

    def __init__(
        self,
        outputs: dict[int, int],
        stdin: int,
        *,
        terminal: int = -1,
        attached: bool = False,
        from_monitor: bool = False,
        wait: Callable[[], Awaitable[int]],
        kill: Callable[[], Awaitable[None]],
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._outputs = outputs
        self._stdin = stdin
        self._terminal = terminal
        self._attached = attached
        self._from_monitor = from_monitor
        self._kill = kill
        self._chunks: deque[tuple[int, bytes]] = deque()
        self._arrived = asyncio.Event()
        self._paused = False
        self._exit = asyncio.ensure_future(wait())
        self._exit.add_done_callback(self._on_exit)
        for stream, fd in outputs.items():
            os.set_blocking(fd, False)
            self._loop.add_reader(fd, self._readable, stream, fd)
        if stdin >= 0:
            os.set_blocking(stdin, False)

    def _readable(self, stream: int, fd: int) -> None:
        """Queue a chunk of output, and pause reading if the queue is full."""
        self._read(stream, fd)
        is_last_of_monitor = self._from_monitor and self._exit.done()  # which is little, and keeps it from exiting
        queued_bytes = sum(len(data) for _, data in self._chunks)
        is_full = len(self._chunks) >= _MAX_QUEUED or queued_bytes >= _MAX_QUEUED_BYTES
        if is_full and not self._paused and not is_last_of_monitor:
            self._paused = True
            for open_fd in self._outputs.values():
                self._loop.remove_reader(open_fd)

    def _read(self, stream: int, fd: int) -> int:
        """Queue a chunk of output, if there is one, and return its size. At EOF, close the stream."""
        try:
            data = os.read(fd, _CHUNK)
        except BlockingIOError:
            return 0
        except OSError:  # EIO: the terminal's other side is closed
            data = b""
        if data:
            self._chunks.append((stream, data))
            if len(data) == _DEFAULT_PIPE_BYTES and not self._from_monitor:
                _enlarge(fd)
        else:
            self._close_output(stream)
        self._arrived.set()
        return len(data)

    def _resume(self) -> None:
        if self._paused:
            self._paused = False
            for stream, fd in self._outputs.items():
                self._loop.add_reader(fd, self._readable, stream, fd)

    def _on_exit(self, _exit: asyncio.Future[int]) -> None:
        if self._from_monitor:
            self._release_input()
            self._resume()
        else:
            self._loop.call_later(_DRAIN_SECONDS, self._read_rest)

    def _read_rest(self) -> None:
        """Queue what the process left in its pipes, however far behind the client is, and close them."""
        for stream, fd in list(self._outputs.items()):
            left = _MAX_PIPE_BYTES
            while left > 0 and (size := self._read(stream, fd)):
                left -= size
        self._release()

    def _close_output(self, stream: int) -> None:
        fd = self._outputs.pop(stream, -1)
        if fd >= 0:
            self._loop.remove_reader(fd)
            os.close(fd)

    def _release(self) -> None:
        for stream in list(self._outputs):
            self._close_output(stream)
        self._release_input()
        self._arrived.set()

    def _release_input(self) -> None:
        self._close_input()
        if self._terminal >= 0:
            os.close(self._terminal)
            self._terminal = -1

    def _close_input(self) -> None:
        if self._stdin >= 0:
            self._loop.remove_writer(self._stdin)
            os.close(self._stdin)
            self._stdin = -1

    async def output(self) -> AsyncIterator[tuple[int, bytes]]:
        while True:
            while self._chunks:
                yield self._chunks.popleft()
            if not self._outputs:
                return
            self._resume()
            self._arrived.clear()
            await self._arrived.wait()

    async def write_stdin(self, data: bytes) -> None:
        """Write to the process's stdin; raise ``BrokenPipeError`` if it is closed."""
        view = memoryview(data)
        while view:
            if self._stdin < 0:
                raise BrokenPipeError("stdin is closed")
            try:
                view = view[os.write(self._stdin, view) :]
            except BlockingIOError:
                await self._writable()

    async def _writable(self) -> None:
        ready = self._loop.create_future()
        fd = self._stdin
        self._loop.add_writer(fd, resolve, ready)
        try:
            await asyncio.wait({ready, self._exit}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            if self._stdin == fd:
                self._loop.remove_writer(fd)
        if self._exit.done() and not ready.done():
            raise BrokenPipeError("the process has ended")

    async def close_stdin(self) -> None:
        if self._stdin < 0:
            return
        if self._attached:
            self._release()
            return
        if self._terminal >= 0:
            await self.write_stdin(b"\x04")  # a terminal has no half-close, so send ^D
            return
        self._close_input()

    async def resize(self, width: int, height: int) -> None:
        if self._terminal >= 0:
            fcntl.ioctl(self._terminal, termios.TIOCSWINSZ, struct.pack("HHHH", height, width, 0, 0))

    async def wait(self) -> int:
        return await asyncio.shield(self._exit)

    async def kill(self) -> None:
        await self._kill()

    def close(self) -> None:
        """Close all descriptors without killing the process."""
        self._exit.cancel()
        self._release()


def _enlarge(fd: int) -> None:
    """Let a pipe that was full hold a whole chunk. Others stay small, since a user's pipes share a limit."""
    with contextlib.suppress(OSError):  # a terminal, or that limit is reached
        if fcntl.fcntl(fd, fcntl.F_GETPIPE_SZ) < _CHUNK:
            fcntl.fcntl(fd, fcntl.F_SETPIPE_SZ, _CHUNK)


def pipes(count: int) -> list[tuple[int, int]]:
    """Create ``count`` pipes as ``(read end, write end)``; on failure none is left open."""
    created: list[tuple[int, int]] = []
    try:
        for _ in range(count):
            created.append(os.pipe2(os.O_CLOEXEC))
    except OSError:
        for pair in created:
            for fd in pair:
                os.close(fd)
        raise
    return created
