"""``why`` does not take for a cause what only happens to be near a fault, and reads what outlives its pod."""

from unittest import mock

import pytest

from minik8s.diagnosis.facts import machine
from tests.diagnosis.cases import on_one_machine
from tests.diagnosis.memory import ago, ask, crashed, ended, event, obj, pending, pod, service, workload


def rules(answer):
    return [finding.rule for finding in answer.findings]


@pytest.mark.parametrize(("since", "is_blamed"), [(4, False), (9, True)])
def test_a_sidecar_is_not_blamed_for_being_stopped_after_the_main_container(since, is_blamed):
    spec = {"restartPolicy": "Never", "initContainers": [{"name": "tunnel", "image": "t", "restartPolicy": "Always"}]}
    status = {"phase": "Failed", "initContainerStatuses": [{"name": "tunnel", "state": ended(137, since=since)}]}
    answer = ask(pod(spec=spec, status=status, state={"ready": False, "state": ended(2, since=5)}))
    messages = " ".join(finding.message for finding in answer.findings)
    assert "container main exited with 2" in messages
    assert ("container tunnel exited" in messages) == is_blamed


@pytest.mark.parametrize(("gap", "is_loop"), [(40, True), (660, False)])
def test_a_run_that_began_long_after_the_last_exit_is_no_crash_loop(gap, is_loop):
    last = ended(0, "Completed", lasted=100, since=3 + gap)
    state = {"restartCount": 3, "lastState": last, "state": {"running": {"startedAt": ago(3)}}}
    assert ask(pod(state=state)).healthy != is_loop


def test_seccomp_is_not_blamed_for_a_clean_exit():
    assert "seccomp" not in rules(ask(crashed("add_key: Function not implemented", end=ended(0))))


@pytest.mark.parametrize(("names", "is_blamed"), [(["parts-1"], True), (["parts-0", "parts-1"], False)])
def test_a_spare_optional_volume_is_no_misspelling_of_one_that_is_mounted_too(names, is_blamed):
    volumes = [{"name": name, "configMap": {"name": name, "optional": True}} for name in names]
    mounts = [{"name": name, "mountPath": f"/{name}"} for name in names]
    failing = crashed("ERROR no such API version", spec={"volumes": volumes}, volumeMounts=mounts)
    [finding] = ask([failing, obj("ConfigMap", "parts-0")]).findings
    assert finding.role == "symptom"
    assert bool(finding.possible_cause) == is_blamed


@pytest.mark.parametrize("is_missing", [True, False])
def test_a_host_path_that_the_machine_lacks_is_not_shared(is_missing):
    with mock.patch.object(machine, "lacks_path", return_value=is_missing):
        assert ("shares the hostPath" in ask(on_one_machine("one")).text()) != is_missing


@pytest.mark.parametrize(
    ("victim", "age", "is_named"), [("web-a", 900, True), ("db-a", 900, False), ("web-a", 2000, False)]
)
def test_a_pending_pod_names_who_preempted_its_predecessor(victim, age, is_named):
    owner = workload("ReplicaSet")
    waiting = pending("0/1 nodes are available: 1 Insufficient cpu.", name="web-b", owner=owner)
    preempted = event(pod(name=victim), "Preempted", "Preempted by pod Pod-urgent on node node-1", age)
    text = ask([waiting, pod(name="urgent"), {**preempted, "type": "Normal"}]).text()
    assert ("by pod/urgent -n shop, which has a higher priority" in text) == is_named


def refused_stateful_set(reason="failed quota: q", **spec):
    stuck = workload("StatefulSet", status={"availableReplicas": 0, "updatedReplicas": 0}, replicas=2, **spec)
    return [stuck, event(stuck, "FailedCreate", f'pods "web-1" is forbidden: {reason}')]


@pytest.mark.parametrize(
    "spec", [{"serviceName": "absent"}, {"serviceName": "web", "updateStrategy": {"rollingUpdate": {"partition": 2}}}]
)
def test_a_workloads_own_settings_do_not_lead_to_a_refusal_of_its_pods(spec):
    answer = ask("shop", refused_stateful_set(**spec), service(clusterIP="None"), pod())
    assert rules(answer) == ["refused"]


@pytest.mark.parametrize(
    ("reason", "first"),
    [("no PriorityClass with name absent was found", "PriorityClassNotFound"), ("failed quota: q", "FailedCreate")],
)
def test_an_absent_priority_class_leads_only_to_a_refusal_that_names_it(reason, first):
    answer = ask(refused_stateful_set(reason, serviceName="web", template={"priorityClassName": "absent"}))
    assert answer.findings[0].reason == first


def test_a_pod_that_fails_does_not_lead_to_the_refusal_of_another():
    owner, refusal = refused_stateful_set(serviceName="web")
    answer = ask(owner, refusal, crashed(name="web-0", end=ended(137, "OOMKilled"), owner=owner))
    [refused] = [finding for finding in answer.findings if finding.rule == "refused"]
    assert refused.role == "cause"


def test_a_container_that_is_never_restarted_is_in_no_crash_loop():
    failed = pod(spec={"restartPolicy": "Never"}, state={"ready": False, "state": ended(2)})
    assert ask(failed).findings[0].reason == "Failed"
