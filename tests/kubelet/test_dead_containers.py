"""Dead containers are bounded, and the user may remove them."""

import pytest

from minik8s.apimachinery.patch import JSON_PATCH
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.criapi import ContainerState, SandboxState
from minik8s.util.world import MACHINE
from tests.kubelet.conftest import state

pytestmark = pytest.mark.linux


@pytest.fixture(autouse=True)
def _retry_failed_starts_soon(monkeypatch):
    monkeypatch.setattr(ContainerFailure.__init__, "__defaults__", (0.1,))


async def test_containers_that_fail_to_start_do_not_pile_up(node, monkeypatch):
    monkeypatch.setattr("minik8s.kubelet.kuberuntime.starter.ContainerStarter._check_backoff", lambda *_: None)
    node.runtime.fail["start_container"] = "no such program"
    await node.start()
    await node.create("typo")
    await node.until("five attempts", lambda: len(node.runtime.asked("create_container")) >= 5)
    assert len(node.runtime.containers) <= 3


@pytest.mark.parametrize("policy", ["Never", "OnFailure"])
async def test_a_completed_container_does_not_run_again_after_a_prune(node, policy):
    await node.start()
    await node.create("two", restartPolicy=policy, containers=[{"name": name, "image": "busybox:1"} for name in "ab"])
    await node.running("two")
    node.runtime.exit(node.runtime.find("a").id)
    await node.pod("two", "a has completed", lambda pod: "terminated" in state(pod, "a"))
    await node.create("later")  # once this runs, the kubelet's watch has passed that status
    await node.running("later")
    await node.runtime.remove_container(node.runtime.find("a").id)
    node.runtime.exit(node.runtime.find("b").id)
    await node.pod("two", "it has succeeded", lambda pod: pod["status"]["phase"] == "Succeeded")
    assert node.runtime.find("a") is None


async def test_the_back_off_holds_after_a_test_has_advanced_the_clock(node, monkeypatch):
    monkeypatch.setattr(MACHINE, "clock_offset", (86_400.0,))
    node.runtime.fail["start_container"] = "no such program"
    await node.start()
    await node.create("typo")
    await node.pod("typo", "it backs off", lambda pod: "CrashLoopBackOff" in str(pod["status"]))


async def test_container_is_not_started_if_its_pod_was_deleted_during_its_creation(node, monkeypatch):
    create = node.runtime.create_container
    kubelet = await node.start()

    async def create_slowly(*arguments):
        await node.delete("late")
        await node.until(
            "the deletion", lambda: any("deletionTimestamp" in pod["metadata"] for pod in kubelet.workers.pods())
        )
        return await create(*arguments)

    monkeypatch.setattr(node.runtime, "create_container", create_slowly)
    await node.create("late")
    await node.gone("late")
    assert node.runtime.asked("create_container")
    assert not node.runtime.asked("start_container")
    assert not await node.runtime.list_containers()


async def test_dead_sandboxes_do_not_pile_up(node, monkeypatch):
    monkeypatch.setattr("minik8s.kubelet.kuberuntime.starter.ContainerStarter._check_backoff", lambda *_: None)
    monkeypatch.setattr("minik8s.kubelet.kuberuntime.sandboxbackoff.SandboxBackoff.remaining", lambda *_: 0.0)
    await node.start()
    await node.create("p")

    def running_in_ready_sandbox():
        latest = node.runtime.find("c")
        is_running = latest is not None and latest.state is ContainerState.RUNNING
        return is_running and node.runtime.sandboxes[latest.pod_sandbox_id].state is SandboxState.READY and latest

    for _ in range(9):
        node.runtime.kill_sandbox((await node.until("a new sandbox", running_in_ready_sandbox)).pod_sandbox_id)
    assert len(node.runtime.sandboxes) <= 5


def is_run(pod, restarts):
    return "running" in state(pod) and pod["status"]["containerStatuses"][0]["restartCount"] == restarts


async def test_a_resize_ends_the_back_off(node, monkeypatch):
    monkeypatch.setattr("minik8s.kubelet.kuberuntime.backoff.KeyedBackoff.__init__.__defaults__", (3600.0, 3600.0))
    await node.start()
    await node.create("p", {"resources": {"limits": {"memory": "16Mi"}}})
    for restarts in range(2):
        await node.pod("p", "it runs", lambda pod, count=restarts: is_run(pod, count))
        node.runtime.exit(node.runtime.find("c").id, 137, "OOMKilled")
    await node.pod("p", "it backs off", lambda pod: "CrashLoopBackOff" in str(pod["status"]))
    larger = [{"op": "replace", "path": "/spec/containers/0/resources/limits/memory", "value": "64Mi"}]
    await node.pods.patch("p", larger, node.namespace, content_type=JSON_PATCH, subresource="resize")
    await node.pod("p", "it runs again", lambda pod: is_run(pod, 2))
