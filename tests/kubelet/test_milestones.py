"""What a trace learns from a pod's status, and from a retry."""

from types import SimpleNamespace

import pytest

from minik8s.componentbase.tracing.spans import Span
from minik8s.kubeclient import ApiError
from minik8s.kubelet.pods.milestones import Milestones

POD = {"metadata": {"name": "web"}, "spec": {"initContainers": [{"name": "proxy", "restartPolicy": "Always"}]}}
READY = {"conditions": [{"type": "Ready", "status": "True"}]}


def exited(name, run, code):
    return {"terminated": {"containerID": f"{name}-{run}", "exitCode": code}}


def cause(spans):
    return Span(SimpleNamespace(closed=False, record=spans.append), "syncPod", "", "", trace_id="1")


def recorded(pod, *statuses, terminating=False):
    spans = []
    milestones = Milestones(pod)
    milestones.follow(cause(spans))
    for status in statuses:
        milestones.record(pod, status, terminating=terminating)
    return [(span["attributes"]["milestone"], bool(span["error"])) for span in spans]


def test_each_exit_after_ready_is_recorded_once():
    first = {"containerStatuses": [{"name": "c", "state": exited("c", 1, 3)}]}
    second = {"containerStatuses": [{"name": "c", "lastState": exited("c", 1, 3), "state": exited("c", 2, 0)}]}
    assert recorded(POD, READY, READY, first, second) == [
        ("Ready", False),
        ("container c exited with 3", True),
        ("container c exited with 0", False),
    ]


def test_earlier_milestones_and_exits_that_the_kubelet_causes_are_left_out():
    killed = [{"name": "proxy", "state": exited("proxy", 1, 137)}]
    assert recorded({**POD, "status": READY}, READY) == []
    assert recorded(POD, {"initContainerStatuses": killed}, terminating=True) == []
    deleted = {**POD, "metadata": {"name": "web", "deletionTimestamp": "2026-01-01T00:00:00Z"}}
    assert recorded(deleted, {"containerStatuses": killed}) == []


@pytest.mark.parametrize("reason", ["Conflict", "AlreadyExists"])
def test_conflict_of_queued_work_is_a_retry_and_no_error(reason):
    spans = []
    with pytest.raises(ApiError), cause(spans).consumer("Reconcile", "", "", [], lambda: None):
        raise ApiError(409, {"reason": reason, "message": "stale"})
    assert spans[0]["error"] == ""
    assert "stale" in spans[0]["attributes"]["retried"]
