"""Tests of the diagnosis rules for states that a small, young cluster does not produce."""

import pytest

from minik8s.api import nodeverdicts
from minik8s.apimachinery import meta
from minik8s.diagnosis import Diagnosis, Finding, Ref
from minik8s.diagnosis.facts.cluster import Node, Other
from minik8s.diagnosis.facts.graph import class_of
from minik8s.diagnosis.facts.network import Backends
from minik8s.diagnosis.facts.pods import Pod
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.given import judge, pod_findings, workload_findings
from minik8s.scheduler.diagnosis import FitError
from minik8s.scheduler.framework.interface import Rejection

NOW = 1_800_000_000.0
FULL = Rejection("NodeResourcesFit", "Insufficient cpu", resolvable=True)
TAINTED = Rejection("TaintToleration", "node(s) had untolerated taint(s)", resolvable=False)


def obj(kind="Pod", name="web", spec=(), **status):
    return {
        "apiVersion": "v1",
        "kind": kind,
        "metadata": {"name": name, "uid": "1"},
        "spec": dict(spec),
        "status": status,
    }


def text(*findings):
    return Diagnosis(findings[0].path[0], "is broken", findings).text()


def unschedulable(failure, names, *, annotations=None, node_objects=(), condition=""):
    """Return the text for a pod about which the scheduler has reported this failure."""
    event = {"metadata": {"annotations": annotations or failure.annotations(names)}, "message": str(failure)}
    scheduled = {"type": "PodScheduled", "status": "False", "message": condition or str(failure)}
    pod = obj(spec={"containers": []}, phase="Pending", conditions=[scheduled])
    return text(*judge(Pod(Facts.given(0, pod, [event], Node=list(node_objects)), pod), "unschedulable"))


def test_thousands_of_nodes_are_summarized_and_the_odd_ones_named():
    rejections = {f"node-{number}": FULL for number in range(5000)} | {"gpu-1": TAINTED, "gpu-2": TAINTED}
    failure = FitError(len(rejections), rejections)
    gpu = obj("Node", "gpu-1", {"taints": [{"key": "gpu", "effect": "NoSchedule"}]})
    said = unschedulable(failure, rejections, node_objects=[gpu])
    assert "5000 nodes: Insufficient cpu\n      node-0, node-1, node-2 and 4997 more\n" in said
    assert "1 node: node(s) had untolerated taint(s) (gpu:NoSchedule)\n      gpu-1\n" in said
    assert len(failure.annotations(rejections)[nodeverdicts.ANNOTATION]) < 500


def test_each_of_two_hundred_nodes_is_named():
    rejections = {f"hollow-node-{number}": FULL for number in range(200)}
    failure = FitError(200, rejections)
    [verdict] = nodeverdicts.decode(failure.annotations(rejections)[nodeverdicts.ANNOTATION])
    assert set(verdict.names) == set(rejections)
    assert "hollow-node-29 and 170 more" in " ".join(unschedulable(failure, rejections).split())


def test_nodes_left_out_before_filtering_get_a_verdict():
    failure = FitError(2, {"a": FULL}, left_out=("node(s) didn't satisfy plugin(s) [NodeAffinity]", 1))
    assert "a  Insufficient cpu\n    b  node(s) didn't satisfy plugin(s)" in unschedulable(failure, "ab")


@pytest.mark.parametrize(
    "options",
    [
        {"condition": "0/1 nodes are available: 1 Insufficient memory."},
        {"annotations": {nodeverdicts.ANNOTATION: '[{"reasons": 1}]'}},
    ],
)
def test_outdated_or_malformed_verdicts_are_not_shown(options):
    said = unschedulable(FitError(1, {"node-1": FULL}), ["node-1"], **options)
    assert "node-1" not in said
    assert "only these counts are known" in said


@pytest.mark.parametrize(("running_for", "reasons"), [(2, ["CrashLoopBackOff"]), (60, [])])
def test_a_ready_container_is_crashing_until_it_outlives_its_previous_run(running_for, reasons):
    started = NOW - running_for
    ended = {"exitCode": 1, "startedAt": meta.format_time(started - 25), "finishedAt": meta.format_time(started - 20)}
    status = {"name": "c", "ready": True, "restartCount": 3, "lastState": {"terminated": ended}}
    status["state"] = {"running": {"startedAt": meta.format_time(started)}}
    pod = obj(phase="Running", containerStatuses=[status], conditions=[{"type": "Ready", "status": "True"}])
    assert [finding.reason for finding in pod_findings(pod, [], NOW)] == reasons


def test_why_explains_a_command_that_exits_under_restart_policy_always():
    state = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": {"exitCode": 0}}}
    pod = obj(phase="Running", containerStatuses=[{"name": "c", **state}])
    assert "use a Job for work that ends" in text(*pod_findings(pod, [], NOW))


@pytest.mark.parametrize(
    ("labels", "hint"),
    [
        ({"app": "web"}, "has no label tier"),
        ({"app": "Web", "tier": "front"}, "has app=Web instead of app=web"),
        ({"name": "web", "tier": "front"}, "has name=web instead of app=web"),
        ({"app": "database", "tier": "storage"}, "--show-labels"),
    ],
)
def test_why_names_pods_that_nearly_match_a_selector(labels, hint):
    service = obj("Service", spec={"selector": {"app": "web", "tier": "front"}})
    facts = Facts.given(0, service, Pod=[{"metadata": {"name": "p", "labels": labels}, "spec": {}}])
    backends = Backends.at(facts, service)
    backends.pods = []
    backends.slices = []
    assert hint in text(*judge(backends, "selects_no_pod"))


def test_a_partitioned_statefulset_update_is_no_fault():
    spec = {"replicas": 3, "updateStrategy": {"rollingUpdate": {"partition": 2}}}
    staged = obj("StatefulSet", spec=spec, replicas=3, availableReplicas=3, updatedReplicas=1)
    assert workload_findings(staged, [], 3) == []
    vertex = class_of("apps/v1", "StatefulSet")(Facts.given(0, staged), staged)
    assert "keeps 2 pods at an older revision" in text(*judge(vertex, "update_held_back"))


def test_why_reports_a_silent_node_and_its_pressure_conditions():
    reported = [{"type": "Ready", "status": "Unknown"}, {"type": "DiskPressure", "status": "True"}]
    found = judge(Node(Facts.given(), obj("Node", conditions=reported)), "node_not_ready", "node_pressure")
    assert [finding.reason for finding in found] == ["NodeStatusUnknown", "DiskPressure"]


@pytest.mark.parametrize(
    ("status", "reasons"),
    [
        (
            {"conditions": [{"type": "Degraded", "status": "True"}, {"type": "Reconciling", "status": "False"}]},
            ["Degraded"],
        ),
        ({"conditions": [{"type": "NetworkUnavailable", "status": "False"}]}, []),
        (
            {"parents": [{"conditions": [{"type": "ResolvedRefs", "status": "False", "reason": "NoBackend"}]}]},
            ["NoBackend"],
        ),
        ({"observedGeneration": 1}, ["NotObserved"]),
        ({"phase": "Failed"}, ["Failed"]),
        ({"conditions": ["Ready", {"type": 7}], "phase": {}, "observedGeneration": "one"}, []),
        ("fine", []),
    ],
)
def test_why_handles_conditions_of_any_kind_and_shape(status, reasons):
    custom = {
        "apiVersion": "example.com/v1",
        "kind": "Shop",
        "metadata": {"name": "s", "generation": 2},
        "status": status,
    }
    found = judge(Other(Facts.given(NOW, custom, []), custom), "bad_condition", "status_lags", "last_event_warns")
    assert [finding.reason for finding in found] == reasons


def test_untrusted_text_cannot_control_the_terminal_or_the_shell():
    finding = Finding((Ref("Shop", "a;b", "shop", "example.com/v1"),), "Bad", "\x1b]0;title\x07\nWhat to do: \u202e")
    assert "Bad: \\x1b]0;title\\x07\\nWhat to do: \\u202e" in text(finding)
    assert finding.path[0].arguments == "'shop.example.com/a;b' -n shop"
