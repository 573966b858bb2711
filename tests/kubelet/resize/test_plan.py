"""Tests of the pure resize policy."""

from minik8s.kubelet.resize import plan
from tests.kubelet.making import container, pod


def asks(cpu: str, **fields: object) -> dict[str, object]:
    return container("c", resources={"requests": {"cpu": cpu}}, **fields)


def test_equal_quantities_in_different_notation_are_not_a_change() -> None:
    before, after = ({"requests": {"cpu": cpu, "memory": "1Gi"}} for cpu in ("1", "1000m"))
    assert plan.changed(before, after) == set()
    assert plan.changed(before, {**after, "limits": {"memory": "2Gi"}}) == {"memory"}
    same = pod(asks("1"))
    assert plan.with_resources(same, {"c": {"requests": {"cpu": "1000m"}}}) is same


def test_sidecars_and_init_containers_are_resizable() -> None:
    init = [container("s", restartPolicy="Always"), container("i")]
    resources = {"requests": {"cpu": "2"}}
    found = plan.with_resources(pod(asks("1"), init=init), {"c": resources, "s": resources, "i": resources})
    assert [c.get("resources") for c in found["spec"]["initContainers"]] == [resources, resources]
    assert found["spec"]["containers"][0]["resources"] == resources


def test_oversized_resize_is_infeasible_or_deferred() -> None:
    allocatable, wanted = {"cpu": "4", "memory": "1Gi", "pods": "10"}, pod(asks("3"))
    assert plan.check_feasibility(wanted, allocatable, []) is None
    assert plan.check_feasibility(wanted, allocatable, [pod(asks("2"))]) == (
        "Deferred",
        "Node didn't have enough resource: cpu, requested: 3000, used: 2000, capacity: 4000",
    )
    assert plan.check_feasibility(pod(asks("5")), allocatable, []) == (
        "Infeasible",
        "Node didn't have enough capacity: cpu, requested: 5000, capacity: 4000",
    )


def test_resize_policy_decides_whether_a_container_restarts() -> None:
    one = asks("1", resizePolicy=[{"resourceName": "memory", "restartPolicy": "RestartContainer"}])
    assert plan.needs_restart(one, {"cpu", "memory"})
    assert not plan.needs_restart(one, {"cpu"})


def test_pod_with_pod_level_resources_reports_its_totals() -> None:
    limited = container("a", resources={"requests": {"memory": "1Gi"}, "limits": {"memory": "1Gi"}})
    unlimited = container("b", resources={"requests": {"memory": "512Mi"}})
    shared = pod(limited, unlimited)
    shared["spec"] |= {"resources": {"requests": {"cpu": "1"}, "limits": {"cpu": "2"}}, "overhead": {"cpu": "100m"}}
    status = {}
    plan.update_status(status, shared, {}, None, "")
    requests = {"cpu": "1100m", "memory": "1536Mi"}
    assert status["allocatedResources"] == requests
    assert status["resources"] == {"requests": requests, "limits": {"cpu": "2100m", "memory": "1Gi"}}


def test_ordinary_pod_reports_its_allocated_and_applied_totals() -> None:
    status = {}
    plan.update_status(status, pod(container("c")), {}, None, "")
    assert (status["resources"], status.get("allocatedResources")) == ({}, None)
    growing = pod(asks("2"), container("b", resources={"requests": {"cpu": "500m"}}))
    plan.update_status(status, growing, {"c": {"requests": {"cpu": "1"}}}, None, "")
    assert status["allocatedResources"] == {"cpu": "2500m"}
    assert status["resources"] == {"requests": {"cpu": "1500m"}}
