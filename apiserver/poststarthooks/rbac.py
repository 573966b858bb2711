"""Creates the default roles and bindings, and restores what was removed from them. Upstream: the
``rbac/bootstrap-roles`` hook.

Existing objects are only added to, and those with ``rbac.authorization.kubernetes.io/autoupdate: "false"`` are left
alone. Every write is a compare-and-swap, so several API servers may run this at once.
"""

import asyncio

from minik8s.apimachinery import errors
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authorization import defaults
from minik8s.apiserver.authorization.rbac import GROUP
from minik8s.apiserver.authorization.roles import Role, RoleBinding
from minik8s.apiserver.authorization.rules import Rule, missing
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.handlers import commit
from minik8s.apiserver.storage.store import RevisionConflict

AUTOUPDATE = "rbac.authorization.kubernetes.io/autoupdate"
_LABELS = {"kubernetes.io/bootstrapping": "rbac-defaults"}
#: Concurrent writes: enough to share the store's commits, few enough not to delay other clients.
_CONCURRENCY = 16
_ATTEMPTS = 5


def role_object(role: Role) -> Object:
    obj = _default_object("Role" if role.namespace else "ClusterRole", role.name, role.namespace)
    obj["metadata"]["labels"].update(role.labels)
    if role.aggregates:
        obj["aggregationRule"] = {"clusterRoleSelectors": [{"matchLabels": role.selector}]}
    obj["rules"] = [rule.json() for rule in role.rules]
    return obj


def binding_object(bound: RoleBinding) -> Object:
    kind = "RoleBinding" if bound.namespace else "ClusterRoleBinding"
    obj = _default_object(kind, bound.name or bound.role, bound.namespace)
    role_kind = "Role" if bound.namespace else "ClusterRole"
    obj["roleRef"] = {"apiGroup": GROUP, "kind": role_kind, "name": bound.role}
    subjects = [_subject(text) for text in bound.subjects]
    if subjects:
        obj["subjects"] = subjects
    return obj


def _default_object(kind: str, name: str, namespace: str) -> Object:
    metadata: Object = {"name": name, "annotations": {AUTOUPDATE: "true"}, "labels": dict(_LABELS)}
    if namespace:
        metadata["namespace"] = namespace
    return {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": metadata}


def _subject(text: str) -> Object:
    kind, colon, name = text.partition(":")
    if colon and kind in ("User", "Group"):
        return {"apiGroup": GROUP, "kind": kind, "name": name}
    namespace, _, name = text.partition("/")
    return {"kind": "ServiceAccount", "name": name, "namespace": namespace}


def reconciled_role(current: Object, wanted: Object) -> Object:
    """Return ``current`` plus the rules, labels, annotations and aggregation selectors of ``wanted`` that it lacks."""
    new = _with_metadata(current, wanted)
    held = [Rule.from_json(r) for r in current.get("rules") or ()]
    lacking = missing(held, (Rule.from_json(r) for r in wanted["rules"]))
    if "aggregationRule" in wanted:
        rule = new.setdefault("aggregationRule", {})
        selectors = rule.setdefault("clusterRoleSelectors", [])
        selectors += [s for s in wanted["aggregationRule"]["clusterRoleSelectors"] if s not in selectors]
    elif lacking:
        added_rules = [r for r in wanted["rules"] if missing(held, [Rule.from_json(r)])]
        new["rules"] = [*(new.get("rules") or ()), *added_rules]
    return new


def reconciled_binding(current: Object, wanted: Object) -> Object:
    """Return ``current`` plus the subjects of ``wanted`` that it lacks. A binding with a different role must be
    recreated instead.
    """
    new = _with_metadata(current, wanted)
    subjects = new.get("subjects") or []
    lacking = [s for s in wanted.get("subjects") or () if s not in subjects]
    if lacking:
        new["subjects"] = [*subjects, *lacking]
    return new


def _with_metadata(current: Object, wanted: Object) -> Object:
    new = copy_of(current)
    for field in ("labels", "annotations"):
        for key, value in wanted["metadata"][field].items():
            new["metadata"].setdefault(field, {}).setdefault(key, value)
    return new


async def run(context: Context) -> None:
    """Reconcile all default roles and bindings, and wait until this server's cache has them."""
    await context.cacher.consistent()
    limit = asyncio.Semaphore(_CONCURRENCY)

    async def ensure_limited(obj: Object) -> None:
        async with limit:
            await _ensure(context.endpoint(GROUP, obj["kind"].lower() + "s"), obj)

    for objects in (map(role_object, defaults.roles()), map(binding_object, defaults.bindings())):
        await asyncio.gather(*(ensure_limited(obj) for obj in objects))
    await context.cacher.consistent()


async def _ensure(endpoint: Endpoint, wanted: Object) -> None:
    metadata = wanted["metadata"]
    key = endpoint.key(metadata.get("namespace", ""), metadata["name"])

    async def modify(current: Object) -> Object:
        return reconciled(current, wanted)

    for _ in range(_ATTEMPTS):
        entry = endpoint.cache.get(key)
        if entry is None and await _try_create(endpoint, key, wanted):
            return
        if entry is not None:
            current = endpoint.decode_entry(entry)
            if reconciled(current, wanted) == current:
                return
        try:
            if not await _delete_if_role_differs(endpoint, key, wanted):
                await commit.update(endpoint, key, metadata["name"], modify)
                return
        except StatusError as error:
            if error.code != 404:
                raise
        await endpoint.cacher.consistent()  # it was just deleted; the next attempt will see that
    raise errors.conflict(endpoint.resource, metadata["name"])


def reconciled(current: Object, wanted: Object) -> Object:
    """Return the reconciled role or binding, which equals ``current`` if nothing is missing or auto-update is off."""
    if (current["metadata"].get("annotations") or {}).get(AUTOUPDATE) == "false":
        return current
    return (reconciled_role if "rules" in wanted else reconciled_binding)(current, wanted)


async def _try_create(endpoint: Endpoint, key: str, wanted: Object) -> bool:
    """Create the object; return False if it already exists."""
    obj = copy_of(wanted)
    endpoint.strategy.default(obj)
    endpoint.strategy.before_create(obj)
    try:
        await commit.create(endpoint, key, obj)
    except StatusError as error:
        if error.reason != "AlreadyExists":
            raise
        return False
    return True


async def _delete_if_role_differs(endpoint: Endpoint, key: str, wanted: Object) -> bool:
    """Delete a binding whose immutable ``roleRef`` differs, so that it can be recreated; return whether it is gone."""
    if "roleRef" not in wanted:
        return False
    stored = await endpoint.read_from_store(key)
    if stored is None:
        return True
    current, revision = stored
    if current["roleRef"] == wanted["roleRef"] or reconciled(current, wanted) is current:
        return False
    try:
        await endpoint.store.delete(endpoint.storage_key(key), revision)
    except RevisionConflict:
        return False  # a concurrent write; the update that follows leaves the role alone
    return True
