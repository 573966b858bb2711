"""``why`` follows the kubelet's record of who ended a container."""

import pytest

from minik8s.api import endedby
from minik8s.api.endedby import EndedBy
from tests.diagnosis.memory import ago, ask, crashed, ended, event, node, pod

RUN = "native://1"
#: A run of 25 seconds is as long as this probe allows if it never succeeds.
PROBE = {"tcpSocket": {"port": 80}}


def end(code):
    return {"terminated": {**ended(code, lasted=25)["terminated"], "containerID": RUN}}


def with_record(made, ended_by, run=RUN):
    made["metadata"]["annotations"] = endedby.annotation("main", run, ended_by)
    return made


def restarted(last_state, **container):
    return pod(
        state={"restartCount": 2, "lastState": last_state, "state": {"running": {"startedAt": ago(3)}}}, **container
    )


def text(answer):
    return " ".join(line for finding in answer.findings for line in (finding.message, *finding.details))


@pytest.mark.parametrize("code", [0, 1, 137, 143])
def test_a_restart_with_the_node_is_only_noted(code):
    answer = ask(with_record(restarted(end(code), livenessProbe=PROBE), EndedBy.NODE))
    assert not answer.findings
    assert list(answer.notes) == ["container main restarted with its node or its sandbox; restarts: 2"]


def test_the_record_of_an_earlier_run_excuses_no_crash():
    answer = ask(with_record(restarted(end(1)), EndedBy.NODE, run="native://0"))
    assert [finding.reason for finding in answer.findings] == ["CrashLoopBackOff"]


def test_a_lost_container_gets_a_note_with_text():
    lost = {"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown", "startedAt": None, "finishedAt": None}}
    answer = ask(restarted(lost))
    assert not answer.findings
    assert list(answer.notes) == ["container main was started again after its node had lost it; restarts: 2"]


def test_a_container_that_waits_for_its_node_has_neither_crashed_nor_completed():
    stopped = pod(state={"ready": False, "restartCount": 1, "state": end(0)}, spec={"restartPolicy": "Always"})
    assert [finding.reason for finding in ask(with_record(stopped, EndedBy.NODE), node()).findings] == [
        "ContainerCreating"
    ]


@pytest.mark.parametrize(
    ("ended_by", "shown", "hidden"),
    [
        (EndedBy.LIVENESS_PROBE, "the kubelet killed it because its liveness probe failed", "probably"),
        (EndedBy.PROGRAM, "it was ended by SIGTERM", "probe"),
        (EndedBy.POST_START_HOOK, "the kubelet killed it because its postStart hook failed", "probe"),
        (EndedBy.NODE, "it ended with its node or its sandbox", "probe"),
    ],
)
def test_a_crash_loop_is_blamed_on_who_ended_the_run_without_any_event(ended_by, shown, hidden):
    said = text(ask(with_record(crashed(end=end(143), livenessProbe=PROBE), ended_by)))
    assert shown in said
    assert hidden not in said


def test_sandboxes_that_do_not_last_are_the_cause():
    warning = "Back-off re-creating pod sandbox: 3 in a row did not last"
    unstarted = pod(state={"ready": False, "state": {"waiting": {"reason": "ContainerCreating"}}})
    for made in (unstarted, with_record(crashed(end=end(137)), EndedBy.NODE)):
        assert warning in text(ask(made, event(made, "SandboxBackOff", warning)))
