"""Builds a ResourceBinding's status from what each member did with its copy. Pure."""

import copy
from collections.abc import Mapping
from typing import NamedTuple

from minik8s.addons.federation.placement import Decision
from minik8s.addons.federation.status import condition, count, is_healthy
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object


class Observation(NamedTuple):
    """The state of a template in one member that it is placed on.

    ``copy`` is the member's object, if known. ``applied`` says that it is as the hub wants it; if not, ``error`` says
    why, or is empty while the write is pending.
    """

    reachable: bool = True
    copy: Object | None = None
    applied: bool = False
    error: str = ""


def binding_status(binding: Object, decision: Decision, observations: Mapping[str, Observation]) -> Object:
    """Return the status of a binding, given the observations in the members that it names."""
    status: Object = {"conditions": copy.deepcopy((binding.get("status") or {}).get("conditions", []))}
    scheduled = condition("Scheduled", decision.reason == "Success", decision.reason, decision.message)
    for new in (scheduled, _fully_applied(binding, observations)):
        meta.set_condition(status, {**new, "observedGeneration": binding["metadata"]["generation"]})

    targets = binding["spec"]["clusters"]
    status["aggregatedStatus"] = [_item(name, observations[name]) for name in sorted(observations)]
    status["summary"] = ",".join(_summary(target, observations[target["name"]]) for target in targets)
    if "replicas" in binding["spec"]:
        status["readyReplicas"] = sum(count(state.copy or {}, "readyReplicas") for state in observations.values())
    return status


def expected(binding: Object, observations: Mapping[str, Observation]) -> dict[str, Observation]:
    """Return the observations that count: all but those of lost members whose replicas have moved."""
    moved = {target["name"] for target in binding["spec"]["clusters"] if target.get("replicas") == 0}
    return {name: state for name, state in observations.items() if state.reachable or name not in moved}


def _fully_applied(binding: Object, observations: Mapping[str, Observation]) -> Object:
    """Return the FullyApplied condition, whose reason is the most serious obstacle in any member."""
    counted = sorted(expected(binding, observations).items())
    if failed := [f"{name}: {state.error}" for name, state in counted if state.error]:
        return condition("FullyApplied", False, "ApplyFailed", "; ".join(failed))
    if lost := [name for name, state in counted if not state.reachable]:
        return condition("FullyApplied", False, "ClusterNotReady", f"not ready: {', '.join(lost)}")
    if not counted:
        return condition("FullyApplied", False, "NotScheduled", "placed on no member")
    if pending := [name for name, state in counted if not state.applied]:
        return condition("FullyApplied", False, "Applying", f"waiting for {', '.join(pending)}")
    return condition("FullyApplied", True, "FullyApplied")


def _item(name: str, state: Observation) -> Object:
    """Return one member's entry in ``aggregatedStatus``."""
    item: Object = {"clusterName": name, "applied": state.applied, "health": "Unknown"}
    if state.error:
        item["appliedMessage"] = state.error
    if state.copy is not None:
        item["health"] = "Healthy" if is_healthy(state.copy) else "Unhealthy"
        if isinstance(state.copy.get("status"), dict):
            item["status"] = state.copy["status"]
    return item


def _summary(target: Object, state: Observation) -> str:
    """Describe one member for the CLUSTERS column: ``east``, ``east:3/4``, ``east:lost`` or ``east:failed``."""
    if not state.reachable or state.error:
        return f"{target['name']}:{'failed' if state.error else 'lost'}"
    if "replicas" not in target:
        return target["name"]
    wanted = state.copy["spec"].get("replicas") if state.copy and state.applied else target["replicas"]
    return f"{target['name']}:{count(state.copy or {}, 'readyReplicas')}/{wanted}"
