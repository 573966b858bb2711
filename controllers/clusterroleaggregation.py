"""Fills each ClusterRole that has an ``aggregationRule`` with the rules of the ClusterRoles that it selects."""

from collections.abc import Iterable
from typing import override

import orjson

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import APPLY_PATCH
from minik8s.apimachinery.selectors import Selector, from_label_selector
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import labelindex

_API_VERSION = "rbac.authorization.k8s.io/v1"
#: The manager of the rules that 0.6.0 and earlier have aggregated.
_EARLIER_MANAGER = "kube-controller-manager"


class ClusterRoleAggregationController(BaseController):
    name = "clusterrole-aggregation-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.roles = self.watch(_API_VERSION, "clusterroles")
        self.api = self.client.resource(_API_VERSION, "clusterroles")
        self.roles.add_index("aggregated", lambda role: [""] if role.get("aggregationRule") else [])
        labelindex.index_labels(self.roles)
        self.roles.on(self._changed, self._changed, self._changed)

    def _changed(self, *versions: Object) -> None:
        """Enqueue a role if it is aggregated, and the aggregated roles that select it now or did before."""
        for other in self.roles.by_index("aggregated", ""):
            is_part = any(selector.matches(meta.labels(role)) for selector in _selectors(other) for role in versions)
            if is_part or meta.name(other) == meta.name(versions[0]):
                self.queue.add(meta.name(other))

    @override
    async def reconcile(self, key: str) -> None:
        role = self.roles.get(key)
        if role is None or not role.get("aggregationRule"):
            return
        parts = (part for selector in _selectors(role) for part in labelindex.selected(self.roles, "", selector))
        rules = aggregated(role, parts)
        if rules == (role.get("rules") or []):
            return
        # As upstream, an empty result only withdraws this controller's rules. Those that somebody else wrote stay.
        stored = await self._apply(role, {"rules": rules} if rules else {})
        if not rules and _has_rules_of_earlier_manager(stored):
            await self._apply(role, {"rules": []})

    async def _apply(self, role: Object, fields: Object) -> Object:
        name = meta.name(role)
        # The uid keeps the apply from creating a role again that has just been deleted.
        metadata = {"name": name, "uid": meta.uid(role)}
        applied = {"apiVersion": _API_VERSION, "kind": "ClusterRole", "metadata": metadata, **fields}
        return await self.api.patch(name, applied, content_type=APPLY_PATCH, field_manager=self.name, force=True)


def _has_rules_of_earlier_manager(role: Object) -> bool:
    entries = role["metadata"].get("managedFields") or ()
    return any(entry.get("manager") == _EARLIER_MANAGER and "f:rules" in entry.get("fieldsV1", ()) for entry in entries)


def _selectors(role: Object) -> list[Selector]:
    return [from_label_selector(each) for each in role["aggregationRule"].get("clusterRoleSelectors") or ()]


def aggregated(role: Object, roles: Iterable[Object]) -> list[Object]:
    """Return the deduplicated rules of the other roles that match, ordered by selector and then by role name."""
    rules: dict[bytes, Object] = {}
    by_name = sorted(roles, key=meta.name)
    for selector in _selectors(role):
        for other in by_name:
            if meta.name(other) != meta.name(role) and selector.matches(meta.labels(other)):
                for rule in other.get("rules") or ():
                    rules.setdefault(orjson.dumps(rule, option=orjson.OPT_SORT_KEYS), rule)
    return list(rules.values())
