"""Freezes containers for ``mk8s backup save``, which connects to ``freeze.sock`` in the root directory.

The socket speaks JSON lines. The request names directories by device and inode, which all mount namespaces share:
``{"volumes": [[DEVICE, INODE], ...], "parents": [...]}``. The first reply has the names of the ``frozen`` pods. They
thaw when the client sends another line, or ends in any way. A second reply then confirms that nothing could write
meanwhile. Either reply may have an ``error`` instead.

If the kubelet is killed, its successor thaws the containers that a file in the root directory names.
"""

import asyncio
import contextlib
import logging
import socket
from collections.abc import AsyncIterator, Collection
from pathlib import Path
from typing import NamedTuple, Protocol, runtime_checkable

import orjson

from minik8s.apimachinery import meta, v1
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import unixsocket
from minik8s.kubelet.container import labels, spec
from minik8s.kubelet.containerized import on_host
from minik8s.kubelet.criapi import ContainerState, ContainerStatus, ProcessLookup, RuntimeService
from minik8s.kubelet.freezer import processes
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.pods.podworkers import PodWorkers
from minik8s.kubelet.pods.worker import Stage
from minik8s.kubelet.probes.manager import ProbeManager
from minik8s.util.host import statefile

log = logging.getLogger(__name__)

_PERSISTENT_KINDS = {"persistentVolumeClaim", "ephemeral", "hostPath"}


@runtime_checkable
class Pauses(Protocol):
    """A runtime whose engine freezes containers, so that the kubelet needs no right to their processes."""

    async def set_paused(self, container_id: str, *, paused: bool) -> None:
        """Freeze or thaw a container. Raises RuntimeServiceError."""


class _Directories(NamedTuple):
    """The directories to be copied, and those above them, each as a device and an inode."""

    volumes: set[tuple[int, ...]]
    parents: set[tuple[int, ...]]

    def overlap(self, source: str) -> bool:
        """Return whether a mount's source contains one of the volumes, lies in one, or may do so."""
        try:
            with on_host():
                path = Path(source).resolve()
                lineage = [(status.st_dev, status.st_ino) for status in map(Path.stat, (path, *path.parents))]
        except OSError:  # an engine knows a subPath only by a mount point that is gone
            return True
        return lineage[0] in self.parents or not self.volumes.isdisjoint(lineage)


class FreezeServer:
    """Serves one request to freeze at a time. ``root`` is the kubelet's root directory."""

    def __init__(
        self, runtime: RuntimeService, cache: PLEG, workers: PodWorkers, prober: ProbeManager, root: Path
    ) -> None:
        self._runtime = runtime
        self._cache = cache
        self._workers = workers
        self._prober = prober
        self._socket = root / "freeze.sock"
        self._record = root / "freezer_state"

    async def run(self) -> None:
        """Thaw what an earlier kubelet has left frozen, and serve until cancelled."""
        if self._record.exists():
            await self._thaw(self._record.read_text().split())
        await unixsocket.serve_on_demand(self._socket, self._accept)

    async def _accept(self, listener: socket.socket) -> None:
        while True:
            connection, _ = await asyncio.get_running_loop().sock_accept(listener)
            reader, writer = await asyncio.open_unix_connection(sock=connection, limit=1 << 24)
            with contextlib.closing(writer):
                try:
                    await self._serve(reader, writer)
                except (RuntimeServiceError, OSError, ValueError, TypeError, KeyError) as error:
                    log.warning("freezing for a backup: %s", error)
                    if not writer.is_closing():
                        writer.write(orjson.dumps({"error": str(error)}) + b"\n")

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        request = orjson.loads(await reader.readline())
        directories = _Directories(set(map(tuple, request["volumes"])), set(map(tuple, request["parents"])))
        with self._workers.held(_may_write):
            before = await self._writers(directories)
            running = [container for container in before if container.state is not ContainerState.EXITED]
            with self._prober.suspended(set(map(labels.pod_uid, running))):
                async with self._frozen(running):
                    writer.write(orjson.dumps({"frozen": sorted(set(map(labels.full_pod_name, running)))}) + b"\n")
                    await reader.readline()
                    after = await self._writers(directories)
        known = {container.id for container in before}
        if started := [container for container in after if container.id not in known]:  # it was starting already
            raise RuntimeServiceError(f"pod {labels.full_pod_name(started[0])} started meanwhile")
        if not writer.is_closing():
            writer.write(b"{}\n")

    async def _writers(self, directories: _Directories) -> list[ContainerStatus]:
        """Return the containers that have been started with a writable mount of one of the volumes."""
        await self._cache.relist()
        writers = []
        for uid in self._cache.pods():
            worker = self._workers.get(uid)  # None while a restarted kubelet cannot reach the API server
            if worker is not None and not _may_write(worker.pod):
                continue
            for container in self._cache.pod(uid).containers:
                sources = [mount.host_path for mount in container.mounts if not mount.readonly]
                if container.state is not ContainerState.CREATED and any(map(directories.overlap, sources)):
                    writers.append(container)
        return writers

    @contextlib.asynccontextmanager
    async def _frozen(self, containers: list[ContainerStatus]) -> AsyncIterator[None]:
        """Keep containers frozen while the block runs. Raises RuntimeServiceError if one cannot be frozen."""
        for container in containers:
            worker = self._workers.get(labels.pod_uid(container))
            if worker is not None and worker.stage is not Stage.SYNCING:  # its grace period would run out
                raise RuntimeServiceError(f"pod {labels.full_pod_name(container)} is terminating")
        ids = [container.id for container in containers]
        statefile.write(self._record, "\n".join(ids).encode(), durable=False)
        stopped = set[int]()
        freezing = asyncio.ensure_future(self._freeze(containers, stopped))
        try:
            await asyncio.shield(freezing)
            yield
        finally:
            await asyncio.wait([freezing])  # its thread would go on after a cancellation
            await self._thaw(ids, stopped)

    async def _freeze(self, containers: list[ContainerStatus], stopped: set[int]) -> None:
        namespaces = set()
        for container in containers:
            try:
                if isinstance(self._runtime, Pauses):
                    await self._runtime.set_paused(container.id, paused=True)
                else:
                    namespaces.add(await self._namespace(container.id))
            except RuntimeServiceError as error:
                if await self._is_running(container.id):
                    raise RuntimeServiceError(
                        f"pod {labels.full_pod_name(container)} cannot be frozen: {error}"
                    ) from None
        if namespaces:
            await asyncio.to_thread(processes.stop, namespaces, stopped)

    async def _thaw(self, ids: list[str], stopped: Collection[int] | None = None) -> None:
        namespaces = set()
        for container_id in ids:
            try:
                if isinstance(self._runtime, Pauses):
                    await self._runtime.set_paused(container_id, paused=False)
                else:
                    namespaces.add(await self._namespace(container_id))
            except RuntimeServiceError as error:  # it has exited, or was never frozen
                log.warning("cannot thaw container %s: %s", container_id, error)
        if namespaces:
            processes.resume(namespaces, stopped)
        self._record.unlink(missing_ok=True)

    async def _namespace(self, container_id: str) -> str:
        if not isinstance(self._runtime, ProcessLookup):
            raise RuntimeServiceError("the container runtime does not show its processes")
        return processes.namespace_of(await self._runtime.container_pid(container_id))

    async def _is_running(self, container_id: str) -> bool:
        return (await self._runtime.container_status(container_id)).state is not ContainerState.EXITED


def _may_write(pod: v1.Pod) -> bool:
    """Return whether a pod can write to a kind of volume that a backup may hold."""
    if spec.is_static(pod) and meta.labels(pod).get("tier") == "control-plane":  # the store has its own snapshot
        return False
    names = {volume["name"] for volume in pod["spec"].get("volumes") or () if volume.keys() & _PERSISTENT_KINDS}
    mounts = [mount for container in spec.every_container(pod) for mount in container.get("volumeMounts") or ()]
    return any(mount["name"] in names and not mount.get("readOnly") for mount in mounts)
