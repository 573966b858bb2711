"""Rarer cases of the CronJob, garbage collector, taint and volume binding decisions."""

import pytest

from minik8s.apimachinery import meta
from minik8s.apimachinery.cron import Schedule
from minik8s.controllers.cronjob import plan as cronjobs
from minik8s.controllers.persistentvolumes.plan import Bind, Unbind, claim_status, mismatch, volume_step
from minik8s.controllers.util import nodehealth
from tests.controllers.cronjobs import NOW, cronjob, job
from tests.controllers.objects import node, pod, stamp
from tests.controllers.owners import graph, judged, thing, waiting
from tests.controllers.persistentvolumes.making import COMPLETE, claim, link, next_for, volume

EVERY_MINUTE = Schedule("* * * * *")


def reasons(plan):
    return [reason for _, reason, _ in plan.events]


@pytest.mark.parametrize(("policy", "stays"), [("Allow", True), ("Forbid", True), ("Replace", False)])
def test_a_running_job_stays_active_unless_it_is_replaced(policy, stays):
    running = job("before")
    active = [{"uid": meta.uid(running)}]
    owner = {**cronjob(concurrencyPolicy=policy), "status": {"active": active}}
    assert cronjobs.reconcile(owner, [running], EVERY_MINUTE, NOW).status.get("active") == (active if stays else None)


def test_an_unlisted_job_is_reported_unless_it_is_the_one_that_is_due():
    due = cronjobs.reconcile(cronjob(), [], EVERY_MINUTE, NOW).create
    assert reasons(cronjobs.reconcile(cronjob(), [job(meta.name(due))], EVERY_MINUTE, NOW)) == []
    assert reasons(cronjobs.reconcile(cronjob(), [job("stray")], EVERY_MINUTE, NOW)) == ["UnexpectedJob"]


@pytest.mark.parametrize(("missed", "events"), [(100, []), (101, ["TooManyMissedTimes"])])
def test_more_than_a_hundred_missed_runs_are_reported_and_the_last_is_started(missed, events):
    owner = cronjob()
    now = meta.parse_time(owner["metadata"]["creationTimestamp"]) + 60 * missed + 1
    plan = cronjobs.reconcile(owner, [], EVERY_MINUTE, now)
    assert (reasons(plan), plan.status["lastScheduleTime"]) == (events, meta.format_time(now - 1))


def test_a_run_within_the_starting_deadline_is_started():
    assert cronjobs.reconcile(cronjob(startingDeadlineSeconds=31), [], EVERY_MINUTE, NOW).create is not None


@pytest.mark.parametrize(
    ("others", "policy", "unblock"),
    [
        ([thing("leaf", "middle")], "Background", False),
        ([waiting("top")], "Background", False),
        ([waiting("top"), thing("leaf", "middle")], "Foreground", False),
        ([waiting("top"), thing("leaf", "middle"), waiting("other", "middle")], "Foreground", True),
    ],
)
def test_foreground_deletion_is_passed_on_only_from_a_waiting_owner_to_dependents(others, policy, unblock):
    found = judged(graph(thing("middle", "top"), *others), "middle", absent={"top"})
    assert (found.action, found.policy, found.unblock) == ("delete", policy, unblock)


def test_the_earliest_expiring_toleration_decides_the_eviction_time():
    tolerations = [{"key": key, "operator": "Exists", "tolerationSeconds": 10 * int(key)} for key in "213"]
    taints = [{"key": key, "effect": "NoExecute"} for key in "213"]
    assert nodehealth.eviction_time(pod(spec={"tolerations": tolerations}), taints, 100.0) == 110.0


def test_taints_that_still_apply_keep_their_time():
    taints = nodehealth.desired_taints(node(ready="False"), evict=True, now=stamp(60))
    assert len(taints) == 2
    assert nodehealth.desired_taints(node(ready="False", taints=taints), evict=True, now=stamp()) is None


def test_a_bound_claim_keeps_the_volume_that_refers_to_it():
    bound = claim(volumeName="pv", phase="Bound", annotations=COMPLETE)
    own = volume(claimRef=link(bound))
    assert next_for(bound, own) == Bind(own)


def test_a_volume_attributes_class_must_match_and_is_reported_at_binding():
    gold = volume(volumeAttributesClassName="gold")
    assert mismatch(gold, claim()) == "volumeAttributesClassName does not match"
    assert claim_status(claim(), "Bound", gold)["currentVolumeAttributesClassName"] == "gold"
    assert "currentVolumeAttributesClassName" not in claim_status(claim(phase="Bound"), "Bound", gold)


def test_a_volume_that_was_not_provisioned_is_not_deleted_when_its_claim_binds_elsewhere():
    elsewhere = claim(volumeName="other")
    assert volume_step(volume(claimRef=link(elsewhere), persistentVolumeReclaimPolicy="Delete"), elsewhere) == Unbind()


def test_job_history_is_ordered_by_start_time_not_by_name():
    jobs = [job("a", "Failed", "2027-01-01T10:05:00Z"), job("b", "Failed", "2027-01-01T10:01:00Z")]
    assert cronjobs.reconcile(cronjob(), jobs, EVERY_MINUTE, NOW).delete == jobs[1:]
