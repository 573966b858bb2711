"""What undisturbed runs show, and what of it fails a check."""

import pytest

from minik8s.operatorcheck.audit import Observation, lasting_findings, never_healthy, request_findings
from minik8s.operatorcheck.checkpoint import Ref
from minik8s.operatorcheck.injector import Trace
from minik8s.operatorcheck.points import Occurrence
from tests.operatorcheck.states import obj, state

WIDGET = Ref("x.io", "Widget", "ns", "a")
LOGIN = obj("Secret", "login")


def after_deletion(left, written=()):
    seen = Observation(Trace(created={Ref.from_object(left): 1}, written=set(map(Ref.from_object, written))))
    seen.add(state(), 0, [], [])
    seen.add(state(LOGIN, left), 0, [WIDGET, Ref.from_object(LOGIN)], [WIDGET])
    return [finding.is_warning for finding in lasting_findings(seen, 1, "step 1", 70)]


def test_a_leftover_is_a_bug_unless_it_holds_data_or_may_belong_to_a_remaining_sample():
    assert after_deletion(obj("Service", "a")) == [False]
    assert after_deletion(obj("PersistentVolumeClaim", "a")) == [True]
    assert after_deletion(obj("Service", "a"), written=[LOGIN]) == [True]
    assert after_deletion(obj("Service", "a", {"ownerReferences": [{"uid": LOGIN["metadata"]["uid"]}]})) == []


@pytest.mark.parametrize(
    ("verb", "counts", "categories"),
    [
        ("update", (50, 50), ["hot-loop"]),
        ("update", (2, 2), ["idle-requests"]),
        ("get", (25, 25), ["idle-requests"]),
        ("get", (500, 500), ["hot-loop"]),
        ("update", (50, 0), []),
    ],
)
def test_requests_while_idle_are_a_hot_loop_by_their_rate_in_every_run(verb, counts, categories):
    request = Occurrence(verb, WIDGET, is_write=verb == "update")
    runs = [Observation(Trace()) for _ in counts]
    for run, count in zip(runs, counts, strict=True):
        run.add_idle(0, [request] * count, 2.5)
    assert [finding.category for finding in request_findings(runs, ["its start"])] == categories


def condition(name, status):
    return {"conditions": [{"type": name, "status": status, "reason": "NoSecret"}]}


@pytest.mark.parametrize(
    ("statuses", "complaint"),
    [
        ([condition("Ready", "False")] * 2, "Ready=False (NoSecret)"),
        ([condition("Degraded", "True")] * 2, "Degraded=True (NoSecret)"),
        ([{"phase": "Failed"}] * 2, "status.phase is Failed"),
        ([condition("Ready", "False"), condition("Ready", "True")], None),
        ([{**condition("Ready", "False"), "phase": "Succeeded"}], None),
        ([condition("Progressing", "False"), {"conditions": "none"}, None], None),
    ],
)
def test_a_sample_is_never_healthy_if_its_status_complains_after_every_step(statuses, complaint):
    seen = Observation(Trace())
    for status in statuses:
        seen.add(state(obj("Widget", "a", apiVersion="x.io/v1", status=status)), 0, [WIDGET], [])
    assert never_healthy(seen).get(WIDGET) == complaint


def test_an_operator_that_only_adds_its_finalizer_does_not_work():
    def complaints(*written):
        seen = Observation(Trace(written={WIDGET, *written}))
        seen.add(state(obj("Widget", "a", {"finalizers": ["x.io/f"]}, apiVersion="x.io/v1")), 0, [WIDGET], [])
        return list(never_healthy(seen))

    assert complaints() == [WIDGET]
    assert complaints(Ref.from_object(LOGIN)) == []


@pytest.mark.parametrize("lacked_network", [False, True])
def test_a_stuck_deletion_is_only_a_warning_if_the_operator_could_not_reach_a_host(lacked_network):
    seen = Observation(Trace(), lacked_network=lacked_network)
    dying = obj("Widget", "a", {"finalizers": ["x.io/f"], "deletionTimestamp": "now"}, apiVersion="x.io/v1")
    seen.add(state(dying), 0, [WIDGET], [WIDGET])
    assert [finding.is_warning for finding in lasting_findings(seen, 0, "step 3", 70)] == [lacked_network]


@pytest.mark.parametrize(
    ("progress", "complaint"),
    [
        ('"success":false,"failure":false,"message":"no \\"a\\""}', 'the handler create_fn fails (no \\"a\\")'),
        ('"success":true,"failure":false}', None),
    ],
)
def test_a_kopf_handler_that_keeps_failing_does_not_work(progress, complaint):
    annotations = {"kopf.zalando.org/create_fn": '{"started":"2024-01-01T00:00:00","retries":1,' + progress}
    seen = Observation(Trace())
    seen.add(state(obj("Widget", "a", {"annotations": annotations}, apiVersion="x.io/v1")), 0, [WIDGET], [])
    assert never_healthy(seen).get(WIDGET) == complaint


def test_a_leftover_that_is_made_once_for_all_samples_is_only_a_warning():
    assert after_deletion(obj("Secret", "root-ca")) == [True]
    assert after_deletion(obj("Secret", "ca", {"labels": {"owner": "a"}})) == [False]
    assert after_deletion(obj("Secret", "ca", {"annotations": {"owner": "ns/a"}})) == [False]
    assert after_deletion(obj("Secret", "ca-0123abcd")) == [False]
    assert after_deletion(obj("Secret", "ca-x7k2p", {"generateName": "ca-"})) == [False]
