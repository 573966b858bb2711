"""Implements ``ExecSync`` for all runtimes: runs a command to completion and collects its output."""

import asyncio
from typing import Protocol

from minik8s.kubelet.criapi import ExecSession

MAX_OUTPUT = 16 << 20  # bytes of each stream, as containerd; what follows is read and thrown away


class Session(ExecSession, Protocol):
    """An exec session that its caller can close."""

    def close(self) -> None:
        """Close the session's streams, whether or not the command has exited."""
        ...


async def finish(session: Session, command: list[str], timeout: float) -> tuple[bytes, bytes, int]:
    """Wait for an exec and return ``(stdout, stderr, exit code)``.

    After ``timeout`` seconds (0: no limit), kill it and raise ``TimeoutError``.
    """
    streams: dict[int, bytearray] = {1: bytearray(), 2: bytearray()}
    try:
        async with asyncio.timeout(timeout or None):
            async for stream, data in session.output():
                buffer = streams[stream]
                if len(buffer) < MAX_OUTPUT:
                    buffer += data[: MAX_OUTPUT - len(buffer)]
            code = await session.wait()
    except TimeoutError:
        await session.kill()
        raise TimeoutError(f"command {command!r} timed out after {timeout:g} s") from None
    finally:
        session.close()
    return bytes(streams[1]), bytes(streams[2]), code
