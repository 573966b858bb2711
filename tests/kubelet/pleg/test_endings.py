"""The kubelet records who ended a container, and publishes that with the pod's status."""

import pytest

from minik8s.api import endedby
from minik8s.api.endedby import EndedBy
from minik8s.apimachinery import meta

pytestmark = pytest.mark.linux

PROBE = {"exec": {"command": ["check"]}, "periodSeconds": 1, "failureThreshold": 1}


async def ended_by(node, name="p"):
    """Wait for the first status with a previous run, and return the record that came with it."""

    def last_run(pod):
        return (pod["status"].get("containerStatuses") or [{}])[0].get("lastState", {}).get("terminated")

    pod = await node.pod(name, "a previous run", last_run)
    return endedby.recorded(pod, "c", last_run(pod)["containerID"])


@pytest.mark.parametrize(
    ("container", "expected"),
    [
        ({"livenessProbe": PROBE}, EndedBy.LIVENESS_PROBE),
        ({"startupProbe": PROBE}, EndedBy.STARTUP_PROBE),
        ({"lifecycle": {"postStart": {"exec": {"command": ["check"]}}}}, EndedBy.POST_START_HOOK),
    ],
)
async def test_a_failed_probe_or_hook_is_recorded(node, container, expected):
    async def fail(container_id, command):
        return b"", b"no", 1

    node.runtime.exec_answer = fail
    await node.start()
    await node.create("p", container)
    assert await ended_by(node) is expected


async def test_a_failed_probe_is_recorded_when_it_ends_the_whole_pod(node):
    async def fail(container_id, command):
        return b"", b"no", 1

    node.runtime.exec_answer = fail
    await node.start()
    await node.create("p", {"livenessProbe": PROBE}, restartPolicy="Never")
    pod = await node.pod("p", "its end", lambda pod: pod["status"].get("phase") in ("Failed", "Succeeded"))
    [status] = pod["status"]["containerStatuses"]
    assert endedby.recorded(pod, "c", status["containerID"]) is EndedBy.LIVENESS_PROBE


async def test_the_programs_own_exit_is_published_only_if_a_probe_could_be_blamed(node):
    await node.start()
    await node.create("plain")
    await node.create("probed", {"livenessProbe": PROBE})
    for name in ("plain", "probed"):
        await node.running(name)
        node.runtime.exit(node.runtime.find("c", name).id, 143)
    assert await ended_by(node, "probed") is EndedBy.PROGRAM
    assert await ended_by(node, "plain") is None
    assert not meta.annotations(await node.get("plain"))


@pytest.mark.parametrize("kubelet_runs", [True, False], ids=["a dead sandbox", "a power loss"])
async def test_a_container_that_ends_with_its_sandbox_was_ended_by_its_node(node, kubelet_runs):
    await node.start()
    await node.create("p")
    await node.running("p")
    if not kubelet_runs:
        await node.kill()
    node.runtime.kill_sandbox(next(iter(node.runtime.sandboxes)))
    if not kubelet_runs:
        await node.start()
    assert await ended_by(node) is EndedBy.NODE


async def test_a_crash_while_the_kubelet_is_down_is_the_programs(node):
    await node.start()
    await node.create("p", {"livenessProbe": PROBE})
    await node.running("p")
    await node.kill()
    node.runtime.exit(node.runtime.find("c").id, 1)
    await node.start()
    assert await ended_by(node) is EndedBy.PROGRAM


async def test_a_changed_image_is_no_crash(node):
    node.images.present["busybox:2"] = node.images.present["busybox:1"]
    await node.start()
    await node.create("p")
    await node.running("p")
    change = [{"op": "replace", "path": "/spec/containers/0/image", "value": "busybox:2"}]
    await node.pods.patch("p", change, node.namespace, content_type="application/json-patch+json")
    assert await ended_by(node) is EndedBy.KUBELET
