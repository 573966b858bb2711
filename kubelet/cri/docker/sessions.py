"""Exec and attach sessions over the engine's hijacked connections, as :class:`kubelet.criapi.ExecSession`."""

import asyncio
import contextlib
import logging
import os
import signal
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.readahead import ReadAhead
from minik8s.kubelet.cri.docker.streams import ENGINE_ERRORS, EngineStream, frames, request
from minik8s.kubelet.criapi import NotFound
from minik8s.net import relay
from minik8s.util import wait
from minik8s.util.linux import syscalls

logger = logging.getLogger(__name__)

#: How long the engine may take to notice that an exec has ended.
_EXIT_NOTICE_SECONDS = 1.0

#: The engine does not answer about a process while it waits for the last of its output.
_LOCKED_SECONDS = 0.5


class DockerSession:
    """An exec or attach session. The callables are the engine calls that differ between the two."""

    def __init__(
        self,
        stream: EngineStream,
        *,
        tty: bool,
        resize: Callable[[int, int], Awaitable[None]],
        wait: Callable[[], Awaitable[int]],
        kill: Callable[[], Awaitable[None]],
        is_running: Callable[[], Awaitable[bool]] | None = None,
    ) -> None:
        self._stream = stream
        self._tty = tty
        self._resize = resize
        self._wait = wait
        self._kill = kill
        self._is_running = is_running
        self._output = ReadAhead(self._received(), self._has_exited)

    async def write_stdin(self, data: bytes) -> None:
        # Past the transport, which would close at a failed write and lose the output that is still unread.
        with self._duplicate_socket() as sock:
            await asyncio.get_running_loop().sock_sendall(sock, data)

    async def close_stdin(self) -> None:
        with contextlib.suppress(OSError), self._duplicate_socket() as sock:
            sock.shutdown(socket.SHUT_WR)

    def _duplicate_socket(self) -> socket.socket:
        if self._stream.writer.is_closing():
            raise BrokenPipeError("stdin is closed")
        sock = socket.socket(fileno=os.dup(self._stream.writer.get_extra_info("socket").fileno()))
        sock.setblocking(False)
        return sock

    async def output(self) -> AsyncIterator[tuple[int, bytes]]:
        async for chunk in self._output.chunks():
            yield chunk
        self.close()

    async def _received(self) -> AsyncIterator[tuple[int, bytes]]:
        chunks = relay.chunks(self._stream.reader)
        with contextlib.suppress(ConnectionResetError):  # the process ended without reading all of its input
            if self._tty:
                async for data in chunks:
                    yield 1, data
            else:
                async for number, data in frames(chunks):
                    yield 2 if number == ENGINE_ERRORS else number, data  # as the docker command shows them
        await self._has_exited()  # raises if the stream ended because the engine did

    async def _has_exited(self) -> bool:
        try:
            async with asyncio.timeout(_LOCKED_SECONDS):
                return self._is_running is not None and not await self._is_running()
        except TimeoutError, NotFound:
            return True

    async def resize(self, width: int, height: int) -> None:
        if self._tty:
            await self._resize(width, height)

    async def wait(self) -> int:
        return await self._wait()

    async def kill(self) -> None:
        try:
            await self._kill()
        finally:
            self.close()

    def close(self) -> None:
        self._output.close()
        self._stream.close()


async def _started_exec(engine: Engine, exec_id: str) -> dict[str, Any]:
    """Inspect an exec, waiting up to ten seconds for its process: the engine answers ``start`` before it has one."""
    state: dict[str, Any] = {}
    async for _ in wait.AsyncAttempts(10):
        state = await engine.call("exec_inspect", exec_id)
        if state["Pid"] or state["ExitCode"] is not None:
            break
    else:
        logger.warning("exec %s has no process after ten seconds; if it starts later, it is not killed", exec_id[:12])
    return state


async def execute(engine: Engine, container_id: str, command: list[str], *, stdin: bool, tty: bool) -> DockerSession:
    """Start a command in a running container and return its session."""
    options = {"stdin": stdin, "tty": tty, "stdout": True, "stderr": not tty}
    exec_id = (await engine.call("exec_create", container_id, command, **options))["Id"]
    body = {"Detach": False, "Tty": tty}
    stream = await request(engine.endpoint, "POST", f"/exec/{exec_id}/start", body=body, upgrade=True)

    async def resize(width: int, height: int) -> None:
        await engine.call("exec_resize", exec_id, height=height, width=width)

    async def exit_code() -> int:
        async for _ in wait.AsyncAttempts(None):  # its output has ended already, so a pause is rare
            state = await engine.call("exec_inspect", exec_id)
            if not state["Running"]:
                break
        return state["ExitCode"]

    async def warn_unless_ended(error: OSError) -> None:
        try:
            await wait.within(exit_code(), _EXIT_NOTICE_SECONDS)
        except NotFound:
            return
        except TimeoutError:
            logger.warning("cannot kill exec in %s: %s", container_id[:12], error.strerror)

    async def kill() -> None:
        state = await _started_exec(engine, exec_id)
        if not state["Running"] or not state["Pid"]:
            return
        # The engine has no API to kill an exec, so signal it directly; that works if we share its PID namespace.
        try:
            process = syscalls.pidfd_open(state["Pid"])
        except OSError as error:
            await warn_unless_ended(error)
            return
        try:
            if (await engine.call("exec_inspect", exec_id))["Running"]:  # otherwise the pid may have been reused
                syscalls.pidfd_send_signal(process, signal.SIGKILL)
        except (ProcessLookupError, PermissionError) as error:
            await warn_unless_ended(error)
        finally:
            os.close(process)

    async def is_running() -> bool:
        return bool((await engine.call("exec_inspect", exec_id))["Running"])

    return DockerSession(stream, tty=tty, resize=resize, wait=exit_code, kill=kill, is_running=is_running)


async def attach(
    engine: Engine, container_id: str, wait: Callable[[], Awaitable[int]], *, stdin: bool
) -> DockerSession:
    """Attach to a container's main process. ``wait`` returns its exit code once it has exited."""
    details = await engine.inspect(container_id)
    if details["State"]["Status"] != "running":
        raise RuntimeServiceError(f"container {container_id[:12]} is not running")
    query = {"stream": "1", "stdout": "1", "stderr": "1", "stdin": "1" if stdin else "0"}
    path = f"/containers/{container_id}/attach"
    stream = await request(engine.endpoint, "POST", path, query, upgrade=True)

    async def resize(width: int, height: int) -> None:
        await engine.call("resize", container_id, height, width)

    async def keep_running() -> None:
        return

    async def is_running() -> bool:
        return bool((await engine.inspect(container_id))["State"]["Running"])

    tty = details["Config"]["Tty"]
    return DockerSession(stream, tty=tty, resize=resize, wait=wait, kill=keep_running, is_running=is_running)
