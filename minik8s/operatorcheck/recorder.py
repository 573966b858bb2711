"""Follows every object of a cluster through one watch on its store, so that no kind and no change is missed."""

import asyncio
import re
from base64 import b64decode, b64encode
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from typing import Any
from urllib.parse import urlsplit

import orjson

from minik8s.api import storekeys
from minik8s.apimachinery.meta import Object
from minik8s.cluster.operations.store import snapshots
from minik8s.cluster.state.home import Home
from minik8s.net import httpstream
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.checkpoint import Ref, Version

_ROOT = "/registry/"
#: Bookkeeping, which no operator is judged by.
_IGNORED = tuple(_ROOT + prefix for prefix in ("events/", "leases/", "ipaddresses/", *storekeys.NOT_OBJECTS))
#: The kinds of which the API server maintains default objects, and the label or annotation that marks those.
_DEFAULTED = tuple(
    f"{_ROOT}{name}/" for name in ("apiregistration.k8s.io/apiservices", "flowschemas", "prioritylevelconfigurations")
)
_DEFAULT_MARK = re.compile(rb'"(kube-aggregator\.kubernetes\.io/automanaged|apf\.kubernetes\.io/autoupdate-spec)"')
#: A zero byte, in base64 like all keys and values in etcd's JSON API.
_ZERO_KEY = b64encode(b"\0").decode()
#: The range of all keys: etcd reads a zero byte as the lowest key in ``key``, and as no upper bound in ``rangeEnd``.
_ALL_KEYS = {"key": _ZERO_KEY, "rangeEnd": _ZERO_KEY}

#: Called with an object's previous and new version. One of them is None for a creation or a deletion.
type Listener = Callable[[Ref, Version | None, Version | None], None]


class Recorder:
    """Holds ``objects`` as of ``revision``, and tells the ``listeners`` of each change."""

    def __init__(self, home: Home) -> None:
        self.store = snapshots.store(home)
        self.objects: dict[Ref, Version] = {}
        #: What the control plane creates for itself, at times of its own choice. That is not the operator's doing, so
        #: it is not among the objects, and a restore leaves it alone.
        self._control_plane_values: snapshots.Snapshot = {}
        self._values: snapshots.Snapshot = {}
        self.revision = 0
        self.listeners: list[Listener] = []
        self._refs: dict[str, Ref] = {}  # by store key, because a deletion's event carries only the key
        self._task: asyncio.Task[None] | None = None

    async def start(self) -> None:
        """Record the store's current objects, and start to follow its changes in the background."""
        listed = await self.store.json("POST", "/v3/kv/range", body=_ALL_KEYS)
        for pair in listed["kvs"]:
            self._record(pair, deleted=False)
        self.revision = int(listed["header"]["revision"])
        self._task = asyncio.create_task(self._watch())

    async def close(self) -> None:
        if self._task:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
        await self.store.close()

    async def catch_up(self) -> None:
        """Wait until all changes so far are recorded. Raises CheckError if the watch has ended."""
        # Any read will do: only the store's revision in the response header is needed.
        response = await self.store.json("POST", "/v3/kv/range", body={"key": _ZERO_KEY})
        while self.revision < int(response["header"]["revision"]):
            if self._task is None or self._task.done():
                cause = self._task.exception() if self._task else None
                raise CheckError(f"the watch on the cluster's store ended: {cause or 'the store has stopped'}")
            await asyncio.sleep(0.005)

    def snapshot(self) -> snapshots.Snapshot:
        """Return the store's content as of ``revision``, for :meth:`restore`."""
        return dict(self._values)

    async def restore(self, snapshot: snapshots.Snapshot) -> None:
        await self.catch_up()
        await snapshots.restore(self.store, snapshot | self._control_plane_values)
        await self.catch_up()

    async def put(self, key: str, obj: Object) -> None:
        """Store an object without validation, under a key such as ``services/endpoints/NAMESPACE/NAME``."""
        body = {"key": b64encode(f"{_ROOT}{key}".encode()).decode(), "value": b64encode(orjson.dumps(obj)).decode()}
        await self.store.json("POST", "/v3/kv/put", body=body)

    async def _watch(self) -> None:
        """Record each change after ``revision``, until the store ends the watch."""
        async for line in split_lines(await self._open_watch()):
            watch_response = orjson.loads(line)["result"]
            for event in watch_response.get("events") or ():
                self._record(event["kv"], deleted=event.get("type") == "DELETE")
                self.revision = int(event["kv"]["mod_revision"])

    async def _open_watch(self) -> AsyncIterator[bytes]:
        """Start a watch on all keys after ``revision``, and return the response body: one JSON message a line."""
        server = urlsplit(self.store.config.server)
        location = httpstream.Location(server.hostname or "", server.port or 0, self.store.config.ssl_context())
        request = orjson.dumps({"createRequest": {**_ALL_KEYS, "startRevision": str(self.revision + 1)}})
        response = await httpstream.send(location, "POST", "/v3/watch", [("Host", location.authority)], request)
        return response.body()

    def _is_controller_account(self, key: str) -> bool:
        """Return whether a store key is that of a built-in controller's service account.

        Such an account is ``kube-system/NAME``, for which a ClusterRoleBinding ``system:controller:NAME`` exists.
        """
        accounts_prefix = f"{_ROOT}serviceaccounts/kube-system/"
        if not key.startswith(accounts_prefix):
            return False
        name = key.removeprefix(accounts_prefix)
        return f"{_ROOT}clusterrolebindings/system:controller:{name}" in self._refs

    def _record(self, pair: dict[str, Any], *, deleted: bool) -> None:
        """Apply one key-value pair of the store to ``objects``, and notify the listeners."""
        key = b64decode(pair["key"]).decode(errors="replace")
        if not key.startswith(_ROOT):
            return
        value = b64decode(pair.get("value", ""))
        is_default = key.startswith(_DEFAULTED) and bool(_DEFAULT_MARK.search(value))
        is_control_planes = is_default or self._is_controller_account(key)
        self._values.pop(key, None)
        self._control_plane_values.pop(key, None)
        if not deleted:
            values = self._control_plane_values if is_control_planes else self._values
            values[key] = value
        if is_control_planes or key.startswith(_IGNORED):
            return

        new = None if deleted else Version(_decoded(key, value))
        if not (ref := Ref.from_object(new.obj) if new else self._refs.pop(key, None)):
            return
        old = self.objects.pop(ref, None)
        if new:
            self._refs[key] = ref
            self.objects[ref] = new
        for listener in self.listeners:
            listener(ref, old, new)


async def split_lines(chunks: AsyncIterator[bytes]) -> AsyncGenerator[bytes]:
    """Yield the complete lines of a byte stream, whose chunks may end in the middle of one."""
    partial_line = b""
    async for chunk in chunks:
        *lines, partial_line = (partial_line + chunk).split(b"\n")
        for line in lines:
            yield line


def _decoded(key: str, value: bytes) -> Object:
    """Parse a stored object. Of an encrypted one, only its existence is known."""
    if value.startswith(b'{"kind":'):
        return orjson.loads(value)
    resource, _, name = key.removeprefix(_ROOT).partition("/")
    return {"apiVersion": "v1", "kind": resource, "metadata": {"name": name}}
