"""A pod's sandbox is not replaced without a pause, and not created for a pod that is deleted."""

import asyncio
from types import SimpleNamespace

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import unwanted
from minik8s.kubelet.kuberuntime import sandboxbackoff
from minik8s.util.backoff import Backoff

pytestmark = pytest.mark.linux


class ThreeQuickAttempts(Backoff):
    def delay(self, retries):
        return 0.0 if retries < 2 else 100.0


@pytest.mark.parametrize(
    ("error", "reason", "message"),
    [
        (None, "SandboxBackOff", "3 in a row did not last; the container runtime reports that the last one, sandbox"),
        (RuntimeServiceError("no network"), "FailedCreatePodSandBox", "Failed to create pod sandbox: no network"),
        (KeyError("pid"), "FailedCreatePodSandBox", "Failed to create pod sandbox: KeyError('pid')"),
    ],
    ids=["it dies", "its setup fails", "an unexpected error"],
)
async def test_sandboxes_that_do_not_last_back_off_with_a_warning(node, monkeypatch, error, reason, message):
    monkeypatch.setattr(sandboxbackoff, "_BACKOFF", ThreeQuickAttempts(0))
    run_pod_sandbox = node.runtime.run_pod_sandbox

    async def short_lived(config):
        sandbox = await run_pod_sandbox(config)
        if config.metadata.name != "p":
            return sandbox
        if error:  # the runtime's events wake the worker, before its own retry is due
            await kubelet.cache.refresh(sandbox)
            await node.runtime.remove_pod_sandbox(sandbox)
            raise error
        node.runtime.kill_sandbox(sandbox)
        return sandbox

    def attempts():
        return sum(config.metadata.name == "p" for (config,) in node.runtime.asked("run_pod_sandbox"))

    monkeypatch.setattr(node.runtime, "run_pod_sandbox", short_lived)
    kubelet = await node.start()
    pod = await node.create("p", {"image": "absent", "imagePullPolicy": "Never"})
    (event,) = await node.until("the warning", lambda: node.events(reason))
    assert event["type"] == "Warning"
    assert message in event["message"]
    await node.until("three attempts", lambda: attempts() >= 3)
    kubelet.workers.wake(pod["metadata"]["uid"])
    await node.create("later")
    await node.running("later")
    assert attempts() == 3
    await node.delete("p")
    await node.gone("p")


def test_the_pause_doubles_and_a_lasting_sandbox_resets_it(monkeypatch):
    now = 1000.0
    monkeypatch.setattr(sandboxbackoff, "current_world", lambda: SimpleNamespace(monotonic=lambda: now))
    backoff = sandboxbackoff.SandboxBackoff()
    pauses = []
    for _ in range(9):
        pauses.append(backoff.remaining("uid"))
        now += pauses[-1]
        backoff.record("uid", created=True)
    assert pauses == pytest.approx([0, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 12.8, 20])
    assert [backoff.deaths_to_report("uid") for _ in range(2)] == [9, 0]
    now += 120
    backoff.record("uid", created=True)
    assert backoff.remaining("uid") == pytest.approx(0.2)


@pytest.mark.parametrize("method", ["run_pod_sandbox", "create_container", "start_container"])
async def test_a_runtime_can_drop_queued_work_for_a_deleted_pod(node, monkeypatch, method):
    queued = asyncio.Event()
    its_turn = asyncio.Event()
    original = getattr(node.runtime, method)

    async def behind_a_queue(*arguments):
        queued.set()
        await its_turn.wait()
        unwanted.current_check()()
        return await original(*arguments)

    monkeypatch.setattr(node.runtime, method, behind_a_queue)
    kubelet = await node.start()
    uid = (await node.create("p"))["metadata"]["uid"]
    await node.until("the call waits", queued.is_set)
    await node.delete("p")
    await node.until("the kubelet knows", lambda: kubelet.workers.get(uid).pod["metadata"].get("deletionTimestamp"))
    its_turn.set()
    await node.gone("p")
    await node.until("nothing is left", lambda: not (node.runtime.sandboxes or node.runtime.containers))
    assert not node.runtime.asked(method)
    assert not await node.events("FailedCreatePodSandBox")
