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

from minik8s.kubelet._containerized import parent_of
from minik8s.kubelet.cri import shim
from minik8s.kubelet.cri.api import Mount, RuntimeServiceError

_BOOT = "import sys; sys.path.append(sys.argv[1]); from shim import pin; pin.run()"

# Outside the node's directory, whose recursive removal would descend into the mounts. A reboot clears /run.
_PIN_DIRECTORY_PREFIX = "/run/mk8s-subpath-"


class Pins:
    """Runs one helper process for each container with subPath mounts, until the container has started."""

    def __init__(self, endpoint: str) -> None:
        self._engine = endpoint.removeprefix("unix://") if endpoint.startswith("unix://") else ""
        self._helpers: dict[str, Process] = {}  # by container

    async def around(
        self, create: Callable[[list[Mount]], Awaitable[str]], mounts: list[Mount], *, sandbox_pid: int | None = None
    ) -> str:
        """Call ``create(mounts)``, which creates a container, and return the container id that it returns.

        Each subPath source is first bind-mounted at a private path, which replaces it in ``mounts``, so that a pod
        cannot swap it for a symlink. Those bind mounts stay until :meth:`release`.

        They are made where the parent of ``sandbox_pid`` sees them. Without it, the socket's peer is taken for the
        engine, which is wrong behind a relay.
        """
        subpaths = [mount for mount in mounts if mount.volume]
        if not subpaths:
            return await create(mounts)
        directory = Path(f"{_PIN_DIRECTORY_PREFIX}{secrets.token_hex(8)}")
        engine = self._engine if sandbox_pid is None else str(_shim_of(sandbox_pid))
        process = await self._start(engine, directory, subpaths)
        try:
            await _wait_mounted(process)
            targets = (str(directory / str(number)) for number in range(len(subpaths)))
            pinned = [replace(mount, host_path=next(targets)) if mount.volume else mount for mount in mounts]
            container_id = await create(pinned)
        except BaseException:
            await _stop_helper(process)
            raise
        self._helpers[container_id] = process
        return container_id

    async def _start(self, engine: str, directory: Path, mounts: list[Mount]) -> Process:
        package = str(Path(shim.__path__[0]).parent)
        sources = []
        for mount in mounts:
            sources += [mount.volume, mount.host_path[len(mount.volume) :]]
        arguments = ["-I", "-S", "-c", _BOOT, package, engine, str(directory), *sources]
        return await asyncio.create_subprocess_exec(sys.executable, *arguments, stdin=PIPE, stdout=PIPE, stderr=PIPE)

    async def release(self, container: str) -> None:
        """Unpin a container's subPath sources, once it has started or been removed."""
        process = self._helpers.pop(container, None)
        if process is not None:
            await _stop_helper(process)

    async def close(self) -> None:
        for container in list(self._helpers):
            await self.release(container)


def _shim_of(sandbox_pid: int) -> int:
    try:
        return parent_of(sandbox_pid)
    except OSError as error:
        raise RuntimeServiceError("failed to mount a subPath: the sandbox has no process on this machine") from error


async def _wait_mounted(process: Process) -> None:
    """Wait for the helper's confirmation. If it exits instead, raise its last line of stderr."""
    assert process.stdout is not None
    assert process.stderr is not None
    if not await process.stdout.readline():
        reason = (await process.stderr.read()).decode(errors="replace").strip().rpartition("\n")[2]
        raise RuntimeServiceError(f"failed to mount a subPath: {reason}")


async def _stop_helper(process: Process) -> None:
    assert process.stdin is not None
    process.stdin.close()
    await process.wait()
