"""The policy controller: starts watching the kinds that policies select, and reports on their Accepted condition."""

import copy
from collections.abc import Iterator

from minik8s.addons.federation import ineffective, overrides
from minik8s.addons.federation.hub import MAX_RETRY_DELAY, Hub
from minik8s.addons.federation.kinds import Kind, Ref, is_propagatable, is_reserved_namespace, unsupported_kind
from minik8s.addons.federation.selection import precision
from minik8s.addons.federation.status import condition
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector, validate_label_selector
from minik8s.kubeclient import Controller
from minik8s.kubeclient.federation import selects_cluster

#: Seconds for which changes of a namespace's objects are collected before its policies are looked at again.
_RECHECK_DELAY = 1.0
#: True of every policy that is applied before its objects, so these are no warnings.
_WITHOUT_EVENT = ("NothingSelected", "NoEffect")


class PolicyController:
    """Validates PropagationPolicies and OverridePolicies beyond what their schemas can."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._informers = {"PropagationPolicy": hub.policies, "OverridePolicy": hub.overrides}
        self._controller = Controller("policy", self._reconcile, workers=2)
        for informer in self._informers.values():
            informer.on_any(self._changed)
        hub.clusters.on(self._members_changed, self._member_updated, self._members_changed)
        hub.bindings.on(add=self._recheck_namespace, delete=self._recheck_namespace)
        hub.on_template.append(self._recheck_namespace)

    async def run(self) -> None:
        """Process policies until cancelled."""
        await self._controller.run()

    def _changed(self, policy: Object) -> None:
        self._controller.queue.add(f"{policy['kind']}/{meta.key(policy)}")
        self._hub.enqueue_namespace(meta.namespace(policy))
        self._recheck_namespace(policy)

    def _recheck_namespace(self, obj: Object) -> None:
        for kind, informer in self._informers.items():
            for policy in informer.by_index("namespace", meta.namespace(obj)):
                self._controller.queue.add_after(f"{kind}/{meta.key(policy)}", _RECHECK_DELAY)

    def _member_updated(self, old: Object, new: Object) -> None:
        if meta.labels(old) != meta.labels(new):
            self._members_changed(new)

    def _members_changed(self, _: Object) -> None:
        for kind, informer in self._informers.items():
            for policy in informer.list():
                self._controller.queue.add(f"{kind}/{meta.key(policy)}")

    async def _reconcile(self, key: str) -> None:
        """Write a policy's Accepted condition, with a Warning event if it reports a new problem."""
        kind, _, name = key.partition("/")
        policy = self._informers[kind].get(name)
        if policy is None:
            return
        problems = await self._problems(policy)
        if problems:
            accepted = condition("Accepted", False, "UnsupportedSelector", "; ".join(problems))
            self._controller.queue.add_after(key, MAX_RETRY_DELAY)  # a missing CRD may be installed
        elif mistakes := list(_mistakes(policy["spec"])):
            accepted = condition("Accepted", False, "Invalid", "; ".join(mistakes))
        elif unknown := _unknown_clusters(policy["spec"], self._hub.clusters.list()):
            accepted = condition("Accepted", True, "UnknownCluster", "; ".join(unknown))
        else:
            accepted = await self._effect(kind, policy)
        status = copy.deepcopy(policy.get("status") or {})
        if meta.set_condition(status, {**accepted, "observedGeneration": policy["metadata"]["generation"]}):
            await self._informers[kind].resource.update_status({**policy, "status": status})
            if accepted["message"] and accepted["reason"] not in _WITHOUT_EVENT:
                self._hub.events.event(policy, "Warning", accepted["reason"], accepted["message"])

    async def _effect(self, kind: str, policy: Object) -> Object:
        """Return the Accepted condition of a valid policy, which names the parts that select or change nothing."""
        namespace = meta.namespace(policy)
        selectors = policy["spec"].get("resourceSelectors", ())
        objects = await self._objects(selectors, namespace)
        selected = [obj for obj in objects if is_propagatable(obj) and (not selectors or precision(selectors, obj))]
        unmatched = list(ineffective.unmatched_selectors(selectors, objects))
        if unmatched and not selected:
            return condition("Accepted", True, "NothingSelected", "; ".join(unmatched))
        messages = [*unmatched, *ineffective.ignored_label_selectors(selectors)]
        policies = self._informers[kind].by_index("namespace", namespace)
        clusters = self._hub.clusters.list()
        if kind == "PropagationPolicy":
            messages += ineffective.of_propagation(policy, selected, policies, clusters)
        else:
            propagated = [template for template in selected if self._hub.binding(Ref.from_object(template))]
            messages += ineffective.of_override(policy, propagated, policies, clusters)
        return condition("Accepted", True, "NoEffect" if messages else "Accepted", "; ".join(messages))

    async def _objects(self, selectors: list[Object], namespace: str) -> list[Object]:
        """Return a namespace's objects of the kinds that ``selectors`` name or, without any, that have bindings."""
        bindings = self._hub.bindings.by_index("namespace", namespace)
        kinds = set(map(Kind.from_object, selectors)) or {Ref.bound_by(binding).kind for binding in bindings}
        informers = [await self._hub.templates(kind) for kind in sorted(kinds)]
        return [obj for informer in informers if informer for obj in informer.list(namespace)]

    async def _problems(self, policy: Object) -> list[str]:
        """Return a message for each selector that cannot match anything, and start watching the other kinds."""
        if is_reserved_namespace(meta.namespace(policy)):
            return [f"nothing is propagated from the namespace {meta.namespace(policy)}"]
        problems = []
        for selector in policy["spec"].get("resourceSelectors", ()):
            kind = Kind.from_object(selector)
            resource = await self._hub.resource(kind)
            if resource is None or "watch" not in resource.verbs:
                problems.append(f"the hub stores no kind {kind.name} in {selector['apiVersion']}")
            elif not resource.namespaced:
                problems.append(f"{kind.name} is cluster-scoped, and only namespaced kinds are propagated")
            elif why := unsupported_kind(kind):
                problems.append(why)
            else:
                await self._hub.templates(kind)
        return problems


def _affinities(spec: Object) -> list[Object]:
    """Return every selector of members in a policy's spec."""
    placement = spec.get("placement", {})
    weights = placement.get("replicaScheduling", {}).get("weightPreference", {}).get("staticWeightList", ())
    targets = [entry.get("targetCluster", {}) for entry in (*weights, *spec.get("overrideRules", ()))]
    return [placement.get("clusterAffinity", {}), *targets]


def _mistakes(spec: Object) -> Iterator[str]:
    """Yield a message for each malformed label selector and overrider of a policy."""
    for selector in (*spec.get("resourceSelectors", ()), *_affinities(spec)):
        yield from map(str, validate_label_selector(selector.get("labelSelector"), "labelSelector"))
    for rule in spec.get("overrideRules", ()):
        yield from overrides.mistakes(rule["overriders"])


def _unknown_clusters(spec: Object, clusters: list[Object]) -> list[str]:
    """Return messages about the names, and the label selectors, with which a policy refers to no member."""
    affinities = _affinities(spec)
    messages = []
    names = {
        name for affinity in affinities for field in ("clusterNames", "exclude") for name in affinity.get(field, ())
    }
    if unknown := sorted(names - set(map(meta.name, clusters))):
        messages.append(f"not a member: {', '.join(unknown)}")
    for selector in (affinity["labelSelector"] for affinity in affinities if "labelSelector" in affinity):
        if not any(selects_cluster({"labelSelector": selector}, cluster) for cluster in clusters):
            messages.append(f"no member has the labels {from_label_selector(selector)}")
    return messages
