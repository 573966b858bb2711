import pytest

from minik8s.apimachinery.meta import Object
from minik8s.controllers.util.nodehealth import (
    NOT_READY,
    UNREACHABLE,
    desired_taints,
    disruption,
    eviction_time,
    unknown_conditions,
    zone_of,
)
from tests.controllers.objects import NOW, node, pod, stamp

LATER = stamp(-1)


def keys(taints: list[Object] | None) -> set[tuple[str, str]]:
    return {(t["key"], t["effect"]) for t in taints or ()}


def test_all_kubelet_conditions_of_an_unresponsive_node_become_unknown() -> None:
    conditions = unknown_conditions(node(), LATER)
    assert conditions is not None
    assert {c["type"]: c["status"] for c in conditions} == dict.fromkeys(
        ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure"), "Unknown"
    )
    ready = next(c for c in conditions if c["type"] == "Ready")
    assert (ready["reason"], ready["lastTransitionTime"]) == ("NodeStatusUnknown", LATER)
    again = node()
    again["status"]["conditions"] = conditions
    assert unknown_conditions(again, LATER) is None


def test_node_that_never_reported_gets_a_distinct_reason() -> None:
    conditions = unknown_conditions(node(ready=None), LATER)
    assert conditions is not None
    assert conditions[0]["reason"] == "NodeStatusNeverUpdated"


@pytest.mark.parametrize(("state", "key"), [("False", NOT_READY), ("Unknown", UNREACHABLE)])
def test_not_ready_node_gets_no_schedule_and_no_execute_taints(state: str, key: str) -> None:
    assert keys(desired_taints(node(ready=state), evict=True, now=LATER)) == {(key, "NoSchedule"), (key, "NoExecute")}
    assert keys(desired_taints(node(ready=state), evict=False, now=LATER)) == {(key, "NoSchedule")}


def test_node_that_never_reported_gets_no_taint() -> None:
    assert desired_taints(node(ready=None), evict=True, now=LATER) is None


def test_deprecated_zone_labels_take_precedence() -> None:
    labels = {
        "topology.kubernetes.io/region": "north",
        "topology.kubernetes.io/zone": "new",
        "failure-domain.beta.kubernetes.io/zone": "old",
    }
    assert zone_of({"metadata": {"labels": labels}}) == "north/old"


def test_condition_taints_are_removed_on_recovery_and_user_taints_are_kept() -> None:
    mine = {"key": "team", "value": "a", "effect": "NoExecute"}
    old = [{"key": NOT_READY, "effect": effect} for effect in ("NoSchedule", "NoExecute")]
    assert desired_taints(node(taints=[*old, mine]), evict=True, now=LATER) == [mine]
    assert desired_taints(node(taints=[mine]), evict=True, now=LATER) is None


def test_unreachable_taint_replaces_not_ready_taint() -> None:
    old = [{"key": NOT_READY, "effect": effect} for effect in ("NoSchedule", "NoExecute")]
    found = desired_taints(node(ready="Unknown", taints=old), evict=True, now=LATER)
    assert keys(found) == {(UNREACHABLE, "NoSchedule"), (UNREACHABLE, "NoExecute")}


def test_cordon_and_pressure_conditions_add_taints() -> None:
    found = node(unschedulable=True)
    found["status"]["conditions"].append({"type": "DiskPressure", "status": "True"})
    assert keys(desired_taints(found, evict=True, now=LATER)) == {
        ("node.kubernetes.io/unschedulable", "NoSchedule"),
        ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    }


@pytest.mark.parametrize(
    ("states", "expected"),
    [
        (["True", "Unknown"], "normal"),
        (["Unknown"], "full"),
        (["True"], "normal"),
        (["Unknown"] * 3 + ["True"] * 2, "partial"),
        (["Unknown"] * 2 + ["True"], "normal"),
    ],
)
def test_zone_disruption_depends_on_the_share_of_not_ready_nodes(states: list[str], expected: str) -> None:
    assert disruption(states, 0.55) == expected


def evicted_at(tolerations: list[Object], *taints: Object) -> float | None:
    return eviction_time(pod(spec={"tolerations": tolerations}), list(taints), NOW)


def test_pod_is_evicted_when_its_first_matching_toleration_ends() -> None:
    taint = {"key": UNREACHABLE, "effect": "NoExecute", "timeAdded": stamp(100)}
    short = {"key": UNREACHABLE, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300}
    longer = {**short, "tolerationSeconds": 900}
    assert evicted_at([short, longer], taint) == NOW + 300
    assert evicted_at([longer, short], taint) == NOW + 900
    assert evicted_at([], taint) == 0.0
    assert evicted_at([{"operator": "Exists"}], taint) is None
    assert evicted_at([short]) is None


def test_every_taint_must_be_tolerated() -> None:
    taint = {"key": UNREACHABLE, "effect": "NoExecute", "timeAdded": stamp()}
    other = {"key": "gpu", "value": "broken", "effect": "NoExecute", "timeAdded": stamp()}
    tolerations = [{"key": UNREACHABLE, "operator": "Exists"}]
    assert evicted_at(tolerations, taint, other) == 0.0
    assert evicted_at([*tolerations, {"key": "gpu", "value": "broken"}], taint, other) is None


def test_a_taint_without_a_time_counts_from_when_it_was_first_seen() -> None:
    toleration = {"key": "gpu", "operator": "Exists", "tolerationSeconds": 10}
    assert evicted_at([toleration], {"key": "gpu", "effect": "NoExecute"}) == NOW + 10
