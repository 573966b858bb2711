"""Follows every object of a cluster through one watch on its store, so that no kind and no change is missed."""

import asyncio
from base64 import b64decode, b64encode
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.cluster.home import Home
from minik8s.cluster.lifecycle import snapshots
from minik8s.componentbase.net import httpstream
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck._checkpoint import Ref, Version

_ROOT = "/registry/"
#: Bookkeeping, which no operator is judged by.
_IGNORED = tuple(f"{_ROOT}{name}/" for name in ("events", "leases", "masterleases", "ranges", "ipaddresses"))
_ALL_KEYS = dict.fromkeys(("key", "rangeEnd"), b64encode(b"\0").decode())

#: Called with an object's previous and new version. One of them is None for a creation or a deletion.
Listener = Callable[[Ref, Version | None, Version | None], None]


class Recorder:
    """Holds ``objects`` as of ``revision``, and tells the ``listeners`` of each change."""

    def __init__(self, home: Home) -> None:
        self.store = snapshots.store(home)
        self.objects: dict[Ref, Version] = {}
        #: The built-in controllers' service accounts, which appear on first use. They are not among the objects.
        self.controller_accounts: snapshots.Snapshot = {}
        self.revision = 0
        self.listeners: list[Listener] = []
        self._refs: dict[str, Ref] = {}
        self._task: asyncio.Task[None] | None = None

    async def start(self) -> None:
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
        response = await self.store.json("POST", "/v3/kv/range", body={"key": _ALL_KEYS["key"]})
        while self.revision < int(response["header"]["revision"]):
            if self._task is None or self._task.done():
                cause = self._task.exception() if self._task else None
                raise CheckError(f"the watch on the cluster's store ended: {cause or 'the store has stopped'}")
            await asyncio.sleep(0.005)

    async def put(self, key: str, obj: Object) -> None:
        """Store an object without validation, under a key such as ``services/endpoints/NAMESPACE/NAME``."""
        body = {"key": b64encode(f"{_ROOT}{key}".encode()).decode(), "value": b64encode(orjson.dumps(obj)).decode()}
        await self.store.json("POST", "/v3/kv/put", body=body)

    async def _watch(self) -> None:
        server = urlsplit(self.store.config.server)
        location = httpstream.Location(server.hostname or "", server.port or 0, self.store.config.ssl_context())
        request = orjson.dumps({"createRequest": {**_ALL_KEYS, "startRevision": str(self.revision + 1)}})
        response = await httpstream.send(location, "POST", "/v3/watch", [("Host", location.authority)], request)
        tail = b""
        async for chunk in response.body():
            *lines, tail = (tail + chunk).split(b"\n")
            for line in lines:
                for event in orjson.loads(line)["result"].get("events") or ():
                    self._record(event["kv"], deleted=event.get("type") == "DELETE")
                    self.revision = int(event["kv"]["mod_revision"])

    def _is_controller_account(self, key: str) -> bool:
        name = key.removeprefix(f"{_ROOT}serviceaccounts/kube-system/")
        return f"{_ROOT}clusterrolebindings/system:controller:{name}" in self._refs

    def _record(self, pair: dict[str, Any], *, deleted: bool) -> None:
        """Apply one key-value pair of the store to ``objects``, and notify the listeners."""
        key = b64decode(pair["key"]).decode(errors="replace")
        if not key.startswith(_ROOT) or key.startswith(_IGNORED):
            return
        if self._is_controller_account(key):
            if deleted:
                self.controller_accounts.pop(key, None)
            else:
                self.controller_accounts[key] = b64decode(pair["value"])
            return

        old: Version | None
        if deleted:
            if key not in self._refs:
                return
            ref = self._refs.pop(key)
            old = self.objects.pop(ref)
            new = None
        else:
            new = Version(_decoded(key, b64decode(pair.get("value", ""))))
            ref = Ref.from_object(new.obj)
            self._refs[key] = ref
            old = self.objects.get(ref)
            self.objects[ref] = new
        for listener in self.listeners:
            listener(ref, old, new)


def _decoded(key: str, value: bytes) -> Object:
    """Parse a stored object. Of an encrypted one, only its existence is known."""
    if value.startswith(b'{"kind":'):
        return orjson.loads(value)
    resource, _, name = key.removeprefix(_ROOT).partition("/")
    return {"apiVersion": "v1", "kind": resource, "metadata": {"name": name}}
