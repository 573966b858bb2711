"""Finds the parts of a valid policy that have no effect, for its Accepted condition. Pure."""

from collections.abc import Iterator, Sequence

from minik8s.addons.federation.kinds import is_propagatable, pod_template
from minik8s.addons.federation.placement import is_divided
from minik8s.addons.federation.selection import best_policy, precision, selects_cluster
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector


def unmatched_selectors(selectors: Sequence[Object], objects: Sequence[Object]) -> Iterator[str]:
    """Yield a message for each selector that selects none of the ``objects`` that may be propagated.

    A selector of a whole kind is meant for future objects too, so it is reported only if the others select nothing.
    """
    templates = list(filter(is_propagatable, objects))
    unmatched = [s for s in selectors if not any(precision([s], template) for template in templates)]
    for selector in unmatched:
        is_whole_kind = not selector.get("name") and "labelSelector" not in selector
        if is_whole_kind and len(unmatched) < len(selectors):
            continue
        if excluded := [meta.name(obj) for obj in objects if precision([selector], obj)]:
            yield f"{selector['kind']} {min(excluded)} is never propagated"
        elif selector.get("name"):
            yield f"there is no {selector['kind']} {selector['name']}"
        elif is_whole_kind:
            yield f"there is no {selector['kind']}"
        else:
            yield f"no {selector['kind']} has the labels {from_label_selector(selector['labelSelector'])}"


def ignored_label_selectors(selectors: Sequence[Object]) -> Iterator[str]:
    """Yield a message for each selector whose name makes its labelSelector irrelevant."""
    for selector in selectors:
        if selector.get("name") and "labelSelector" in selector:
            yield f"{selector['kind']} {selector['name']} is selected by name, so its labelSelector is ignored"


def of_propagation(
    policy: Object, selected: Sequence[Object], policies: Sequence[Object], clusters: Sequence[Object]
) -> Iterator[str]:
    """Yield a message for each ineffective part of a PropagationPolicy. ``policies`` are all of its namespace."""
    winners = {meta.name(best_policy(policies, template) or policy) for template in selected}
    if winners and meta.name(policy) not in winners:
        yield f"everything that it selects follows PropagationPolicy {', '.join(sorted(winners))}"
    placement = policy["spec"].get("placement", {})
    members = [cluster for cluster in clusters if selects_cluster(placement.get("clusterAffinity"), cluster)]
    if not members:
        yield "clusterAffinity selects no member" if clusters else "no member has joined"
    weights = placement.get("replicaScheduling", {}).get("weightPreference", {}).get("staticWeightList", ())
    if not is_divided(placement):
        if weights:
            yield "weightPreference applies only to Divided replicas"
        if policy["spec"].get("failover", {}).get("enabled") is False:
            yield "failover applies only to Divided replicas"
        return
    for number, entry in enumerate(weights):
        if members and not any(selects_cluster(entry["targetCluster"], member) for member in members):
            yield f"staticWeightList[{number}] selects none of the members that clusterAffinity selects"


def of_override(
    policy: Object, propagated: Sequence[Object], policies: Sequence[Object], clusters: Sequence[Object]
) -> Iterator[str]:
    """Yield a message for each ineffective rule of an OverridePolicy.

    ``propagated`` are the templates that it selects and that have a binding. ``policies`` are all of its namespace.
    """
    if not propagated:
        yield "no PropagationPolicy propagates anything that it selects"
    if not policy["spec"]["overrideRules"]:
        yield "it has no rule"
    for number, rule in enumerate(policy["spec"]["overrideRules"]):
        place = f"overrideRules[{number}]"
        if not any(selects_cluster(rule.get("targetCluster"), cluster) for cluster in clusters):
            yield f"{place}: targetCluster selects no member"
        if not any(rule["overriders"].values()):
            yield f"{place} has no overrider"
        if propagated:
            yield from (f"{place}: {why}" for why in _idle_overriders(rule["overriders"], propagated, policies))


def _idle_overriders(overriders: Object, templates: Sequence[Object], policies: Sequence[Object]) -> Iterator[str]:
    """Yield a message for each overrider of a rule that changes none of the ``templates``."""
    if overriders.get("imageOverrider") and not any(map(pod_template, templates)):
        yield "imageOverrider changes only built-in workloads, and none is selected: use plaintext"
    rules = [rule["overriders"] for policy in policies for rule in policy["spec"]["overrideRules"]]
    for field in ("labels", "annotations"):
        present = {key for template in templates for key in template["metadata"].get(field) or ()}
        present |= {key for rule in rules for key in _keys(rule, field, "add")}
        for key in sorted(_keys(overriders, field, "replace") - present):
            yield f"nothing selected has {key} in its {field}, so it is not replaced: use add"


def _keys(overriders: Object, field: str, operator: str) -> set[str]:
    """Return the keys of the labels or annotations to which a rule applies this operator."""
    keys: set[str] = set()
    for overrider in overriders.get(f"{field}Overrider", ()):
        if overrider["operator"] == operator:
            keys.update(overrider["value"])
    return keys
