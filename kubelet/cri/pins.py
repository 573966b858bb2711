"""Pins ``subPath`` mount sources with bind mounts, so that no pod can swap them before the engine starts the container.

:mod:`kubelet.cri.shim.pin` does the mounting, in one process per container.
"""

import asyncio
import secrets
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

from minik8s.kubelet.cri import shim
from minik8s.kubelet.cri.api import Mount, RuntimeServiceError

_BOOT = "import sys; sys.path.append(sys.argv[1]); from shim import pin; pin.run()"

# Not in the node's directory, which is removed with all that is in it; gone after a reboot in any case.
_PLACES = "/run/mk8s-subpath-"


class Pins:
    def __init__(self, endpoint: str) -> None:
        self._engine = endpoint.removeprefix("unix://") if endpoint.startswith("unix://") else ""
        self._held: dict[str, Process] = {}  # by container

    async def around(self, create: Callable[[list[Mount]], Awaitable[str]], mounts: list[Mount]) -> str:
        """Call ``create(mounts)``, which creates a container, and return the container id that it returns.

        Each subPath source is first bind-mounted at a private path, which replaces it in ``mounts``, so that a pod
        cannot swap it for a symlink. Those bind mounts stay until :meth:`release`.
        """
        moving = [mount for mount in mounts if mount.volume]
        if not moving:
            return await create(mounts)
        place = Path(f"{_PLACES}{secrets.token_hex(8)}")
        process = await self._start(place, moving)
        try:
            await _mounted(process)
            numbers = iter(range(len(moving)))
            id = await create(
                [replace(m, host_path=str(place / str(next(numbers)))) if m.volume else m for m in mounts]
            )
        except BaseException:
            await _end(process)
            raise
        self._held[id] = process
        return id

    async def _start(self, place: Path, mounts: list[Mount]) -> Process:
        package = str(Path(shim.__path__[0]).parent)
        sources = [text for m in mounts for text in (m.volume, m.host_path[len(m.volume) :])]
        arguments = ["-I", "-S", "-c", _BOOT, package, self._engine, str(place), *sources]
        return await asyncio.create_subprocess_exec(sys.executable, *arguments, stdin=PIPE, stdout=PIPE, stderr=PIPE)

    async def release(self, container: str) -> None:
        """Unpin a container's subPath sources, once it has started or been removed."""
        process = self._held.pop(container, None)
        if process is not None:
            await _end(process)

    async def close(self) -> None:
        for container in list(self._held):
            await self.release(container)


async def _mounted(process: Process) -> None:
    assert process.stdout is not None
    assert process.stderr is not None
    if not await process.stdout.readline():
        why = (await process.stderr.read()).decode(errors="replace").strip().rpartition("\n")[2]
        raise RuntimeServiceError(f"failed to mount a subPath: {why}")


async def _end(process: Process) -> None:
    assert process.stdin is not None
    process.stdin.close()
    await process.wait()
