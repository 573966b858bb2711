"""Keeps ResourceQuotas' ``status.hard`` and ``status.used`` up to date. Upstream: ``pkg/controller/resourcequota``.

Quota admission raises ``status.used`` before an object is stored. This controller recounts when an object is deleted
or its usage changes, when a quota changes, and every few minutes. It lowers ``status.used`` only after that has been
unchanged for a second; otherwise it would undo admission's increase for an object that is about to appear.
"""

import asyncio
import logging
from typing import override

from minik8s.api.podresources import Amounts
from minik8s.api.resourcequota import DEVICES_OF_CLASS, IGNORED, Evaluator, evaluators, total
from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util.throttle import batching_delay
from minik8s.kubeclient import ApiError, Informer, TransportError
from minik8s.kubeclient.discovery import ApiResource, served
from minik8s.kubeclient.informer import without_managed_fields

log = logging.getLogger(__name__)

_SETTLE_SECONDS = 1.0
_SYNC_TIMEOUT = 30.0
#: An informer that keeps failing does so more often than this.
_FAILING_SECONDS = 60.0
_COUNT_PREFIX = "count/"
#: The resources that the controller manager watches anyway. Others are watched once a quota names them.
_ALWAYS_WATCHED = (("", "pods"), ("", "services"), ("", "persistentvolumeclaims"), ("", "resourcequotas"))
_RESOURCE_CLAIMS = ("resource.k8s.io", "resourceclaims")
_ALIASES = ("configmaps", "secrets", "replicationcontrollers")


def named_kinds(hard: dict[str, str]) -> set[tuple[str, str]]:
    """Return the ``(group, plural)`` of each resource whose object count, or devices, the quota limits."""
    kinds = {("", name) for name in hard if name in _ALIASES}
    for name in hard:
        if name.startswith(_COUNT_PREFIX):
            plural, _, group = name.removeprefix(_COUNT_PREFIX).partition(".")
            kinds.add((group, plural))
        elif name.endswith(DEVICES_OF_CLASS):
            kinds.add(_RESOURCE_CLAIMS)
    return kinds - IGNORED


def status(quota: Object, used: Amounts) -> Object:
    """Return the quota's status with the ``used`` amounts. A resource that was not counted keeps its old amount."""
    hard: dict[str, str] = dict((quota.get("spec") or {}).get("hard") or {})
    previous = (quota.get("status") or {}).get("used") or {}
    amounts = {name: amount for name, amount in previous.items() if name in hard}
    amounts |= {name: str(amount) for name, amount in used.items() if name in hard}
    return {"hard": hard, "used": amounts}


def is_lower(new: dict[str, str], old: dict[str, str]) -> bool:
    """Return whether any amount in ``new`` is lower than in ``old``."""
    return any(quantity.compare(amount, old[name]) < 0 for name, amount in new.items() if name in old)


def same(new: Object, old: Object) -> bool:
    """Return whether two quota statuses have equal amounts."""
    return all(_equal(new[field], old.get(field) or {}) for field in ("hard", "used"))


def _equal(new: dict[str, str], old: dict[str, str]) -> bool:
    return new.keys() == old.keys() and all(quantity.compare(amount, old[name]) == 0 for name, amount in new.items())


class ResourceQuotaController(BaseController):
    name = "resourcequota-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.quotas = self.watch("v1", "resourcequotas")
        self.quotas.add_index("namespace", lambda quota: [meta.namespace(quota)])
        self.api = self.client.resource("v1", "resourcequotas")
        self._evaluators = evaluators(self.clock)
        self._counted: dict[tuple[str, str], tuple[Informer, Evaluator]] = {}
        self._monitors: dict[tuple[str, str], asyncio.Task[None]] = {}  # informers that are not shared
        self._group: asyncio.TaskGroup | None = None
        self._changed_at: dict[str, float] = {}
        self._needs_release: set[str] = set()  # quotas with a deletion since their last write
        for group, plural in _ALWAYS_WATCHED:
            self._track_usage((group, plural), self.watch("v1", plural))
        self.quotas.on(self._enqueue_quota, self._quota_updated, self._quota_deleted)

    # --- event handlers

    def _enqueue_quota(self, quota: Object) -> None:
        self.queue.add(meta.key(quota))

    def _quota_updated(self, old: Object, new: Object) -> None:
        old_status = old.get("status") or {}
        new_status = new.get("status") or {}
        if old_status.get("used") != new_status.get("used"):
            self._changed_at[meta.key(new)] = asyncio.get_running_loop().time()
        if (new.get("spec") or {}).get("hard") != new_status.get("hard") or old.get("spec") != new.get("spec"):
            self.queue.add(meta.key(new))
            self._close_monitors()

    def _quota_deleted(self, quota: Object) -> None:
        self._changed_at.pop(meta.key(quota), None)
        self._needs_release.discard(meta.key(quota))
        self._close_monitors()

    def _close_monitors(self) -> None:
        """Stop the informers for resources that no quota counts any more. Otherwise the informer of a custom resource
        whose CRD was deleted would retry forever.
        """
        if not self._monitors:
            return
        needed: set[tuple[str, str]] = set()
        for quota in self.quotas.list():
            needed |= named_kinds((quota.get("spec") or {}).get("hard") or {})
        for kind in self._monitors.keys() - needed:
            self._monitors.pop(kind).cancel()
            del self._counted[kind]

    def _track_usage(self, kind: tuple[str, str], informer: Informer) -> None:
        """Count this informer's objects against quotas, and recount when one is deleted or its usage changes."""
        evaluator = self._evaluators.get(kind) or Evaluator(*kind)
        self._counted[kind] = informer, evaluator

        def deleted(obj: Object) -> None:
            self._replenish(meta.namespace(obj), evaluator)

        def updated(old: Object, new: Object) -> None:
            # Computing usage is expensive, so skip namespaces without a quota.
            concerned = kind in _ALWAYS_WATCHED and self.quotas.by_index("namespace", meta.namespace(new))
            if concerned and (evaluator.usage(old) != evaluator.usage(new) or evaluator.changes_scope(old, new)):
                self._replenish(meta.namespace(new), evaluator)

        informer.add_index("namespace", lambda obj: [meta.namespace(obj)])
        informer.on(update=updated, delete=deleted)

    def _replenish(self, namespace: str, evaluator: Evaluator) -> None:
        """Schedule a recount of the namespace's quotas that limit the evaluator's resources."""
        for quota in self.quotas.by_index("namespace", namespace):
            if evaluator.matching((quota.get("spec") or {}).get("hard") or ()):
                self._needs_release.add(meta.key(quota))
                counted = (informer.count("namespace", namespace) for informer, _ in self._counted.values())
                self.queue.add_after(meta.key(quota), batching_delay(sum(counted)))

    # --- sync

    @override
    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            self._group = group
            await super().run()

    @override
    async def reconcile(self, key: str) -> None:
        quota = self.quotas.get(key)
        if quota is None:
            return
        self.queue.add_after(key, self.context.options.resource_quota_sync_period)
        hard = (quota.get("spec") or {}).get("hard") or {}
        for kind in sorted(named_kinds(hard)):
            await self._ensure_counted(kind)
        new_status = status(quota, self._used(quota))
        old_status = quota.get("status") or {}
        # A deletion may be observed before its charge. The status then looks unchanged, but writing it conflicts and
        # causes a retry.
        if same(new_status, old_status) and key not in self._needs_release:
            return
        if is_lower(new_status["used"], old_status.get("used") or {}):
            unchanged_for = asyncio.get_running_loop().time() - self._changed_at.get(key, float("-inf"))
            if unchanged_for < _SETTLE_SECONDS:
                self.queue.add_after(key, _SETTLE_SECONDS - unchanged_for)
                return
        self._needs_release.discard(key)
        try:
            await self.api.update_status({**quota, "status": new_status})
        except ApiError, TransportError:
            if self.quotas.get(key) is not None:
                self._needs_release.add(key)
                raise

    def _used(self, quota: Object) -> Amounts:
        used: Amounts = {}
        for informer, evaluator in self._counted.values():
            if evaluator.matching((quota.get("spec") or {}).get("hard") or ()):
                used.update(total(quota, evaluator, informer.by_index("namespace", meta.namespace(quota))))
        return used

    async def _ensure_counted(self, kind: tuple[str, str]) -> None:
        """Start an informer for a resource that a quota counts, unless one exists, and wait for it to sync."""
        informer, _ = self._counted.get(kind, (None, None))
        discovered = _find(self.context.resources, kind)
        recently = asyncio.get_running_loop().time() - _FAILING_SECONDS
        if informer is not None and kind in self._monitors and informer.failed_at > recently:
            # Its CRD may have dropped the version that is watched.
            discovered = _find(await served(self.client), kind)
            is_superseded = discovered is not None and discovered.api_version != informer.resource.api_version
            if is_superseded and (monitor := self._monitors.pop(kind, None)) is not None:
                monitor.cancel()
                del self._counted[kind]
            informer, _ = self._counted.get(kind, (None, None))
        if informer is None:
            discovered = discovered or _find(await served(self.client), kind)  # a custom one
            if discovered is None or not discovered.verbs >= {"list", "watch"}:
                log.info("no resource %s.%s to count", kind[1], kind[0])
                return
            shared = self.context.informers.existing(discovered.api_version, discovered.plural)
            needs_spec = kind == _RESOURCE_CLAIMS
            resource = self.client.resource(discovered.api_version, discovered.plural, metadata_only=not needs_spec)
            informer = shared or Informer(resource, transform=without_managed_fields if needs_spec else _name_only)
            self._track_usage(kind, informer)
            if shared is None:
                assert self._group is not None, "the loop runs"
                self._monitors[kind] = self._group.create_task(
                    informer.run(), name=f"quota monitor {discovered.plural}"
                )
        async with asyncio.timeout(_SYNC_TIMEOUT):  # the kind may be gone by now
            await informer.wait_synced()


def _find(resources: list[ApiResource], kind: tuple[str, str]) -> ApiResource | None:
    return next((r for r in resources if (r.group, r.plural) == kind and r.namespaced), None)


def _name_only(obj: Object) -> Object:
    fields = ("name", "namespace", "uid", "resourceVersion")
    return {"metadata": {field: obj["metadata"][field] for field in fields if field in obj["metadata"]}}
