"""Frees a store that has reached its quota: ``mk8s store compact``.

The steps are those of etcd's maintenance guide: compact the history, defragment the members, and disarm the alarm.
Compaction and the alarm are replicated, so one machine's members are enough. Call these beside the data.
"""

import asyncio
import re
from base64 import b64decode, b64encode
from collections import Counter
from typing import TYPE_CHECKING, Any

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.store import livestore, snapshots
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of, store_members
from minik8s.cluster.state.home import Home
from minik8s.kubeclient import ApiError, TransportError
from minik8s.util import wait
from minik8s.util.formats.sizes import megabytes
from minik8s.util.host import ballast, diskspace

if TYPE_CHECKING:
    from minik8s.kubeclient import Client

_TIMEOUT = 5.0
#: Seconds for a step that rewrites the whole database.
_LONG_TIMEOUT = 600.0
#: Seconds for a member that a full disk has stopped to be started again: a static pod's longest back-off, and a start.
_RESTART_TIMEOUT = 330.0
_POLL_SECONDS = 0.2
#: What a defragmentation leaves free for the writes that go on meanwhile, in bytes.
_MARGIN = 2 << 20
#: Above this part of the quota, the store is about to be full again.
_NEARLY_FULL = 0.9
_QUOTA = re.compile(rb"^etcd_server_quota_backend_bytes (\S+)", re.MULTILINE)
_PAGE = 100
_LISTED = 3
#: The keys that start with ``/registry/``.
_OBJECTS = (b"/registry/", b"/registry0")


async def is_full(home: Home) -> bool:
    """Return whether a member on this machine answers, and has the alarm NOSPACE."""
    for member in store_members(home):
        try:
            async with snapshots.store(home, member) as client:
                return bool(await _alarms(client))
        except ApiError, TransportError:
            continue
    return False


def compact(home: Home, progress: Progress) -> None:
    """Drop the history of a running store, and let it accept writes again. No object changes.

    Raises ClusterError if the objects alone exceed the quota, or the disk is full even without the members' ballast.
    """
    provider = provider_of(home)
    if not provider.data.members():
        raise ClusterError(
            "this machine has no store member: run this where one is, or use etcdctl on an external etcd"
        )
    provider.require_running()
    directories = [member.directory for member in provider.data.members().values()]
    is_short = any(diskspace.shortage(directory, 0) for directory in directories)
    for directory in directories:
        ballast.release(directory)
    if full := next(filter(diskspace.is_full, directories), None):  # the compaction's own write would stop its member
        raise ClusterError(f"compacting the store needs room, and there is {diskspace.no_space(full)}")
    if is_short:
        asyncio.run(_await_majority(home, progress))
    asyncio.run(_compact(home, progress))


async def _await_majority(home: Home, progress: Progress) -> None:
    """Wait until most members serve, since a full disk may have stopped them, or until the time is up."""
    members = store_members(home)
    async for _ in wait.AsyncAttempts(_RESTART_TIMEOUT, _POLL_SECONDS):
        silent = [member for member in members if not await _answers(home, member)]
        if 2 * len(silent) < len(members):
            return
        progress.update(f"waiting for {', '.join(silent)} to start again")


async def _compact(home: Home, progress: Progress) -> None:
    members = [member for member in store_members(home) if await _answers(home, member)]
    if not members:
        raise ClusterError(f"the store does not answer; see: mk8s status --name {home.name}")
    async with livestore.client(home, members[0], "it is not compacted") as client:
        progress.update("compacting the store")
        await _drop_history(client)
        for member in members:
            await _defragment(home, member, progress)
        for member in sorted(store_members(home).keys() - members):
            progress.note(f"{member} is not defragmented, since it does not answer")
        used = int((await _status(client))["dbSizeInUse"])
        quota = await _quota(client)
        usage = f"{megabytes(used)} of its quota of {megabytes(quota)}"
        if used >= quota:
            raise ClusterError(
                f"the store is still full: without their history, its objects take {usage}\n"
                f"  the largest are {await _largest(client)}\n"
                f"  delete some with mk8s delete, and run: mk8s store compact --name {home.name}\n"
                "  or raise the store's flag --quota-backend-bytes"
            )
        for alarm in await _alarms(client):
            await client.json("POST", "/v3/maintenance/alarm", body={**alarm, "action": "DEACTIVATE"})
    progress.done(f"compacted the store: it takes {usage}, and accepts writes")
    if used > _NEARLY_FULL * quota:
        progress.note("it will soon be full again: delete objects, or raise its flag --quota-backend-bytes")


async def _status(client: Client) -> Any:
    return await client.json("POST", "/v3/maintenance/status", body={}, timeout=_TIMEOUT)


async def _alarms(client: Client) -> list[dict[str, str]]:
    answer = await client.json("POST", "/v3/maintenance/alarm", body={"action": "GET"}, timeout=_TIMEOUT)
    return [alarm for alarm in answer.get("alarms", ()) if alarm.get("alarm") == "NOSPACE"]


async def _answers(home: Home, member: str) -> bool:
    try:
        async with snapshots.store(home, member) as client:
            await _status(client)
    except ApiError, TransportError:
        return False
    return True


async def _drop_history(client: Client) -> None:
    revision = (await client.json("POST", "/v3/kv/range", body={"key": "AA=="}))["header"]["revision"]
    try:
        body = {"revision": revision, "physical": True}
        await client.json("POST", "/v3/kv/compaction", body=body, timeout=_LONG_TIMEOUT)
    except ApiError as error:
        is_compacted = error.code == 400  # OutOfRange: nothing was written since the last compaction
        if not is_compacted:
            raise


async def _defragment(home: Home, member: str, progress: Progress) -> None:
    """Return a member's free pages to the disk, if that has room for the copy. The quota counts only pages in use."""
    async with livestore.client(home, member, f"{member} is not defragmented") as client:
        used = int((await _status(client))["dbSizeInUse"])
        disk = diskspace.containing(store_members(home)[member].directory)
        if disk and disk.free < used + _MARGIN:
            progress.note(f"{member} is not defragmented, for lack of {megabytes(used + _MARGIN)} for a copy ({disk})")
            return
        progress.update(f"defragmenting {member}")
        await client.json("POST", "/v3/maintenance/defragment", body={}, timeout=_LONG_TIMEOUT)


async def _quota(client: Client) -> int:
    match = _QUOTA.search((await client.request("GET", "/metrics")).content)
    if match is None:
        raise ClusterError("the store does not report its quota: use etcdctl alarm disarm")
    return int(float(match[1]))


async def _largest(client: Client) -> str:
    """Name the key prefixes, a resource and its namespace, whose values take the most room."""
    sizes: Counter[str] = Counter()
    start, end = _OBJECTS
    while True:
        body = {"key": b64encode(start).decode(), "range_end": b64encode(end).decode(), "limit": _PAGE}
        page = await client.json("POST", "/v3/kv/range", body=body, timeout=_LONG_TIMEOUT)
        for item in page.get("kvs", ()):
            key = b64decode(item["key"])
            sizes[key.decode(errors="replace").rpartition("/")[0]] += len(item.get("value", "")) * 3 // 4
            start = key + b"\0"
        if not page.get("more"):
            return ", ".join(f"{prefix}/ ({megabytes(size)})" for prefix, size in sizes.most_common(_LISTED))
