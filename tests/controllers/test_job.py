"""Job plans, and whole simulated Jobs with crashes between any two writes."""

import copy
import random

import pytest

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.batch.job_status import validate_job_status
from minik8s.controllers.job import failure, indexes
from minik8s.controllers.job.plan import end_of, reconcile
from minik8s.controllers.job.pod import FINALIZER, INDEX, make
from minik8s.controllers.ttlafterfinished import expires
from tests.controllers.jobs import job, own
from tests.controllers.objects import NOW, pod, stamp


def test_a_new_job_starts_as_many_pods_as_may_run_at_once() -> None:
    plan = reconcile(job(parallelism=3, completions=10), [], NOW)
    assert plan.create == [None] * 3
    assert plan.status["active"] == 3
    assert plan.status["startTime"] == stamp()


def test_job_starts_no_more_pods_than_remaining_completions() -> None:
    seen = job(parallelism=5, completions=10)
    seen["status"] = {"succeeded": 8}
    assert len(reconcile(seen, [own("a", "Running")], NOW).create) == 1


def test_a_lower_parallelism_stops_the_pod_that_has_been_ready_for_the_shortest_time() -> None:
    cheap = {"controller.kubernetes.io/pod-deletion-cost": "-1"}
    running = [pod("a", ready_for=62, annotations=cheap), pod("b", ready_for=60), pod("c", ready_for=61)]
    plan = reconcile(job(parallelism=2, completions=9), running, NOW)
    assert [meta.name(p) for p in plan.drop] == ["b"]


def test_failures_in_a_row_delay_the_next_try() -> None:
    plan = reconcile(job(), [own("a", "Failed", tracked=False, ago=4), own("b", "Failed", tracked=False, ago=15)], NOW)
    assert plan.create == []
    assert plan.recheck_after == 16


def test_too_many_failures_end_the_job_when_all_pods_have_ended() -> None:
    seen = job(backoffLimit=0, parallelism=2, completions=2)
    first = reconcile(seen, [own("a", "Failed"), own("b", "Running")], NOW)
    assert meta.get_condition({"status": first.status}, "FailureTarget") is not None
    assert [meta.name(p) for p in first.delete] == ["b"]
    assert end_of({"status": first.status}) is None
    seen["status"] = {**first.status, "uncountedTerminatedPods": {}, "failed": 2}
    last = reconcile(seen, [], NOW)
    failed = meta.get_condition({"status": last.status}, "Failed")
    assert failed is not None
    assert failed["reason"] == "BackoffLimitExceeded"
    assert last.events == [("Warning", "BackoffLimitExceeded", "Job has reached the specified backoff limit")]


def test_a_job_that_takes_too_long_fails() -> None:
    seen = job(activeDeadlineSeconds=30)
    seen["status"] = {"startTime": stamp(20)}
    assert reconcile(seen, [own("a", "Running")], NOW).recheck_after == 10
    seen["status"] = {"startTime": stamp(31)}
    plan = reconcile(seen, [own("a", "Running")], NOW)
    condition = meta.get_condition({"status": plan.status}, "FailureTarget")
    assert condition is not None
    assert condition["reason"] == "DeadlineExceeded"


def test_a_suspended_job_stops_its_pods_without_counting_them() -> None:
    plan = reconcile(job(suspend=True), [own("a", "Running")], NOW)
    assert [meta.name(p) for p in plan.drop] == ["a"]
    assert plan.delete == []
    assert plan.create == []
    assert meta.condition_is_true({"status": plan.status}, "Suspended")


def test_a_work_queue_ends_with_its_first_success_once_the_others_have_ended() -> None:
    seen = job(parallelism=2)
    del seen["spec"]["completions"]
    running = [own("a", "Succeeded"), own("b", "Running")]
    assert reconcile(seen, running, NOW).create == []
    plan = reconcile(seen, [own("a", "Succeeded"), own("b", "Succeeded")], NOW)
    assert meta.condition_is_true({"status": plan.status}, "SuccessCriteriaMet")


def test_finished_job_removes_remaining_pod_finalizers() -> None:
    seen = job()
    seen["status"] = {"conditions": [{"type": "Complete", "status": "True"}]}
    plan = reconcile(seen, [own("a", "Running")], NOW)
    assert [meta.name(p) for p in plan.release] == ["a"]
    assert plan.create == []


def test_indexed_pod_gets_its_index_in_metadata_hostname_and_environment() -> None:
    made = make(job(completionMode="Indexed"), 4)
    assert made["metadata"]["generateName"] == "once-4-"
    assert meta.annotations(made)[INDEX] == meta.labels(made)[INDEX] == "4"
    assert made["spec"]["hostname"] == "once-4"
    assert made["spec"]["containers"][0]["env"][0]["name"] == "JOB_COMPLETION_INDEX"
    assert made["metadata"]["finalizers"] == [FINALIZER]


@pytest.mark.parametrize(("given", "text"), [({1, 3, 4, 5, 7, 8}, "1,3-5,7,8"), (set(), ""), ({0}, "0")])
def test_sets_of_indexes_are_written_as_upstream_writes_them(given: set[int], text: str) -> None:
    assert indexes.render(given) == text
    assert indexes.parse(text) == given


def test_the_failure_policy_ends_a_job_or_ignores_a_failure() -> None:
    rules = [
        {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
        {"action": "FailJob", "onExitCodes": {"operator": "In", "values": [42]}},
    ]
    seen = job(podFailurePolicy={"rules": rules}, backoffLimit=6)
    fatal = own("a", "Failed", code=42)
    action, why = failure.match_pod_failure_policy(seen, fatal)
    assert action == failure.FAIL_JOB
    assert why == "Container c for pod shop/a failed with exit code 42 matching FailJob rule at index 1"
    evicted = own("b", "Failed")
    evicted["status"]["conditions"].append({"type": "DisruptionTarget", "status": "True"})
    assert failure.match_pod_failure_policy(seen, evicted)[0] == failure.IGNORE
    plan = reconcile(seen, [fatal], NOW)
    condition = meta.get_condition({"status": plan.status}, "FailureTarget")
    assert condition is not None
    assert condition["reason"] == "PodFailurePolicy"


def test_ttl_counts_from_job_completion() -> None:
    seen = job(ttlSecondsAfterFinished=100)
    assert expires(seen) is None
    seen["status"] = {"conditions": [{"type": "Failed", "status": "True", "lastTransitionTime": stamp(30)}]}
    assert expires(seen) == NOW + 70


class _Crash(Exception):
    pass


def _play(seen: Object, fails: float, rng: random.Random) -> tuple[Object, int]:
    """Runs a Job to its end; the controller may crash between any two of its writes. Returns the Job and all pods' count."""
    pods: dict[str, Object] = {}
    made = 0

    def write(crash: bool) -> None:
        if crash and rng.random() < 0.3:
            raise _Crash

    for _ in range(3000):
        if end_of(seen) is not None:
            return seen, made
        for found in pods.values():
            if found["status"]["phase"] == "Running" and rng.random() < 0.5:
                failed = rng.random() < fails
                found["status"]["phase"] = "Failed" if failed else "Succeeded"
        gone = [n for n, p in pods.items() if p["status"]["phase"] != "Running" and not meta.finalizers(p)]
        for name in gone:
            if rng.random() < 0.3:
                del pods[name]
        plan = reconcile(copy.deepcopy(seen), [copy.deepcopy(p) for p in pods.values()], NOW)
        try:
            write(True)
            assert validate_job_status({**seen, "status": plan.status}, seen) == []
            seen["status"] = plan.status
            for one in (*plan.release, *plan.drop):
                write(True)
                pods[meta.name(one)]["metadata"].pop("finalizers", None)
            for one in (*plan.delete, *plan.drop):
                write(True)
                pods.pop(meta.name(one), None)
            for index in plan.create:
                write(True)
                made += 1
                name = f"p{made}"
                pods[name] = own(name, "Running", index=index)
        except _Crash:
            continue
    raise AssertionError("the Job never ended")


@pytest.mark.parametrize("mode", ["NonIndexed", "Indexed"])
def test_every_pod_is_counted_once_whenever_the_controller_crashes(mode: str) -> None:
    for seed in range(100):
        rng = random.Random(seed)
        seen = job(parallelism=3, completions=6, completionMode=mode, backoffLimit=1000)
        ended, made = _play(seen, 0.0, rng)
        status = ended["status"]
        assert end_of(ended)["type"] == "Complete", f"seed {seed}"  # type: ignore[index]
        assert status["succeeded"] == 6, f"seed {seed}: {status}"
        assert made == 6, f"seed {seed}: {made} pods for six successes, none of which failed"


def test_of_two_ready_pods_the_one_without_a_time_is_stopped() -> None:
    timeless = pod("timeless")
    del timeless["status"]["conditions"][0]["lastTransitionTime"]
    plan = reconcile(job(), [pod("recent", ready_for=1), timeless], NOW)
    assert plan.drop == [timeless]


def test_a_pod_in_an_unknown_phase_is_stopped_after_pending_ones_and_before_running_ones() -> None:
    found = [pod(phase, phase=phase, ready=False) for phase in ("Running", "Unknown", "Pending")]
    plan = reconcile(job(), found, NOW)
    assert [meta.name(each) for each in plan.drop] == ["Pending", "Unknown"]


def test_of_otherwise_equal_pods_the_one_whose_sidecar_restarted_is_stopped() -> None:
    spec = {"initContainers": [{"name": "proxy", "restartPolicy": "Always"}]}
    restarted = pod("restarted", spec=spec)
    restarted["status"]["initContainerStatuses"] = [{"name": "proxy", "restartCount": 1}]
    assert reconcile(job(), [pod("steady", spec=spec), restarted], NOW).drop == [restarted]
