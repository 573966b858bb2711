"""Tests of the progress that ``up -f`` prints, against a fake API server that replays a pod's states."""

import asyncio
import io
from functools import partial
from types import SimpleNamespace

import pytest

from minik8s.cli.local import workloads
from minik8s.cluster import deadline, progress
from minik8s.util import wait

META = {"name": "web", "namespace": "default", "uid": "1"}


def pod(**status):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": META,
        "spec": {"containers": [{"name": "c"}]},
        "status": status,
    }


def container(**state):
    return pod(containerStatuses=[{"name": "c", "state": state}])


def waiting(reason, message=""):
    return container(waiting={"reason": reason, "message": message})


@pytest.fixture
def play(monkeypatch):
    """Runs the wait in virtual time; ``state_at(seconds)`` gives the pod. Returns success, the output and the time taken."""
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now)

    async def sleep(seconds):
        clock.now += seconds

    for module in (workloads, deadline, progress):
        monkeypatch.setattr(module, "time", clock)
    monkeypatch.setattr(wait, "current_world", lambda: clock)
    monkeypatch.setattr(workloads, "AsyncAttempts", partial(wait.AsyncAttempts, sleep=sleep))

    def run(state_at, events=()):
        async def get(name, namespace):
            return state_at(clock.now)

        async def listed(namespace, **selectors):
            return {"items": [{"involvedObject": META, **event} for event in events]}

        async def nothing(namespace, **selectors):
            return {"items": []}

        def resource(api_version, plural, **_):
            return SimpleNamespace(get=get, list=listed if plural == "events" else nothing, path=lambda *_: "")

        async def log(*_, **__):
            return SimpleNamespace(content=b"last words")

        client = SimpleNamespace(resource=resource, request=log)
        out, web = io.StringIO(), workloads.Workload("v1", "Pod", "default", "web")
        ok = asyncio.run(workloads.wait(client, [web], progress.Progress(out), deadline.Deadline()))
        return ok, out.getvalue(), clock.now

    return run


def test_long_image_pull_is_shown_and_does_not_trigger_the_stall_timeout(play):
    def state_at(now):
        pulling = waiting("ContainerCreating", f'Pulling image "nginx": {int(now // 100)} of 6 MB')
        return pulling if now < 600 else container(running={})

    ok, said, _ = play(state_at)
    assert ok
    assert said.count("Pulling image") == 6
    assert said.endswith("pod web has started\n")


@pytest.mark.parametrize(
    ("state", "events", "reason", "limit"),
    [
        (waiting("InvalidImageName", "bad reference"), [], "InvalidImageName: bad reference", 1),
        (waiting("ErrImagePull", "no such\nhost"), [], "ErrImagePull: no such host", 20),
        (waiting("CreateContainerConfigError", "no secret"), [], "CreateContainerConfigError: no secret", 20),
        (
            container(terminated={"exitCode": 128, "reason": "StartError", "message": "no sh"}),
            [],
            "StartError: no sh",
            20,
        ),
        (container(terminated={"exitCode": 3}), [], "CrashLoopBackOff: container c exited with 3 (Error)", 50),
        (
            waiting("ContainerCreating"),
            [{"metadata": {}, "reason": "FailedMount", "message": "no map"}],
            "FailedMount: no map",
            35,
        ),
    ],
)
def test_a_pod_that_cannot_start_ends_the_wait_with_its_reason(play, state, events, reason, limit):
    ok, said, virtual_seconds = play(lambda now: state, events)
    assert not ok
    assert f"  {reason}\n" in said.partition("pod web is not running:\n")[2]
    assert "What to do: " in said
    assert virtual_seconds < limit


def test_transient_pull_failure_is_reported_once_and_the_wait_continues(play):
    ok, said, _ = play(lambda now: waiting("ErrImagePull", "503") if now < 10 else container(running={}))
    assert ok
    assert said.count("ErrImagePull: 503") == 1


def test_a_gated_pod_is_left_pending(play):
    gated = pod(conditions=[{"type": "PodScheduled", "status": "False", "reason": "SchedulingGated"}])
    ok, said, _ = play(lambda now: gated)
    assert ok
    assert "SchedulingGated" in said.partition("pod web is pending:\n")[2]


def test_old_replicas_do_not_make_a_new_revision_available():
    status = {"observedGeneration": 2, "replicas": 2, "updatedReplicas": 1, "availableReplicas": 1}
    deployment = {"metadata": {"generation": 2}, "spec": {"replicas": 1}, "status": status}
    assert not workloads.is_available(deployment)
    status["replicas"] = 1
    assert workloads.is_available(deployment)


def test_problems_of_listed_pods_which_have_no_kind():
    job = {"kind": "Job", "metadata": META, "spec": {}, "status": {"active": 1, "startTime": "2030-01-01T00:00:00Z"}}
    pods = [waiting("ContainerCreating"), waiting("ErrImagePull", "503")]
    listed = [{key: value for key, value in each.items() if key != "kind"} for each in pods]
    assert workloads.find_problems(job, listed, []) == [workloads.Problem("pod web", "ErrImagePull", "503")]
