"""What becomes of a definition: it gets its names, is established, and goes when its instances have gone.

Every API server does this, as upstream's do; a write is guarded by what was read, and who comes second finds nothing left to do.
Names are given one after the other.
"""

import asyncio
import logging
from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission import Chain
from minik8s.apiserver.cacher import Change, ResourceCache
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.extensions.conditions import condition, status
from minik8s.apiserver.handlers import commit
from minik8s.apiserver.handlers.delete import delete_object
from minik8s.apiserver.registry import Strategy
from minik8s.apiserver.registry.kinds.customresource import CLEANUP_FINALIZER
from minik8s.apiserver.request import Request
from minik8s.apiserver.user import MASTERS_GROUP, User

log = logging.getLogger(__name__)
MANAGER = "kube-apiserver"
_RETRY_SECONDS, _PATIENCE = 1.0, 60.0
#: How many instances are deleted side by side.
_WORKERS = 16


class Controller:
    def __init__(self, context: Any, kinds: Any) -> None:
        self._context, self._kinds = context, kinds
        self._definitions: Endpoint = context.endpoint("apiextensions.k8s.io", "customresourcedefinitions")
        self._waiting: dict[str, None] = {}
        self._done: dict[str, int] = {}
        """At which revision nothing was left to do."""
        self._worker: asyncio.Task[None] | None = None
        self._ending: dict[str, asyncio.Task[None]] = {}

    def add(self, name: str) -> None:
        """The definition deserves a look."""
        self._waiting[name] = None
        if self._worker is None:
            self._worker = asyncio.create_task(self._work(), name="definitions")

    async def _work(self) -> None:
        try:
            while self._waiting:
                name = next(iter(self._waiting))
                del self._waiting[name]
                try:
                    await self._reconcile(name)
                except StatusError as error:
                    log.warning("definition %s: %s", name, error.message)
                    asyncio.get_running_loop().call_later(_RETRY_SECONDS, self.add, name)
        finally:
            self._worker = None

    async def _reconcile(self, name: str) -> None:
        entry = self._definitions.cache.get(name)
        if entry is None:
            self._done.pop(name, None)
            self._reconsider(name)  # it has left names behind
            return
        if self._done.get(name) == entry.revision:
            return
        crd = self._definitions.decode_entry(entry)
        if meta.is_deleting(crd):
            if meta.has_finalizer(crd, CLEANUP_FINALIZER) and name not in self._ending:
                task = self._ending[name] = asyncio.create_task(self._end(name), name=f"end of {name}")
                task.add_done_callback(lambda _: self._ending.pop(name, None))
            return
        if status(crd, self._others(name), "") == crd.get("status"):
            self._done[name] = entry.revision
            return
        # Established means that it can be used, here and at once.
        await self._kinds.settled(name)
        released = (crd.get("status") or {}).get("acceptedNames") or {}

        def judge(now: Object) -> Object:
            return {**now, "status": status(now, self._others(name), meta.now_rfc3339())}

        written = await self._write(name, judge)
        if written is None:
            return
        self._done[name] = int(written["metadata"]["resourceVersion"])
        if released.get("plural") and written["status"]["acceptedNames"] != released:
            self._reconsider(name)

    def _read(self, name: str) -> Object | None:
        entry = self._definitions.cache.get(name)
        return None if entry is None else self._definitions.decode_entry(entry)

    def _others(self, name: str) -> list[Object]:
        """The names that the others of its group have."""
        group = name.partition(".")[2]
        return [names for n, names in self._kinds.names.items() if n != name and n.partition(".")[2] == group]

    def _reconsider(self, name: str) -> None:
        """Others may have waited for names that are free now."""
        group = name.partition(".")[2]
        for other in [n for n in self._kinds.names if n != name and n.partition(".")[2] == group]:
            self._done.pop(other, None)
            self.add(other)

    async def _write(self, name: str, change: Any) -> Object | None:
        """Changes a definition's status, or its finalizers; None when it is gone."""
        endpoint = self._definitions

        async def modify(current: Object) -> Object:
            return endpoint.owned(current, change(copy_of(current)), MANAGER, "status")

        try:
            written = await commit.update(endpoint, name, name, modify)
        except StatusError as error:
            if error.code != 404:
                raise
            return None
        # The next one's names are judged by what the cache has.
        await self._context.cacher.wait_for(int(written["metadata"]["resourceVersion"]))
        return written

    # --- the end of a definition

    async def _end(self, name: str) -> None:
        while (crd := self._read(name)) is not None and meta.has_finalizer(crd, CLEANUP_FINALIZER):
            try:
                await self._empty(name, crd)
            except StatusError as error:
                log.warning("cannot delete the instances of %s yet: %s", name, error.message)
            await asyncio.sleep(_RETRY_SECONDS)

    async def _empty(self, name: str, crd: Object) -> None:
        await self._kinds.settled(name)
        cache = self._kinds.cache(name)
        if cache is None or not meta.condition_is_true(crd, "Established"):
            await self._finish(name, "NeverEstablished", "resource was never established")
            return
        text = "CustomResource deletion is in progress"
        await self._set(name, condition("Terminating", True, "InstanceDeletionInProgress", text))
        await self._kinds.drained(name)
        try:
            if not await self._emptied(name, cache):
                return
        except TimeoutError:
            text = "could not confirm zero CustomResources remaining: timed out waiting for the condition"
            await self._set(name, condition("Terminating", True, "InstanceDeletionCheck", text))
            return
        await self._finish(name, "InstanceDeletionCompleted", "removed all instances")

    async def _set(self, name: str, found: Object) -> None:
        def change(crd: Object) -> Object:
            meta.set_condition(crd["status"], found)
            return crd

        await self._write(name, change)

    async def _finish(self, name: str, reason: str, text: str) -> None:
        def change(crd: Object) -> Object:
            meta.set_condition(crd["status"], condition("Terminating", False, reason, text))
            meta.remove_finalizer(crd, CLEANUP_FINALIZER)
            return crd

        await self._write(name, change)

    async def _emptied(self, name: str, cache: ResourceCache) -> bool:
        """Delete all instances and wait until they have gone; False if another server was faster. Raises TimeoutError.

        Also those that come meanwhile, through a server that has not heard of the end yet.
        """
        changed, keys = asyncio.Event(), {entry.key for entry in cache.entries()}

        def listen(change: Change | None) -> None:
            keys.update([change.key] if change else (entry.key for entry in cache.entries()))
            changed.set()

        cache.listeners.append(listen)
        try:
            while self._kinds.cache(name) is cache:
                if not len(cache):
                    return True
                there = [key for key in keys if cache.get(key)]
                keys.clear()
                changed.clear()
                await self._delete_instances(cache, there)
                async with asyncio.timeout(_PATIENCE):
                    await changed.wait()
        finally:
            cache.listeners.remove(listen)
        return False

    async def _delete_instances(self, cache: ResourceCache, keys: list[str]) -> None:
        """Straight from storage, as upstream: nobody's admission may keep a kind alive."""
        endpoint = Endpoint(cache.resource, Strategy(cache.resource), self._context.cacher, self._context.store)
        request = Request({"method": "DELETE", "path": "/", "headers": [], "query_string": b""}, _nothing, _nobody)
        request.user = User("system:apiserver", groups=(MASTERS_GROUP,))
        chain, gate = Chain([]), asyncio.Semaphore(_WORKERS)

        async def one(key: str) -> None:
            namespace, _, name = key.rpartition("/")
            async with gate:
                try:
                    await delete_object(request, endpoint, chain, namespace, name, {}, dry_run=False)
                except StatusError as error:
                    if error.code != 404:
                        raise

        await asyncio.gather(*(one(key) for key in keys))


async def _nothing() -> dict[str, Any]:
    return {}


async def _nobody(message: Any) -> None:
    """Nobody waits for an answer."""
