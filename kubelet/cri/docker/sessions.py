"""Exec and attach sessions over the engine's hijacked connections, as :class:`kubelet.cri.api.ExecSession`."""

import asyncio
import logging
import os
import signal
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from minik8s.componentbase.linux import syscalls
from minik8s.kubelet.cri.api import RuntimeServiceError
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.streams import ENGINE_ERRORS, EngineStream, frames, raw, request

logger = logging.getLogger(__name__)


class DockerSession:
    """An exec or attach session. ``resize``, ``wait`` and ``kill`` are the engine calls that differ between the two."""

    def __init__(
        self,
        stream: EngineStream,
        *,
        tty: bool,
        resize: Callable[[int, int], Awaitable[None]],
        wait: Callable[[], Awaitable[int]],
        kill: Callable[[], Awaitable[None]],
    ) -> None:
        self._stream = stream
        self._tty = tty
        self._resize = resize
        self._wait = wait
        self._kill = kill

    async def write_stdin(self, data: bytes) -> None:
        self._stream.writer.write(data)
        await self._stream.writer.drain()

    async def close_stdin(self) -> None:
        if self._stream.writer.can_write_eof() and not self._stream.writer.is_closing():
            self._stream.writer.write_eof()

    async def output(self) -> AsyncIterator[tuple[int, bytes]]:
        chunks = raw(self._stream.reader)
        try:
            if self._tty:
                async for data in chunks:
                    yield 1, data
            else:
                async for stream_number, data in frames(chunks):
                    yield (
                        2 if stream_number == ENGINE_ERRORS else stream_number,
                        data,
                    )  # as the docker command shows them
        except ConnectionResetError:  # the engine closes the connection when the process ends
            return

    async def resize(self, width: int, height: int) -> None:
        if self._tty:
            await self._resize(width, height)

    async def wait(self) -> int:
        return await self._wait()

    async def kill(self) -> None:
        await self._kill()
        self._stream.close()

    def close(self) -> None:
        self._stream.close()


async def _started_exec(engine: Engine, exec_id: str) -> dict[str, Any]:
    """Inspect an exec, waiting up to ten seconds for its process: the engine answers ``start`` before it has one."""
    state: dict[str, Any] = {}
    for _ in range(200):
        state = await engine.call("exec_inspect", exec_id)
        if state["Pid"] or state["ExitCode"] is not None:
            break
        await asyncio.sleep(0.05)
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

    async def wait() -> int:
        while True:
            state = await engine.call("exec_inspect", exec_id)
            if not state["Running"]:
                return state["ExitCode"]
            await asyncio.sleep(0.05)  # its output has ended already, so this is rare and short

    async def kill() -> None:
        state = await _started_exec(engine, exec_id)
        if not state["Running"] or not state["Pid"]:
            return
        # The engine has no API to kill an exec, so signal it directly; that works if we share its PID namespace.
        try:
            process = syscalls.pidfd_open(state["Pid"])
        except OSError as error:
            logger.warning("cannot kill exec in %s: %s", container_id[:12], error.strerror)
            return
        try:
            if (await engine.call("exec_inspect", exec_id))["Running"]:  # otherwise the pid may have been reused
                syscalls.pidfd_send_signal(process, signal.SIGKILL)
        except (ProcessLookupError, PermissionError) as error:
            logger.warning("cannot kill exec in %s: %s", container_id[:12], error.strerror)
        finally:
            os.close(process)

    return DockerSession(stream, tty=tty, resize=resize, wait=wait, kill=kill)


async def attach(
    engine: Engine, container_id: str, wait: Callable[[], Awaitable[int]], *, stdin: bool
) -> DockerSession:
    """Attach to a container's main process. ``wait`` returns its exit code once it has exited."""
    details = await engine.call("inspect_container", container_id)
    if details["State"]["Status"] != "running":
        raise RuntimeServiceError(f"container {container_id[:12]} is not running")
    query = {"stream": "1", "stdout": "1", "stderr": "1", "stdin": "1" if stdin else "0"}
    path = f"/containers/{container_id}/attach"
    stream = await request(engine.endpoint, "POST", path, query, upgrade=True)

    async def resize(width: int, height: int) -> None:
        await engine.call("resize", container_id, height, width)

    async def keep_running() -> None:
        return

    return DockerSession(stream, tty=details["Config"]["Tty"], resize=resize, wait=wait, kill=keep_running)
