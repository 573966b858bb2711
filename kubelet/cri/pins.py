"""Pins ``subPath`` mount sources with bind mounts, so that no pod can swap them before the engine starts the container.

:mod:`kubelet.cri.shim.pin` does the mounting, in one process per container. It also carries the mounts that an
engine in another mount namespace does not see, such as a tmpfs, over to it.
"""

import asyncio
import os
import secrets
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import containerized
from minik8s.kubelet.cri import shim
from minik8s.kubelet.criapi import Mount

_BOOT = "import sys; sys.path.append(sys.argv[1]); from shim import pin; pin.run(carry={carry})"

# Outside the node's directory, whose recursive removal would descend into the mounts. A reboot clears /run.
_PIN_DIRECTORY_PREFIX = "/run/mk8s-subpath-"


class Pins:
    """Runs one helper process for each container with subPath mounts, until the container has started."""

    def __init__(self, endpoint: str) -> None:
        self._engine = endpoint.removeprefix("unix://") if endpoint.startswith("unix://") else ""
        self._helpers: dict[str, Process] = {}  # by container

    async def around(
        self, create: Callable[[list[Mount]], Awaitable[str]], mounts: list[Mount], *, sandbox_pid: int = 0
    ) -> str:
        """Call ``create(mounts)``, which creates a container, and return the container id that it returns.

        Each subPath source is first bind-mounted at a private path, which replaces it in ``mounts``, so that a pod
        cannot swap it for a symlink. Those bind mounts stay until :meth:`release`.

        They are made where the parent of ``sandbox_pid`` sees them. Without it, the socket's peer is taken for the
        engine, which is wrong behind a relay.
        """
        shim_pid = _shim_of(sandbox_pid)
        hidden = [mount for mount in mounts if shim_pid and _is_hidden(mount, shim_pid)]
        selected = [mount for mount in mounts if mount.volume or mount in hidden]
        if not selected:
            return await create(mounts)
        directory = Path(f"{_PIN_DIRECTORY_PREFIX}{secrets.token_hex(8)}")
        process = await self._start(str(shim_pid or self._engine), directory, selected, carry=bool(hidden))
        try:
            await _wait_mounted(process)
            targets = (str(directory / str(number)) for number in range(len(selected)))
            pinned = [replace(mount, host_path=next(targets)) if mount in selected else mount for mount in mounts]
            container_id = await create(pinned)
        except BaseException:
            await _stop_helper(process)
            raise
        self._helpers[container_id] = process
        return container_id

    async def _start(self, engine: str, directory: Path, mounts: list[Mount], *, carry: bool) -> Process:
        package = str(Path(shim.__path__[0]).parent)
        sources = []
        for mount in mounts:
            volume = mount.volume or mount.host_path
            sources += [volume, mount.host_path[len(volume) :]]
        arguments = ["-I", "-S", "-c", _BOOT.format(carry=carry), package, engine, str(directory), *sources]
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
    """Return the pid of the engine's process that started a sandbox; 0 for 0."""
    try:
        return containerized.parent_of(sandbox_pid) if sandbox_pid else 0
    except (FileNotFoundError, ProcessLookupError) as error:
        raise RuntimeServiceError("the pod's sandbox has no process on this machine") from error
    except OSError as error:
        raise RuntimeServiceError(f"cannot examine the pod's sandbox: {error.filename}: {error.strerror}") from error


def _is_hidden(mount: Mount, shim_pid: int) -> bool:
    """Return whether a volume is a mount point of ours, where the engine would find something else."""
    volume = mount.volume or mount.host_path
    if containerized.is_enabled() or not os.path.ismount(volume):  # the former has the engine's view
        return False
    try:
        return not os.path.samefile(volume, f"/proc/{shim_pid}/root{os.path.realpath(volume)}")
    except OSError:
        return True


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
