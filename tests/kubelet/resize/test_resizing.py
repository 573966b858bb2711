"""Tests of in-place resize through a whole kubelet."""

import json
from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.resize.plan import update_status
from tests.kubelet.conftest import Node, condition


def container(cpu: str, memory: str = "64Mi", **fields: Any) -> Object:
    return {"resources": {"requests": {"cpu": cpu, "memory": memory}, "limits": {"memory": memory}}, **fields}


async def resize(node: Node, name: str, cpu: str, memory: str = "64Mi") -> None:
    patch = {"spec": {"containers": [{"name": "c", "resources": container(cpu, memory)["resources"]}]}}
    media = "application/strategic-merge-patch+json"
    await node.pods.patch(name, patch, node.namespace, subresource="resize", content_type=media)


def told(pod: Object) -> tuple[str, str]:
    """Return the container's actual and allocated CPU requests."""
    (status,) = pod["status"]["containerStatuses"]
    return status["resources"]["requests"]["cpu"], status["allocatedResources"]["cpu"]


def reason(pod: Object, kind: str) -> str | None:
    found = next((c for c in pod["status"]["conditions"] if c["type"] == kind), None)
    return None if found is None else found.get("reason", "")


def test_resources_are_reported_for_each_container_that_has_been_created() -> None:
    spec = {"initContainers": [container("50m", name="init")], "containers": [container("100m", name="c")]}
    status = {"initContainerStatuses": [{"name": "init", "containerID": "x://1"}], "containerStatuses": [{"name": "c"}]}
    update_status(status, {"spec": spec}, {}, None, "")
    assert status["initContainerStatuses"][0]["allocatedResources"] == {"cpu": "50m", "memory": "64Mi"}
    assert status["containerStatuses"] == [{"name": "c"}]


async def test_running_container_is_resized_in_place(node: Node) -> None:
    await node.start()
    await node.create("web", container("100m"))
    pod = await node.running("web")
    assert told(pod) == ("100m", "100m")
    before = pod["status"]["containerStatuses"][0]["containerID"]
    await resize(node, "web", "300m", "128Mi")
    pod = await node.pod("web", "resized", lambda p: told(p) == ("300m", "300m"))
    assert pod["status"]["containerStatuses"][0]["containerID"] == before, "nothing was restarted"
    assert reason(pod, "PodResizeInProgress") is reason(pod, "PodResizePending") is None
    (config,) = node.runtime.configs.values()
    assert (config.resources.cpu_shares, config.resources.memory_limit_in_bytes) == (307, 128 << 20)


async def test_running_init_container_is_resized_in_place(node):
    def has_cpu(amount):
        def check(pod):
            statuses = pod["status"].get("initContainerStatuses", ())
            return any("running" in s["state"] and s["resources"]["requests"]["cpu"] == amount for s in statuses)

        return check

    await node.start()
    await node.create("web", initContainers=[container("100m", name="init", image="busybox:1")])
    await node.pod("web", "initializing", has_cpu("100m"))
    patch = {"spec": {"initContainers": [container("300m", name="init")]}}
    media = "application/strategic-merge-patch+json"
    await node.pods.patch("web", patch, node.namespace, subresource="resize", content_type=media)
    await node.pod("web", "resized", has_cpu("300m"))
    (config,) = node.runtime.configs.values()
    assert config.resources.cpu_shares == 307
    status = (await node.api.resource("v1", "nodes").get(node.name))["status"]
    assert "InPlacePodVerticalScalingInitContainers" in status["declaredFeatures"]


async def test_memory_limit_is_lowered_in_place_but_not_below_the_usage(node):
    await node.start()
    await node.create("web", container("100m"))
    await node.running("web")
    await resize(node, "web", "200m", "32Mi")
    await node.pod("web", "resized", lambda p: told(p) == ("200m", "200m"))
    await resize(node, "web", "200m", "1Ki")
    pod = await node.pod("web", "refused", lambda p: reason(p, "PodResizeInProgress") == "Error")
    assert "memory limit (1024) below current usage (4096)" in str(pod["status"]["conditions"])
    (config,) = node.runtime.configs.values()
    assert config.resources.memory_limit_in_bytes == 32 << 20


async def test_restart_container_policy_restarts_on_resize(node: Node) -> None:
    await node.start()
    policy = {"resizePolicy": [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]}
    await node.create("web", container("100m", **policy))
    await node.running("web")
    await resize(node, "web", "100m", "128Mi")

    def restarted(pod: Object) -> bool:
        (status,) = pod["status"]["containerStatuses"]
        has = status["resources"]["limits"]["memory"] == "128Mi"
        return bool(has and status["restartCount"] == 1 and condition(pod, "Ready") == "True")

    await node.pod("web", "restarted with more memory", restarted)


async def test_deferred_resize_waits_for_room_and_infeasible_resize_is_reported(node: Node) -> None:
    kubelet = await node.start()
    whole = int(kubelet.settings.allocatable["cpu"]) * 1000
    await node.create("web", container("100m"))
    await node.create("other", container(f"{whole - 200}m"))
    for name in ("web", "other"):
        await node.running(name)
    await resize(node, "web", f"{whole + 1000}m")
    pod = await node.pod("web", "refused", lambda p: reason(p, "PodResizePending") == "Infeasible")
    assert told(pod) == ("100m", "100m")
    message = f"Node didn't have enough capacity: cpu, requested: {whole + 1000}, capacity: {whole}"
    assert message in {c.get("message") for c in pod["status"]["conditions"]}
    await resize(node, "web", "500m")
    await node.pod("web", "deferred", lambda p: reason(p, "PodResizePending") == "Deferred")
    await node.delete("other")
    pod = await node.pod("web", "granted when there is room", lambda p: told(p) == ("500m", "500m"))
    assert reason(pod, "PodResizePending") is None


@pytest.mark.parametrize("how", ["shrinks", "completes"])
async def test_a_deferred_resize_is_granted_as_soon_as_another_pod_makes_room(node: Node, how: str) -> None:
    await node.start("--node-capacity=cpu=1")
    await node.create("web", container("100m"))
    await node.create("other", container("800m"), restartPolicy="Never")
    for name in ("web", "other"):
        await node.running(name)
    await resize(node, "web", "500m")
    await node.pod("web", "deferred", lambda p: reason(p, "PodResizePending") == "Deferred")
    if how == "shrinks":
        await resize(node, "other", "100m")
    else:
        node.runtime.exit(node.runtime.find("c", "other").id)
    await node.pod("web", "granted", lambda p: told(p) == ("500m", "500m"))


async def test_each_stage_of_a_resize_has_its_event(node: Node) -> None:
    await node.start("--node-capacity=cpu=1")
    await node.create("web", container("100m"))
    await node.create("other", container("800m"))
    await node.running("web")
    await resize(node, "web", "500m")
    await node.until("ResizeDeferred", lambda: node.events("ResizeDeferred"))
    await resize(node, "web", "200m")
    (completed,) = await node.until("ResizeCompleted", lambda: node.events("ResizeCompleted"))
    stage, _, summary = completed["message"].partition(": ")
    assert stage == "Pod resize completed"
    assert json.loads(summary) == {"containers": [{"name": "c", **container("200m")}], "generation": 3}
    assert len(await node.events("ResizeStarted")) == 1


async def test_the_deferred_resize_of_the_higher_priority_gets_the_room(node: Node) -> None:
    await node.start("--node-capacity=cpu=1")
    await node.create("other", container("800m"))
    for name, fields in (("low", {}), ("high", {"priorityClassName": "system-cluster-critical"})):
        await node.create(name, container("100m"), **fields)
        await node.running(name)
    for name in ("low", "high"):
        await resize(node, name, "600m")
        await node.pod(name, "deferred", lambda p: reason(p, "PodResizePending") == "Deferred")
    await resize(node, "other", "100m")
    await node.pod("high", "granted", lambda p: told(p) == ("600m", "600m"))


async def test_allocated_resources_survive_a_kubelet_restart(node: Node) -> None:
    await node.start()
    await node.create("web", container("100m"))
    await node.create("db", container("100m"))
    for name in ("web", "db"):
        await node.running(name)
    await resize(node, "web", "200m")
    await node.pod("web", "resized", lambda p: told(p) == ("200m", "200m"))
    await node.kill()
    await resize(node, "db", "300m")  # while the kubelet is down
    await node.start()
    await node.pod("db", "resized afterwards", lambda p: told(p) == ("300m", "300m"))
    assert sorted(c.resources.cpu_shares for c in node.runtime.configs.values()) == [204, 307]
    assert all(s["restartCount"] == 0 for s in (await node.running("web"))["status"]["containerStatuses"])


async def test_runtime_resize_error_appears_in_the_status(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    await node.start()
    await node.create("web", container("100m"))
    await node.running("web")

    async def refuse(*_: object) -> None:
        raise RuntimeServiceError("no such controller")

    monkeypatch.setattr(node.runtime, "update_container_resources", refuse)
    await resize(node, "web", "200m")
    pod = await node.pod("web", "an error", lambda p: reason(p, "PodResizeInProgress") == "Error")
    assert told(pod) == ("100m", "200m")


async def test_sidecar_that_a_resize_restarts_runs_its_prestop_hook(node: Node) -> None:
    await node.start()
    fields = {
        "name": "side",
        "image": "busybox:1",
        "restartPolicy": "Always",
        "resizePolicy": [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}],
        "lifecycle": {"preStop": {"exec": {"command": ["bye"]}}},
    }
    await node.create("web", container("100m"), initContainers=[container("100m", **fields)])
    await node.running("web")
    patch = {"spec": {"initContainers": [container("200m", name="side")]}}
    media = "application/strategic-merge-patch+json"
    await node.pods.patch("web", patch, node.namespace, subresource="resize", content_type=media)
    pod = await node.pod("web", "restarted", lambda p: p["status"]["initContainerStatuses"][0]["restartCount"])
    assert pod["status"]["initContainerStatuses"][0]["resources"]["requests"]["cpu"] == "200m"
    assert len(node.runtime.asked("exec_sync")) == 1


def test_resize_conditions_name_the_generation_that_they_are_about() -> None:
    status = {"containerStatuses": [{"name": "c", "containerID": "x://1"}]}
    actual = {"c": container("50m")["resources"]}
    for generation, pending in ((2, None), (3, ("Deferred", "no room"))):
        pod = {"metadata": {"generation": generation}, "spec": {"containers": [container("100m", name="c")]}}
        update_status(status, pod, actual, pending, "")
    generations = {each["type"]: each["observedGeneration"] for each in status["conditions"]}
    assert generations == {"PodResizeInProgress": 2, "PodResizePending": 3}
