"""The ResourceQuota plugin: admits an object only if every quota of its namespace has room, and charges the quotas
first.

A charge is a compare-and-swap on the quota's status, so concurrent writers and API servers never exceed a quota;
after a conflict the request is checked again. Concurrent requests in one namespace are charged with one write. The
resource quota controller refunds the charge for an object whose write fails later. Upstream:
``k8s.io/apiserver/pkg/admission/plugin/resourcequota``.
"""

import asyncio
from collections.abc import Iterable
from typing import cast, override

from minik8s.api.podresources import Amounts
from minik8s.api.resourcequota import IGNORED, Evaluator, evaluators, in_all_scopes, scope_selectors
from minik8s.apimachinery import errors, meta, quantity, v1
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.apimachinery.quantity import Quantity
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.cacher import Change
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.storage.store import RevisionConflict
from minik8s.util import wait
from minik8s.util.world import current_world

_ZERO = Quantity(0)
#: Retries of a charge after a conflict, and seconds that a request waits in the queue.
_MAX_CONFLICTS = 16
_TIMEOUT_SECONDS = 10.0


class AdmissionWaiter:
    """A queued request that waits for its quota charge."""

    __slots__ = ("attributes", "done", "evaluator")

    def __init__(self, attributes: Attributes[ReadOnlyObject], evaluator: Evaluator[ReadOnlyObject]) -> None:
        self.attributes = attributes
        self.evaluator = evaluator
        self.done: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def finish(self, error: BaseException | None = None) -> None:
        if self.done.done():
            return
        if error is None:
            self.done.set_result(None)
        else:
            self.done.set_exception(error)


class ResourceQuota(Plugin):
    """Enforces ResourceQuotas. ``limited`` is the configuration's ``limitedResources``: resources that are usable only
    under a quota.
    """

    handles = frozenset({"CREATE", "UPDATE"})

    def __init__(
        self, endpoint: Endpoint, lister: Lister[v1.ResourceQuota], limited: Iterable[ReadOnlyObject] = ()
    ) -> None:
        self._endpoint = endpoint
        self._lister = lister
        self._limited = tuple(limited)
        self._evaluators = evaluators(current_world().time)
        self._waiting: dict[str, list[AdmissionWaiter]] = {}
        self._last_written: dict[str, v1.ResourceQuota] = {}
        endpoint.cache.listeners.append(self._on_cache_change)

    @override
    async def validate(self, attributes: Attributes[ReadOnlyObject]) -> None:
        namespace = attributes.namespace
        resource = attributes.resource
        if not namespace or not resource.namespaced or (not self._limited and not self._lister.list(namespace)):
            return
        key = (resource.group, resource.plural)
        if key in IGNORED or not resource.stored:
            return

        evaluator = self._evaluators.get(key)
        if evaluator is None:
            evaluator = Evaluator(*key)
            self._evaluators[key] = evaluator
        affects_usage = evaluator.handles(attributes.operation, attributes.subresource)
        if not affects_usage and not _changes_scope(evaluator, attributes):
            return
        assert attributes.obj is not None, "an object is created or updated"
        usage = evaluator.usage(attributes.obj)
        if usage == attributes.charged:  # the write is tried again, with another address, port or generated name
            return
        attributes.charged = usage

        waiter = AdmissionWaiter(attributes, evaluator)
        queue = self._waiting.get(namespace)
        if queue is not None:
            queue.append(waiter)
            try:
                await wait.within(waiter.done, _TIMEOUT_SECONDS)
            except TimeoutError:
                raise errors.internal("resource quota evaluation timed out") from None
            return
        self._waiting[namespace] = [waiter]
        await self._drain_queue(namespace)
        await waiter.done

    async def _drain_queue(self, namespace: str) -> None:
        """Check the namespace's queued requests against its quotas and record their usage, one batch at a time, until
        the queue is empty. The caller's own request is among them.
        """
        try:
            while batch := self._waiting[namespace]:
                self._waiting[namespace] = []
                try:
                    await self._charge(self._quotas(namespace), batch)
                except StatusError as error:
                    _finish(batch, error)
        finally:
            unfinished = self._waiting.pop(namespace)
            _finish(unfinished, errors.internal("resource quota evaluation was broken off"))

    def _quotas(self, namespace: str) -> list[v1.ResourceQuota]:
        """Return the newest known version of each quota in the namespace; the watch cache may lag behind our own
        writes.
        """
        return [
            self._newer(f"{namespace}/{quota['metadata']['name']}", quota) for quota in self._lister.list(namespace)
        ]

    def _on_cache_change(self, change: Change | None) -> None:
        """Forget our last write of a quota once the watch cache has it or the quota is deleted."""
        written = self._last_written.get(change.key) if change is not None else None
        if change is not None and written is not None and change.revision >= _revision(written):
            del self._last_written[change.key]

    def _newer(self, key: str, cached: v1.ResourceQuota) -> v1.ResourceQuota:
        written = self._last_written.get(key)
        if written is None:
            return cached
        if _revision(cached) >= _revision(written) or cached["metadata"]["uid"] != written["metadata"]["uid"]:
            del self._last_written[key]
            return cached
        return written

    async def _charge(self, quotas: list[v1.ResourceQuota], batch: list[AdmissionWaiter]) -> None:
        """Check a batch of requests in order and write their usage; after a conflict, check again against the changed
        quotas.
        """
        for _ in range(_MAX_CONFLICTS):
            used = [parsed((quota.get("status") or {}).get("used")) for quota in quotas]
            initial_usage = list(used)
            for waiter in batch:
                if waiter.done.done():
                    continue
                try:
                    after = check_request(quotas, used, waiter.evaluator, waiter.attributes, self._limited)
                except StatusError as error:
                    waiter.finish(error)
                    continue
                if waiter.attributes.dry_run or after == used:
                    waiter.finish()
                else:
                    used = after

            conflicted = []
            for quota, new_usage, old_usage in zip(quotas, used, initial_usage, strict=True):
                if new_usage == old_usage:
                    continue
                current = await self._write(quota, new_usage)
                if current is not None:
                    conflicted.append(current)
            if not conflicted:
                _finish(batch)
                return
            quotas = conflicted
        _finish(batch, errors.conflict(self._endpoint.resource, quotas[0]["metadata"]["name"]))

    async def _write(self, quota: v1.ResourceQuota, used: Amounts) -> v1.ResourceQuota | None:
        """Write a quota's usage. Return the current quota after a conflict, and None on success or if the quota was
        deleted.
        """
        endpoint = self._endpoint
        metadata = quota["metadata"]
        key = f"{metadata['namespace']}/{metadata['name']}"
        status: v1.ResourceQuotaStatus = {
            **(quota.get("status") or {}),
            "used": {name: str(amount) for name, amount in sorted(used.items())},
        }
        new: v1.ResourceQuota = {**quota, "status": status}
        try:
            revision = await endpoint.store.replace(
                endpoint.storage_key(key), endpoint.encode(meta.untyped(new)), _revision(quota)
            )
        except RevisionConflict as conflict:
            if conflict.current is None:
                return None
            return cast(v1.ResourceQuota, endpoint.decode_value(conflict.current.value, conflict.current.revision))
        self._last_written[key] = {**new, "metadata": {**metadata, "resourceVersion": str(revision)}}
        return None


def _changes_scope(evaluator: Evaluator[ReadOnlyObject], attributes: Attributes[ReadOnlyObject]) -> bool:
    if attributes.subresource or attributes.old is None or attributes.obj is None:
        return False
    return evaluator.changes_scope(attributes.old, attributes.obj)


def _finish(batch: list[AdmissionWaiter], error: StatusError | None = None) -> None:
    for waiter in batch:
        waiter.finish(error)


def _revision(obj: v1.ResourceQuota) -> int:
    return int(obj["metadata"]["resourceVersion"])


def parsed(amounts: dict[str, str] | None) -> Amounts:
    return {name: quantity.parse(text) for name, text in (amounts or {}).items()}


# --- quota evaluation -------------------------------------------------------------------------------------------


def check_request(
    quotas: list[v1.ResourceQuota],
    used: list[Amounts],
    evaluator: Evaluator[ReadOnlyObject],
    attributes: Attributes[ReadOnlyObject],
    limited: Iterable[ReadOnlyObject] = (),
) -> list[Amounts]:
    """Check a request against the quotas, and return each quota's usage with the request added. Raise 403 if a quota
    would be exceeded.

    ``used`` holds the current usage of each of ``quotas`` and is not modified. ``limited`` is the configuration's
    ``limitedResources``, which may be consumed only under a quota.
    """
    obj = attributes.obj
    assert obj is not None, "an object is created or updated"
    relevant, covered = _relevant(quotas, used, evaluator, attributes)
    delta = _delta(evaluator, attributes)
    old = attributes.old
    newly_in_scope = {
        index for index in relevant if old is not None and not in_all_scopes(quotas[index], evaluator, old)
    }
    if not any(delta.values()) and not newly_in_scope:
        return used
    _require_cover(evaluator, attributes, limited, delta, covered)
    _require_scopes(quotas, evaluator, obj, limited)
    after = list(used)
    for index in relevant:
        quota = quotas[index]
        hard = parsed((quotas[index].get("status") or {}).get("hard"))
        charge = evaluator.usage(obj) if index in newly_in_scope else delta
        requested = {name: amount for name, amount in charge.items() if name in hard and amount.unscaled}
        total = {name: used[index].get(name, _ZERO) + amount for name, amount in requested.items()}
        exceeded = sorted(name for name, amount in total.items() if amount > hard[name])
        if exceeded and attributes.subresource != "status":
            raise attributes.forbidden(
                f"exceeded quota: {quota['metadata']['name']}, requested: {_format_amounts(requested, exceeded)}, "
                f"used: {_format_amounts(used[index], exceeded)}, limited: {_format_amounts(hard, exceeded)}"
            )
        after[index] = {**used[index], **total}
    return after


def _relevant(
    quotas: list[v1.ResourceQuota],
    used: list[Amounts],
    evaluator: Evaluator[ReadOnlyObject],
    attributes: Attributes[ReadOnlyObject],
) -> tuple[list[int], set[str]]:
    """Return the indexes of the quotas that the object counts against, and the resources that they limit."""
    obj = attributes.obj
    assert obj is not None, "an object is created or updated"
    relevant: list[int] = []
    covered: set[str] = set()
    for index, quota in enumerate(quotas):
        names = evaluator.matching((quota.get("status") or {}).get("hard") or ())
        if not names or not in_all_scopes(quota, evaluator, obj):
            continue
        name = quota["metadata"]["name"]
        if missing := evaluator.missing(names, obj):
            raise attributes.forbidden(f"failed quota: {name}: {missing}")
        if any(resource_name not in used[index] for resource_name in names):
            raise attributes.forbidden(f"status unknown for quota: {name}, resources: {','.join(names)}")
        relevant.append(index)
        covered.update(names)
    return relevant, covered


def _delta(evaluator: Evaluator[ReadOnlyObject], attributes: Attributes[ReadOnlyObject]) -> Amounts:
    """Return the usage that the request adds. Decreases are ignored here; the quota controller releases them."""
    assert attributes.obj is not None, "an object is created or updated"
    usage = evaluator.usage(attributes.obj)
    negative = sorted(name for name, amount in usage.items() if amount.sign < 0)
    if negative:
        raise attributes.forbidden(f"quota usage is negative for resource(s): {','.join(negative)}")
    if attributes.operation != "UPDATE":
        return {name: amount for name, amount in usage.items() if amount.unscaled}
    assert attributes.old is not None, "an update has an old object"
    old_usage = evaluator.usage(attributes.old)
    delta = {name: amount - old_usage.get(name, _ZERO) for name, amount in usage.items()}
    return {name: amount for name, amount in delta.items() if amount.sign > 0}


def _require_cover(
    evaluator: Evaluator[ReadOnlyObject],
    attributes: Attributes[ReadOnlyObject],
    limited: Iterable[ReadOnlyObject],
    delta: Amounts,
    covered: set[str],
) -> None:
    """Reject the request if it consumes one of the configured ``limitedResources`` that no quota covers."""
    uncovered: set[str] = set()
    for rule in limited:
        if (rule.get("apiGroup") or "", rule.get("resource")) != (evaluator.group, evaluator.plural):
            continue
        parts = rule.get("matchContains") or ()
        uncovered.update(name for name in delta if any(part in name for part in parts) and name not in covered)
    if uncovered:
        raise attributes.forbidden(f"insufficient quota to consume: {','.join(sorted(uncovered))}")


def _require_scopes(
    quotas: list[v1.ResourceQuota],
    evaluator: Evaluator[ReadOnlyObject],
    obj: ReadOnlyObject,
    limited: Iterable[ReadOnlyObject],
) -> None:
    """Reject an object in one of the ``matchScopes`` of the configured ``limitedResources`` that no quota covers."""
    required: list[v1.ScopedResourceSelectorRequirement] = []
    for rule in limited:
        required += [scope for scope in rule.get("matchScopes") or () if evaluator.in_scope(scope, obj)]
    if not required:
        return
    covered: set[str] = set()
    for quota in quotas:
        covered.update(scope["scopeName"] for scope in scope_selectors(quota) if evaluator.in_scope(scope, obj))
    uncovered = [_format_scope(scope) for scope in required if scope["scopeName"] not in covered]
    if uncovered:  # upstream gives this error no reason
        raise StatusError(500, "", f"insufficient quota to match these scopes: [{' '.join(uncovered)}]")


def _format_scope(scope: v1.ScopedResourceSelectorRequirement) -> str:
    values = " ".join(scope.get("values") or ())
    return f"{{{scope['scopeName']} {scope.get('operator', '')} [{values}]}}"


def _format_amounts(amounts: Amounts, names: list[str]) -> str:
    return ",".join(f"{name}={amounts[name]}" for name in names if name in amounts)
