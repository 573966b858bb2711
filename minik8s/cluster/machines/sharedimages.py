"""Brings loaded and built images to every machine, also to one that is off or joins later.

A ConfigMap lists the archives, and every control plane keeps a copy of each. ``mk8s image`` sends a new archive to the
Ready nodes, and the control planes' host agents send it to the others. Both go through the API server's proxy to the
kubelets (:mod:`kubelet.server.images`). No two archives have an image name in common, so their order does not matter.
An archive goes when its image is replaced or removed, or when no workload has named it for a week.
"""

import asyncio
import logging
import os
import re
import time
from collections.abc import AsyncIterator, Callable, Collection, Iterable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlencode, urlsplit

import orjson

from minik8s.api import hollow
from minik8s.apimachinery import meta
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import controlplanes
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.images import layout
from minik8s.kubeclient import ApiError, Client, Informer, TransportError
from minik8s.net import httpstream
from minik8s.util.world import current_world

log = logging.getLogger("keeper")

NAME = "minik8s-images"
_NAMESPACE = "kube-system"
_CHUNK_BYTES = 1 << 20
#: Seconds for one node to take and unpack an image.
_TIMEOUT = 1800.0
_STATUS_TIMEOUT = 10.0
#: Seconds for which the command that has listed an archive is expected to send it.
_ARRIVAL_SECONDS = 120.0
#: Seconds until a failed copy is tried again. They double with each failure.
_FIRST_RETRY = 5.0
_LAST_RETRY = 600.0
#: Seconds between two looks at the images that workloads name, and for which an archive outlives its last mention.
_EXPIRY_PERIOD = 3600.0
_UNUSED_SECONDS = 7 * 86_400.0
_WORKLOADS = (
    *(f"/api/v1/{plural}" for plural in ("pods", "replicationcontrollers", "podtemplates")),
    *(f"/apis/apps/v1/{plural}" for plural in ("deployments", "replicasets", "statefulsets", "daemonsets")),
    "/apis/apps/v1/controllerrevisions",
    "/apis/batch/v1/jobs",
    "/apis/batch/v1/cronjobs",
)
#: The image of a container or a volume in JSON, without its registry, namespace and digest.
_SHORT_IMAGE = re.compile(r'"(?:image|reference)":\s*"(?:[^"@]*/)?([^"@/]+)')


@dataclass(frozen=True)
class Archive:
    """An image archive that all machines are to load.

    - ``id`` is random, and is the name of its file.
    - ``names`` are the normalized names that loading it gives to its images.
    - ``tag`` and ``on_host`` are the options to load it with.
    """

    id: str
    names: list[str]
    tag: str = ""
    on_host: bool = False


def folder(home: Home) -> Path:
    """Return where this machine's kubelets record archives: whole on a control plane, and otherwise as empty files."""
    return home.path / layout.CLUSTER_STORE / layout.ARCHIVES


async def listed(client: Client) -> list[Archive]:
    found = await client.resource("v1", "configmaps").list(_NAMESPACE, field_selector=f"metadata.name={NAME}")
    archives = []
    for config_map in found["items"]:
        for key, text in (config_map.get("data") or {}).items():
            try:
                entry = orjson.loads(text)
                archives.append(Archive(key, entry["names"], entry["tag"], entry["on_host"]))
            except ValueError, LookupError, TypeError:
                raise ClusterError(f"{key} in the ConfigMap {_NAMESPACE}/{NAME} is invalid: remove it") from None
    return archives


async def replace(client: Client, names: Collection[str], new: Archive | None = None) -> list[Archive]:
    """Take the archives with any of these image names off the list, and add ``new``. Return those taken off."""
    api = client.resource("v1", "configmaps")
    outdated = [archive for archive in await listed(client) if not set(archive.names).isdisjoint(names)]
    data: dict[str, str | None] = {archive.id: None for archive in outdated}
    if new:
        data[new.id] = orjson.dumps({"names": new.names, "tag": new.tag, "on_host": new.on_host}).decode()
        try:
            await api.create({"metadata": {"name": NAME, "namespace": _NAMESPACE}})
        except ApiError as error:
            if not error.already_exists:
                raise
    if data:
        await api.patch(NAME, {"data": data}, _NAMESPACE)
    return outdated


async def prune(client: Client, home: Home, *, is_awaited: Callable[[str], bool] = lambda _: False) -> list[Archive]:
    """Delete this machine's copies of the archives that are no longer listed. Return the archives that it has.

    Nothing is deleted while an archive that this machine lacks ``is_awaited``, since it may come without its layers.
    """
    files = list(folder(home).glob("*"))  # before the list, since an archive is listed before its file is written
    if not files:
        return []
    archives = {archive.id: archive for archive in await listed(client)}
    is_waiting = any(map(is_awaited, archives.keys() - {file.name for file in files}))
    for file in () if is_waiting else files:
        if file.name.lstrip(".").partition(".")[0] not in archives:  # a partial file is .ID.PID
            file.unlink(missing_ok=True)
    return [archives[file.name] for file in files if file.name in archives and file.stat().st_size]


async def _expire(client: Client, home: Home, archives: list[Archive]) -> None:
    """Take the archives off the list that no workload has named for a week. A file's mtime says when one last did.

    Only the last part of a name is compared, and a reference without a tag matches every tag, so a doubt keeps it.
    """
    now = time.time() - max(0.0, current_world().clock_steps())  # a step into the future expires nothing
    named = set()
    for path in _WORKLOADS:
        named.update(_SHORT_IMAGE.findall((await client.request("GET", path)).content.decode()))
    for archive in archives:
        file = folder(home) / archive.id
        short_names = {name.partition("@")[0].rpartition("/")[2] for name in archive.names}
        if named & {*short_names, *(name.partition(":")[0] for name in short_names)}:
            os.utime(file)
        elif now - file.stat().st_mtime > _UNUSED_SECONDS:
            await client.resource("v1", "configmaps").patch(NAME, {"data": {archive.id: None}}, _NAMESPACE)
            log.info("no workload has named %s for a week: no further machine gets it", ", ".join(archive.names))


def other_nodes(spec: Spec, nodes: Iterable[meta.Object]) -> list[meta.Object]:
    return [node for node in nodes if meta.name(node) not in spec.node_names and hollow.LABEL not in meta.labels(node)]


async def keepers(client: Client) -> set[str]:
    """Return the nodes that are to keep the archives: those of the control planes."""
    return {node for plane in await controlplanes.listed(client) for node in plane.nodes}


async def send(client: Client, node: str, archive: Archive, file: Path, *, keep: bool, whole_size: int = 0) -> None:
    """Have a node load the archive in ``file``. Raises ClusterError.

    With ``whole_size``, the archive omits layers, and the node completes it to that size.
    """

    async def chunks() -> AsyncIterator[bytes]:
        while chunk := stream.read(_CHUNK_BYTES):
            yield chunk

    server = urlsplit(client.config.server)
    location = httpstream.Location(server.hostname or "", server.port or 443, client.config.ssl_context())
    size = file.stat().st_size
    url = _url(node, archive, keep=keep, suffix=".thin" if whole_size else "")
    headers = [("Host", location.authority), ("Content-Length", str(size))]
    try:
        await client.request("GET", f"{url}&size={2 * whole_size or size}", timeout=_STATUS_TIMEOUT)  # if it fits
        with file.open("rb") as stream:
            async with asyncio.timeout(_TIMEOUT):
                response = await httpstream.send(location, "POST", url, headers, chunks())
                body = b"".join([piece async for piece in response.body()])
    except (httpstream.HttpError, ApiError, TransportError, TimeoutError) as error:
        raise ClusterError(str(error) or "timed out") from None
    if response.status != 200:
        raise ClusterError(f"{response.status} {body.decode(errors='replace').strip()!r}")


def _url(node: str, archive: Archive, *, keep: bool, suffix: str = "") -> str:
    query = urlencode({"tag": archive.tag, "onHost": str(archive.on_host).lower(), "keep": str(keep).lower()})
    return f"/api/v1/nodes/{node}/proxy/images/{archive.id}{suffix}?{query}"


class Distributor:
    """Sends this control plane's archives to the Ready nodes that lack them. The caller runs ``nodes``."""

    def __init__(self, home: Home, client: Client, nodes: Informer) -> None:
        self._home = home
        self._client = client
        self._nodes = nodes
        #: The copies that a kubelet has confirmed, each as the Node's UID, the archive's ID and whether it is kept.
        self._confirmed: set[tuple[str, str, bool]] = set()
        #: For each copy that failed, the last delay and the time of the next try.
        self._retries: dict[tuple[str, str, bool], tuple[float, float]] = {}
        self._expiry_due = 0.0
        #: When this machine was first seen to lack each listed archive.
        self._lacked_since: dict[str, float] = {}

    def _is_awaited(self, archive: str) -> bool:
        return time.monotonic() - self._lacked_since.setdefault(archive, time.monotonic()) < _ARRIVAL_SECONDS

    async def sync(self, spec: Spec) -> None:
        archives = await prune(self._client, self._home, is_awaited=self._is_awaited)
        if not archives:
            return
        if time.monotonic() >= self._expiry_due:
            self._expiry_due = time.monotonic() + _EXPIRY_PERIOD
            await _expire(self._client, self._home, archives)
        keeping = await keepers(self._client)
        wanted = {
            (node["metadata"]["uid"], archive.id, meta.name(node) in keeping): (meta.name(node), archive)
            for node in other_nodes(spec, self._nodes.list())
            if meta.condition_is_true(node, "Ready")
            for archive in archives
        }
        self._confirmed &= wanted.keys()  # a node that returns may have a new disk
        self._retries = {copy: retry for copy, retry in self._retries.items() if copy in wanted}
        for copy, (node, archive) in wanted.items():
            delay, due = self._retries.get(copy, (0.0, 0.0))
            if copy in self._confirmed or time.monotonic() < due:
                continue
            try:
                if await self._ensure(node, archive, keep=node in keeping):
                    self._confirmed.add(copy)
            except (ClusterError, ApiError, TransportError) as error:
                log.error("cannot copy %s to %s: %s", ", ".join(archive.names), node, error)
                delay = min(2 * delay or _FIRST_RETRY, _LAST_RETRY)
                self._retries[copy] = (delay, time.monotonic() + delay)

    async def _ensure(self, node: str, archive: Archive, *, keep: bool) -> bool:
        """Send the archive unless the node has it, or is getting it from another. Return whether it has it now."""
        response = await self._client.request("GET", _url(node, archive, keep=keep), timeout=_STATUS_TIMEOUT)
        state = response.content  # a node is not trusted, so this is not parsed
        if state == b"loaded":
            return True
        if state == b"loading" or archive not in await listed(self._client):  # a later load may have replaced it
            return False
        await send(self._client, node, archive, folder(self._home) / archive.id, keep=keep)
        log.info("copied %s to %s", ", ".join(archive.names), node)
        return True
