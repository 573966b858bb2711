"""The garbage collector: monitors every resource, decides on each affected object, and applies the decision."""

import asyncio
import logging
import math
from collections import OrderedDict
from typing import override

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object
from minik8s.controllers.garbagecollector import decision
from minik8s.controllers.garbagecollector.decision import Decision, decide
from minik8s.controllers.garbagecollector.graph import Entry, Graph
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util.throttle import batching_delay
from minik8s.kubeclient import ApiError, Informer, TransportError
from minik8s.kubeclient.discovery import ApiResource, served
from minik8s.util import wait
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

#: Seconds between discovery refreshes, as upstream.
_REDISCOVER = 30.0
#: Seconds from a change of a CustomResourceDefinition to the next refresh.
_CRD_SETTLE_SECONDS = 0.5
_CRDS = ("apiextensions.k8s.io", "customresourcedefinitions")
#: Monitors start after a delay, and one at a time: forty TLS handshakes would hold up a new cluster's nodes and pods.
_HEAD_START = 1.0
_STAGGER = 0.02
_SYNC_TIMEOUT = 30.0
_ABSENT_LIMIT = 500
_PRESENT_LIMIT = 20_000  # more than one object can name
#: Seconds for which an owner that no monitor shows is cached as present.
_PRESENT_TTL = Backoff(1.0, cap=60.0)
_IGNORED = frozenset({("", "events"), ("events.k8s.io", "events")})
_METADATA_FIELDS = ("name", "namespace", "uid", "resourceVersion", "ownerReferences", "finalizers", "deletionTimestamp")


#: Cache key of an owner lookup: the reference's uid, apiVersion, kind and name, and the dependent's namespace. The uid
#: alone is not enough: a tenant could pair another's uid with a wrong name and get that owner cached as absent.
type OwnerKey = tuple[str, str, str, str, str]


class GarbageCollector(BaseController):
    name = "garbage-collector-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 20

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.graph = Graph()
        self.events = context.recorder("garbage-collector-controller")
        self._monitors: dict[tuple[str, str], Informer] = {}
        self._running: dict[tuple[str, str], asyncio.Task[None]] = {}
        self._crds_changed = asyncio.Event()
        self._by_kind: dict[tuple[str, str], ApiResource] = {}
        # Owners that the server reported absent. A snapshot restore may bring them back, along with their dependents.
        self._absent: OrderedDict[OwnerKey, None] = OrderedDict()
        # Owners that the server reported present but no monitor has shown: expiry time and number of lookups.
        self._present: dict[OwnerKey, tuple[float, int]] = {}
        # The uid, apiVersion, kind and name of deleted owners, which cannot be looked up once their CRD is gone too.
        self._deleted: OrderedDict[tuple[str, str, str, str], None] = OrderedDict()
        self._set_resources(context.resources)

    # --- monitors

    def _set_resources(self, resources: list[ApiResource]) -> list[ApiResource]:
        """Store the discovered ``resources`` for resolving ownerReferences, and return those to watch. A resource
        served in several versions is returned once, in the first version listed.
        """
        monitored: dict[tuple[str, str], ApiResource] = {}
        self._by_kind = {}
        for resource in resources:
            for kind in (resource.kind, resource.kind.lower()):  # as upstream's REST mapper
                self._by_kind.setdefault((resource.api_version, kind), resource)
            if _is_monitored(resource):
                monitored.setdefault((resource.group, resource.plural), resource)
        return list(monitored.values())

    @override
    async def run(self) -> None:
        await asyncio.sleep(_HEAD_START)
        async with asyncio.TaskGroup() as group:
            await self._start_monitors(self._set_resources(self.context.resources), group)
            group.create_task(self.controller.run())
            while True:
                await self._wait_for_rediscovery()
                try:
                    resources = self._set_resources(await served(self.client))
                    superseded = self._stop_stale_monitors(resources)
                    await self._start_monitors(resources, group)
                    self._forget_missing(superseded)
                except (ApiError, TransportError) as error:
                    log.info("discovery: %s", error_text(error))

    async def _wait_for_rediscovery(self) -> None:
        """Wait until discovery should be refreshed: periodically, or soon after a CRD changes."""
        if await wait.for_event(self._crds_changed, _REDISCOVER):
            await asyncio.sleep(_CRD_SETTLE_SECONDS)  # CRDs come in batches, and are established a moment later
        self._crds_changed.clear()

    def _stop_stale_monitors(self, resources: list[ApiResource]) -> list[Entry]:
        """Stop the monitors of resources that are no longer served, whose objects have already been deleted, and of
        those that have a new preferred version. Return the objects of the latter.
        """
        versions = {(r.group, r.plural): r.api_version for r in resources}
        superseded: list[Entry] = []
        for key in list(self._running):
            informer = self._monitors[key]
            if versions.get(key) == informer.resource.api_version:
                continue
            self._running.pop(key).cancel()
            del self._monitors[key]
            if key in versions:
                superseded += filter(None, (self.graph.get(meta.uid(obj)) for obj in informer.list()))
        return superseded

    def _forget_missing(self, superseded: list[Entry]) -> None:
        """Forget the objects that their new monitor has not shown: they were deleted while none was running."""
        for entry in superseded:
            if self.graph.get(entry.uid) is entry:
                self._forget(entry.uid)

    async def _start_monitors(self, resources: list[ApiResource], group: asyncio.TaskGroup) -> None:
        """Start monitoring the resources that have no monitor yet, and wait for their caches to sync."""
        unmonitored = [r for r in resources if (r.group, r.plural) not in self._monitors]
        for resource in unmonitored:
            shared = self.context.informers.existing(resource.api_version, resource.plural)
            informer = shared or self._metadata_informer(resource)
            self._monitors[(resource.group, resource.plural)] = informer
            await self._add_handlers(resource, informer)
            if shared is None:
                task = group.create_task(informer.run(), name=f"monitor {resource.plural}")
                self._running[(resource.group, resource.plural)] = task
                await asyncio.sleep(_STAGGER)
        waiting = [informer.wait_synced() for informer in self._monitors.values() if not informer.has_synced]
        try:
            async with asyncio.timeout(_SYNC_TIMEOUT):
                await asyncio.gather(*waiting)
        except TimeoutError:
            # Safe to continue: an unseen owner is looked up before anything is deleted.
            unsynced = [i.resource.plural for i in self._monitors.values() if not i.has_synced]
            log.warning("not synced within %g s: %s", _SYNC_TIMEOUT, ", ".join(unsynced))

    def _metadata_informer(self, resource: ApiResource) -> Informer:
        def metadata_only(obj: Object) -> Object:
            metadata = {field: obj["metadata"][field] for field in _METADATA_FIELDS if field in obj["metadata"]}
            return {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata}

        client = self.client.resource(resource.api_version, resource.plural, metadata_only=True)
        return Informer(client, transform=metadata_only)

    async def _add_handlers(self, resource: ApiResource, informer: Informer) -> None:
        """Feed an informer's events into the graph, and enqueue the objects that each one affects."""

        def observe(obj: Object) -> None:
            for uid in sorted(self.graph.observe(resource, obj)):
                self.queue.add(uid)

        def appeared(obj: Object) -> None:
            observe(obj)
            if self._absent and (entry := self.graph.get(obj["metadata"]["uid"])):
                for reference in entry.owners:
                    self._absent.pop(_owner_key(entry, reference), None)

        def forget(obj: Object) -> None:
            if self.graph.count_dependents(meta.uid(obj)):
                self._deleted[meta.uid(obj), resource.api_version, resource.kind, meta.name(obj)] = None
                if len(self._deleted) > _ABSENT_LIMIT:
                    self._deleted.popitem(last=False)
            self._forget(meta.uid(obj))

        await informer.on_in_slices(appeared, lambda old, new: observe(new), forget)
        if (resource.group, resource.plural) == _CRDS:
            informer.on_any(lambda _: self._crds_changed.set())

    def _forget(self, deleted_uid: str) -> None:
        for uid in sorted(self.graph.forget(deleted_uid)):
            # An owner in foreground deletion looks at all its dependents, and is woken by each that goes.
            self.queue.add_after(uid, batching_delay(self.graph.count_dependents(uid)))

    # --- decisions

    @override
    async def reconcile(self, key: str) -> None:
        entry = self.graph.get(key)
        if entry is None:
            return

        def is_absent(reference: v1.OwnerReference) -> bool | None:
            return self._is_absent(_owner_key(entry, reference))

        verdict = decide(entry, self.graph, is_absent)
        if verdict.action == decision.VERIFY:
            for reference in verdict.owners:
                await self._verify(entry, reference)
            verdict = decide(entry, self.graph, is_absent)
        self._requeue_on_expiry(entry, verdict)
        if verdict.action == decision.KEEP:
            for other in verdict.others:
                self.queue.add(other.uid)
        await self._apply(entry, verdict)

    def _is_absent(self, owner: OwnerKey) -> bool | None:
        """Return the cached result of looking up the owner: True if absent, False if present, None if unknown."""
        if owner in self._absent:
            return True
        expires_at, _ = self._present.get(owner, (0.0, 0))
        return False if expires_at > asyncio.get_running_loop().time() else None

    def _requeue_on_expiry(self, entry: Entry, verdict: Decision) -> None:
        """Requeue the object for the time when the cached lookup of one of its owners expires.

        This covers owners that the API server reported but no informer has shown: the deletion of such an owner may
        cause no watch event.
        """
        if entry.deleting or verdict.action == decision.DELETE:
            return
        unseen = [_owner_key(entry, r) for r in entry.owners if self.graph.owner(entry, r) is None]
        expires_at = min((self._present[owner][0] for owner in unseen if owner in self._present), default=math.inf)
        if expires_at == math.inf:
            return
        if verdict.action == decision.VERIFY:  # so many owners that results were evicted during the other lookups
            self.queue.add_after(entry.uid, _PRESENT_TTL.cap)
        else:
            self.queue.add_after(entry.uid, expires_at - asyncio.get_running_loop().time())

    async def _verify(self, entry: Entry, reference: v1.OwnerReference) -> None:
        """Look up the owner on the API server by name *and* uid, and cache the result."""
        owner = _owner_key(entry, reference)
        resource = self._by_kind.get((reference["apiVersion"].removeprefix("/"), reference["kind"]))
        was_deleted = (reference["uid"], reference["apiVersion"], reference["kind"], reference["name"]) in self._deleted
        if resource is None and was_deleted:
            self._cache_absent(owner)
            return
        if resource is None:
            # The kind is not served (yet), so nothing is deleted. Any user can write such a reference, so it is not
            # logged.
            message = f"no matches for kind {quote(reference['kind'])} in version {quote(reference['apiVersion'])}"
            raise ApiError(404, {"reason": "NotFound", "message": message})
        if resource.namespaced and not entry.namespace:
            log.warning("cluster-scoped %s has the namespaced owner %s", entry, quote(reference["name"]))
            self._report_invalid_namespace(entry, reference)
            self._remember(owner, math.inf, 0)
            return
        api = self.client.resource(resource.api_version, resource.plural, metadata_only=True)
        try:
            live = await api.get(reference["name"], entry.namespace if resource.namespaced else None)
            exists = live["metadata"]["uid"] == reference["uid"]
        except ApiError as error:
            if not error.not_found:
                raise
            exists = False
        if exists:
            self._cache_present(owner, resource)
            return
        same_uid = self.graph.get(reference["uid"])
        if same_uid is not None and not same_uid.may_own(entry.namespace):
            self._report_invalid_namespace(entry, reference)
        self._cache_absent(owner)

    def _cache_absent(self, owner: OwnerKey) -> None:
        self._present.pop(owner, None)
        self._absent[owner] = None
        if len(self._absent) > _ABSENT_LIMIT:
            self._absent.popitem(last=False)

    def _report_invalid_namespace(self, entry: Entry, reference: v1.OwnerReference) -> None:
        metadata = {"name": entry.name, "namespace": entry.namespace, "uid": entry.uid}
        dependent = {"apiVersion": entry.resource.api_version, "kind": entry.resource.kind, "metadata": metadata}
        owner = (
            f"{reference['apiVersion']}/{reference['kind']}, namespace: {entry.namespace}, name: {reference['name']}"
        )
        message = f'ownerRef [{owner}, uid: {reference["uid"]}] does not exist in namespace "{entry.namespace}"'
        self.events.event(dependent, "Warning", "OwnerRefInvalidNamespace", message)

    def _cache_present(self, owner: OwnerKey, resource: ApiResource) -> None:
        """Record that the API server reported this owner as existing, although no informer has shown it yet.

        The record expires, later with each repeated lookup. For kinds that cannot be watched it never expires, since
        their deletion is never observed.
        """
        expires_at, lookups = self._present.get(owner, (0.0, 0))
        if expires_at <= asyncio.get_running_loop().time():  # else another worker has just looked it up
            seconds = _PRESENT_TTL.delay(lookups)
            self._remember(owner, seconds if _is_monitored(resource) else math.inf, lookups + 1)

    def _remember(self, owner: OwnerKey, seconds: float, lookups: int) -> None:
        """Cache the owner as present for ``seconds``, evicting the oldest entry if the cache is full."""
        self._present.pop(owner, None)
        self._present[owner] = asyncio.get_running_loop().time() + seconds, lookups
        if len(self._present) > _PRESENT_LIMIT:
            del self._present[next(iter(self._present))]

    async def _apply(self, entry: Entry, verdict: Decision) -> None:
        """Make the API writes for a decision. An object that no longer exists is ignored."""
        try:
            if verdict.action == decision.DELETE:
                version = entry.version
                if verdict.unblock:
                    unblocked = [{**r, "blockOwnerDeletion": False} for r in entry.owners]
                    version = (await self._patch(entry, {"ownerReferences": unblocked}))["metadata"]["resourceVersion"]
                await self._delete(entry, verdict.policy, version)
            elif verdict.action == decision.DROP_OWNERS:
                dropped_uids = {r["uid"] for r in verdict.owners}
                await self._write_owners(entry, [r for r in entry.owners if r["uid"] not in dropped_uids])
            elif verdict.action == decision.RELEASE:
                await self._remove_finalizer(entry, meta.FOREGROUND_FINALIZER)
            elif verdict.action == decision.ORPHAN_DEPENDENTS:
                await asyncio.gather(*(self._disown(entry.uid, d) for d in verdict.others))
                await self._remove_finalizer(entry, meta.ORPHAN_FINALIZER)
        except ApiError as error:
            if not error.not_found:
                raise

    async def _delete(self, entry: Entry, policy: str, version: str) -> None:
        """Delete the object only if it is still at ``version``: a later version may have been orphaned or adopted."""
        log.debug("deleting %s (%s)", entry, policy)
        api = self.client.resource(entry.resource.api_version, entry.resource.plural)
        await api.delete(
            entry.name,
            entry.namespace or None,
            propagation_policy=policy,
            uid=entry.uid,
            resource_version=version,
        )

    async def _disown(self, owner: str, dependent: Entry) -> None:
        try:
            await self._write_owners(dependent, [r for r in dependent.owners if r["uid"] != owner])
        except ApiError as error:
            if not error.not_found:
                raise

    async def _write_owners(self, entry: Entry, owners: list[v1.OwnerReference]) -> None:
        await self._patch(entry, {"ownerReferences": owners or None})

    async def _remove_finalizer(self, entry: Entry, finalizer: str) -> None:
        await self._patch(entry, {"finalizers": [f for f in entry.finalizers if f != finalizer] or None})

    async def _patch(self, entry: Entry, metadata: Object) -> Object:
        """Merge-patch the object's metadata. The resourceVersion precondition makes replacing whole lists safe."""
        api = self.client.resource(entry.resource.api_version, entry.resource.plural)
        guarded = {"metadata": {**metadata, "uid": entry.uid, "resourceVersion": entry.version}}
        return await api.patch(entry.name, guarded, entry.namespace or None)


def _is_monitored(resource: ApiResource) -> bool:
    return (resource.group, resource.plural) not in _IGNORED and resource.verbs >= {"delete", "list", "watch"}


def _owner_key(entry: Entry, reference: v1.OwnerReference) -> OwnerKey:
    return reference["uid"], reference["apiVersion"], reference["kind"], reference["name"], entry.namespace
