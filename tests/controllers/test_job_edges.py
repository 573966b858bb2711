"""Job plans at their limits: back-off limits, failure rules, and pods that must not be counted."""

import pytest

from minik8s.apimachinery import meta
from minik8s.apiserver.registry.batch.job_status import validate_job_status
from minik8s.controllers.job import failure
from minik8s.controllers.job.backoff import FAILURES
from minik8s.controllers.job.plan import end_of, reconcile
from tests.controllers.jobs import job, own
from tests.controllers.objects import NOW, stamp


def indexed(status=None, **spec):
    return {**job(**{"completionMode": "Indexed", "completions": 3, "parallelism": 3, **spec}), "status": status or {}}


def names(pods):
    return sorted(map(meta.name, pods))


def reasons(plan):
    return [condition["reason"] for condition in plan.status.get("conditions", ())]


def terminating(pod):
    pod["metadata"]["deletionTimestamp"] = stamp(500)
    return pod


@pytest.mark.parametrize(("limit", "failed", "ends"), [(None, 6, False), (None, 7, True), (0, 0, False), (0, 1, True)])
def test_a_job_fails_after_more_failures_than_its_backoff_limit(limit, failed, ends):
    plan = reconcile({**job(backoffLimit=limit), "status": {"failed": failed}}, [], NOW)
    assert ("BackoffLimitExceeded" in reasons(plan)) is ends


@pytest.mark.parametrize(
    ("policy", "limit", "restarts", "ends"),
    [
        ("OnFailure", 3, (1, 1), False),
        ("OnFailure", 3, (1, 2), True),
        ("OnFailure", 0, (0, 0), False),
        ("OnFailure", 0, (1, 0), True),
        ("Never", 3, (1, 2), False),
    ],
)
def test_container_restarts_count_towards_the_backoff_limit(policy, limit, restarts, ends):
    owner = job(backoffLimit=limit)
    owner["spec"]["template"]["spec"]["restartPolicy"] = policy
    pod = own("p", "Running")
    for field, count in zip(("initContainerStatuses", "containerStatuses"), restarts, strict=True):
        pod["status"][field] = [{"name": field, "restartCount": count}]
    assert ("BackoffLimitExceeded" in reasons(reconcile(owner, [pod], NOW))) is ends


@pytest.mark.parametrize(("age", "found", "recheck"), [(59, [], 1), (60, ["DeadlineExceeded"] * 2, None)])
def test_the_active_deadline_is_exact(age, found, recheck):
    plan = reconcile({**job(activeDeadlineSeconds=60), "status": {"startTime": stamp(age)}}, [], NOW)
    assert (reasons(plan), plan.recheck_after) == (found, recheck)


@pytest.mark.parametrize(
    ("rule", "matches"),
    [
        ({"onExitCodes": {"operator": "In", "values": [42]}}, True),
        ({"onExitCodes": {"operator": "In", "values": [1]}}, False),
        ({"onExitCodes": {"operator": "NotIn", "values": [1]}}, True),
        ({"onExitCodes": {"operator": "NotIn", "values": [42]}}, False),
        ({"onExitCodes": {"operator": "In", "values": [42], "containerName": "c"}}, True),
        ({"onExitCodes": {"operator": "In", "values": [42], "containerName": "init"}}, False),
        ({"onPodConditions": [{"type": "Ready", "status": "False"}]}, True),
        ({"onPodConditions": [{"type": "Ready"}]}, False),
        ({"onPodConditions": [{"type": "DisruptionTarget"}]}, False),
    ],
)
def test_a_failure_rule_matches_conditions_and_nonzero_exit_codes(rule, matches):
    pod = own("p", "Failed", code=42)
    pod["status"]["initContainerStatuses"] = [{"name": "init", "state": {"terminated": {"exitCode": 0}}}]
    owner = job(podFailurePolicy={"rules": [{"action": "FailJob", **rule}]})
    assert failure.match_pod_failure_policy(owner, pod)[0] == ("FailJob" if matches else "Count")
    pod["status"]["phase"] = "Running"
    assert reasons(reconcile(owner, [pod], NOW)) == []


@pytest.mark.parametrize(
    ("status", "reason"),
    [
        ({"failedIndexes": "0"}, None),
        ({"failedIndexes": "0,1"}, "MaxFailedIndexesExceeded"),
        ({"failedIndexes": "0", "completedIndexes": "1"}, None),
        ({"failedIndexes": "0", "completedIndexes": "1,2"}, "FailedIndexes"),
        ({"completedIndexes": "0-2"}, "CompletionsReached"),
    ],
)
def test_failed_indexes_end_a_job_beyond_their_limit_or_once_all_indexes_are_done(status, reason):
    plan = reconcile(indexed(status, backoffLimitPerIndex=0, maxFailedIndexes=1), [], NOW)
    assert next(iter(reasons(plan)), None) == reason


def test_an_index_keeps_its_first_outcome():
    owner = indexed({"failedIndexes": "0", "completedIndexes": "1"}, backoffLimitPerIndex=0)
    plan = reconcile(owner, [own("late", "Succeeded", index=0), own("twin", "Failed", index=1)], NOW)
    assert (plan.status["failedIndexes"], plan.status["completedIndexes"], plan.create) == ("0", "1", [2])


def test_a_failed_pod_keeps_its_finalizer_until_its_replacement_carries_the_failure_count():
    owner = indexed(backoffLimitPerIndex=1, completions=1)
    failed = own("first", "Failed", index=0, ago=9)
    plan = reconcile(owner, [failed], NOW)
    assert (plan.create, plan.release, plan.recheck_after) == ([], [], 1)
    plan = reconcile(owner, [failed], NOW + 1)
    assert (plan.create, plan.release, plan.annotations) == ([0], [], {0: {FAILURES: "1"}})
    assert reconcile(owner, [failed, own("second", "Running", index=0)], NOW + 1).release == [failed]


def test_an_indexed_job_lists_as_uncounted_only_failures_of_valid_indexes():
    pods = [own("done", "Succeeded", index=0), own("failed", "Failed", index=1), own("beyond", "Failed", index=3)]
    plan = reconcile(indexed(), pods, NOW)
    assert plan.status["uncountedTerminatedPods"] == {"failed": [meta.uid(pods[1])]}
    assert (plan.status["succeeded"], plan.release) == (1, pods)


def test_pods_with_a_duplicate_or_invalid_index_are_deleted_before_any_is_created():
    pods = [own("ready", "Running", index=0), own("twin", "Pending", index=0), own("beyond", "Running", index=4)]
    plan = reconcile(indexed(completions=4, parallelism=4), pods, NOW)
    assert (names(plan.drop), plan.create) == (["beyond", "twin"], [])


def test_lowering_parallelism_deletes_the_least_advanced_pods():
    pods = [own("pending", "Pending"), own("ready", "Running")]
    plan = reconcile(job(completions=5), pods, NOW)
    assert names(plan.drop) == ["pending"]
    assert [plan.status[field] for field in ("active", "ready", "terminating")] == [1, 1, 1]


@pytest.mark.parametrize("mode", ["Indexed", "NonIndexed"])
@pytest.mark.parametrize(("policy", "created"), [("Failed", 1), ("TerminatingOrFailed", 2)])
def test_the_replacement_policy_decides_whether_a_terminating_pod_is_replaced(mode, policy, created):
    owner = indexed(completionMode=mode, completions=2, podReplacementPolicy=policy)
    plan = reconcile(owner, [terminating(own("p", "Running", index=0))], NOW)
    assert plan.create == ([0, 1] if mode == "Indexed" else [None, None])[-created:]


def test_a_work_queue_starts_pods_only_until_its_first_success():
    owner = job(completions=None, parallelism=3)
    running = own("running", "Running")
    assert reconcile(owner, [], NOW).create == [None] * 3
    plan = reconcile(owner, [running, own("done", "Succeeded")], NOW)
    assert (plan.create, plan.drop, reasons(plan)) == ([], [], [])
    assert reasons(reconcile(owner, [own("done", "Succeeded")], NOW)) == ["CompletionsReached"]


@pytest.mark.parametrize(
    ("rule", "met"),
    [
        ({"succeededCount": 2}, True),
        ({"succeededCount": 3}, False),
        ({"succeededIndexes": "0"}, True),
        ({"succeededIndexes": "1,2"}, False),
        ({"succeededIndexes": "1,2", "succeededCount": 1}, True),
    ],
)
def test_a_success_policy_stops_the_remaining_pods_without_counting_them(rule, met):
    running = own("p", "Running", index=2)
    plan = reconcile(indexed({"completedIndexes": "0,1"}, successPolicy={"rules": [rule]}), [running], NOW)
    assert (reasons(plan), plan.drop) == ((["SuccessPolicy"], [running]) if met else ([], []))
    assert (plan.release, plan.status["uncountedTerminatedPods"]) == ([], {})


@pytest.mark.parametrize("suspend", [False, True])
def test_a_terminating_job_only_releases_its_pods(suspend):
    running = own("p", "Running")
    plan = reconcile(terminating(job(parallelism=2, completions=2, suspend=suspend)), [running], NOW)
    assert (plan.create, plan.drop, plan.release) == ([], [], [running])


@pytest.mark.parametrize(
    ("pods", "finished"),
    [
        ([], True),
        ([own("p", "Running", tracked=False)], False),
        ([terminating(own("p", "Running", tracked=False))], False),
        ([terminating(own("p", "Failed", tracked=False))], True),
    ],
)
def test_a_job_is_complete_only_when_no_pod_runs_any_more(pods, finished):
    plan = reconcile({**job(completions=1), "status": {"succeeded": 1}}, pods, NOW)
    assert ("completionTime" in plan.status) is finished


@pytest.mark.parametrize(
    ("suspend", "status"),
    [
        (True, {"succeeded": 1}),
        (True, {"failed": 7, "startTime": stamp(500)}),
        (False, {"succeeded": 1, "startTime": "2999-01-01T00:00:00Z"}),
    ],
)
def test_the_api_server_accepts_the_end_of_a_job_that_is_suspended_or_began_in_the_future(suspend, status):
    before = {**job(completions=1, suspend=suspend), "status": status}
    after = {**before, "status": reconcile(before, [], NOW).status}
    assert end_of(after) is not None
    assert validate_job_status(after, before) == []


def test_resuming_a_job_restarts_its_clock():
    status = {"startTime": stamp(500), "conditions": [{"type": "Suspended", "status": "True"}]}
    plan = reconcile({**job(), "status": status}, [], NOW)
    assert (reasons(plan), plan.status["startTime"], plan.create) == (["JobResumed"], stamp(), [None])


def test_a_work_queue_completes_and_a_running_job_has_no_conditions():
    done = reconcile({**job(completions=None), "status": {"succeeded": 2}}, [], NOW)
    assert done.events == [("Normal", "Completed", "Job completed")]
    assert "conditions" not in reconcile(job(), [], NOW).status


@pytest.mark.parametrize(("action", "found", "counted"), [("Ignore", [], 0), ("FailJob", ["PodFailurePolicy"], 1)])
def test_a_failure_rule_applies_to_any_of_the_jobs_pods(action, found, counted):
    rule = {"action": action, "onExitCodes": {"operator": "In", "values": [1]}}
    pods = [own("done", "Succeeded"), own("failed", "Failed")]
    plan = reconcile(job(completions=2, podFailurePolicy={"rules": [rule]}), pods, NOW)
    assert (reasons(plan), len(plan.status["uncountedTerminatedPods"].get("failed", ()))) == (found, counted)


def test_a_decided_failure_stands_after_its_cause_is_gone():
    target = {"type": "FailureTarget", "status": "True", "reason": "PodFailurePolicy", "message": "exit code 1"}
    plan = reconcile({**job(), "status": {"conditions": [target]}}, [], NOW)
    assert (plan.status["conditions"][-1]["type"], plan.create) == ("Failed", [])


def test_restarts_of_a_terminating_pod_count_towards_the_backoff_limit():
    owner = job(backoffLimit=2)
    owner["spec"]["template"]["spec"]["restartPolicy"] = "OnFailure"
    pod = terminating(own("p", "Running"))
    pod["status"]["containerStatuses"] = [{"name": "app", "restartCount": 2}]
    assert "BackoffLimitExceeded" in reasons(reconcile(owner, [pod], NOW))


def test_a_failure_target_without_a_reason_fails_the_job():
    plan = reconcile({**job(), "status": {"conditions": [{"type": "FailureTarget", "status": "True"}]}}, [], NOW)
    assert meta.condition_is_true({"status": plan.status}, "Failed")
    assert plan.events == [("Warning", "", "")]
