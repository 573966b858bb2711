"""Tests of the pod lifecycle, from the API server to the runtime and back."""

import asyncio
import uuid
from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubeclient.rest import MERGE_PATCH
from minik8s.kubelet.criapi import ContainerState, SandboxState
from minik8s.proxy.policies.gate import Gate
from minik8s.util.backoff import Backoff
from tests.kubelet.conftest import Node, condition, state

pytestmark = pytest.mark.linux


def sidecar(**fields: Any) -> Object:
    return {"name": "side", "image": "busybox:1", "restartPolicy": "Always", **fields}


async def test_pod_starts_and_its_deletion_leaves_nothing_behind(node: Node) -> None:
    kubelet = await node.start()
    await node.create("web")
    pod = await node.running("web")
    assert pod["status"]["phase"] == "Running"
    assert pod["status"]["podIP"].startswith("10.9.0.")
    assert pod["status"]["hostIP"] == "127.0.0.1"
    entry = pod["status"]["containerStatuses"][0]
    assert entry["containerID"] == f"fake://{next(iter(node.runtime.containers))}"
    assert entry["imageID"] == "sha256:busybox:1"
    await node.delete("web")
    await node.gone("web")
    await node.until("runtime is empty", lambda: not node.runtime.sandboxes and not node.runtime.containers)
    await node.until("no directory", lambda: not list(kubelet.layout.pods.iterdir()))
    await node.until("no logs", lambda: not list(kubelet.layout.logs.iterdir()))


async def test_pod_start_records_events(node: Node) -> None:
    await node.start()
    await node.create("web")
    await node.running("web")

    async def started() -> list[Object]:
        return await node.events("Started")

    event = (await node.until("Started", started))[0]
    assert event["message"] == "Container started"
    assert event["involvedObject"]["fieldPath"] == "spec.containers{c}"
    assert event["source"] == {"component": "kubelet", "host": node.name}


async def test_kubelet_restart_does_not_restart_containers(node: Node) -> None:
    await node.start()
    await node.create("web", {"readinessProbe": {"exec": {"command": ["true"]}, "periodSeconds": 1}})
    before = await node.running("web")
    await node.kill()
    starts = len(node.runtime.asked("start_container"))
    kubelet = await node.start()
    await node.until("the pod's probe runs again", lambda: kubelet.prober._probes)
    after = await node.get("web")
    assert after is not None
    assert after["status"]["containerStatuses"] == before["status"]["containerStatuses"]
    assert condition(after, "Ready") == "True"
    assert len(node.runtime.asked("start_container")) == starts
    assert len(node.runtime.sandboxes) == 1


async def test_kubelet_restores_a_ready_condition_cleared_by_the_node_controller(node: Node) -> None:
    """The node controller marks pods not ready when their node stops sending heartbeats."""
    await node.start()
    await node.create("web")
    silenced = await node.running("web")
    for entry in silenced["status"]["conditions"]:
        if entry["type"] == "Ready":
            entry["status"] = "False"
    silenced["metadata"].pop("resourceVersion")
    written = await node.pods.update_status(silenced)
    assert condition(written, "Ready") == "False"
    await node.pod("web", "ready again", lambda pod: condition(pod, "Ready") == "True")


async def test_changes_during_kubelet_downtime_are_reconciled(node: Node) -> None:
    await node.start()
    await node.create("crashed")
    await node.create("deleted")
    await node.create("forced")
    for name in ("crashed", "deleted", "forced"):
        await node.running(name)
    await node.kill()
    node.runtime.exit(node.runtime.find("c", "crashed").id, 3)  # type: ignore[union-attr]
    await node.delete("deleted")
    await node.delete("forced", grace=0)
    await node.start()
    pod = await node.pod("crashed", "restarted", lambda p: p["status"]["containerStatuses"][0]["restartCount"] == 1)
    assert pod["status"]["containerStatuses"][0]["lastState"]["terminated"]["exitCode"] == 3
    await node.gone("deleted")
    await node.until("only one sandbox is left", lambda: len(node.runtime.sandboxes) == 1)


async def test_containers_lost_by_the_runtime_are_restarted_and_counted(node: Node) -> None:
    """As after a reboot of the machine, or a cluster that was stopped and resumed."""
    await node.start()
    await node.create("web", {}, initContainers=[{"name": "i", "image": "busybox:1"}])
    first = await node.until("the init container", lambda: node.runtime.find("i"))
    node.runtime.exit(first.id)
    before = await node.running("web")
    await node.kill()
    node.runtime.sandboxes.clear()
    node.runtime.containers.clear()
    await node.start()
    again = await node.until("the init container again", lambda: node.runtime.find("i"))
    node.runtime.exit(again.id)
    old = before["status"]["containerStatuses"][0]["containerID"]
    pod = await node.pod(
        "web", "a new run", lambda p: p["status"]["containerStatuses"][0].get("containerID", old) != old
    )
    entry = pod["status"]["containerStatuses"][0]
    assert entry["restartCount"] == 1
    assert entry["lastState"]["terminated"]["reason"] == "ContainerStatusUnknown"
    assert pod["status"]["initContainerStatuses"][0]["restartCount"] == 1


async def test_a_crashing_container_backs_off(node: Node) -> None:
    await node.start()
    await node.create("crash")
    await node.running("crash")
    for _ in range(2):
        count = len(node.runtime.asked("start_container"))
        node.runtime.exit(node.runtime.find("c").id, 7)  # type: ignore[union-attr]
        if count == 1:
            await node.until("the first restart", lambda: len(node.runtime.asked("start_container")) == 2)
            await node.running("crash")
    pod = await node.pod(
        "crash", "CrashLoopBackOff", lambda p: state(p).get("waiting", {}).get("reason") == "CrashLoopBackOff"
    )
    assert pod["status"]["phase"] == "Running"
    entry = pod["status"]["containerStatuses"][0]
    assert entry["lastState"]["terminated"]["exitCode"] == 7
    assert entry["state"]["waiting"]["message"].startswith("back-off 10s restarting failed container=c pod=crash_")
    assert len([c for c in node.runtime.containers.values() if c.state is ContainerState.EXITED]) == 2


async def test_run_to_completion_pod_succeeds_or_fails_by_exit_code(node: Node) -> None:
    await node.start()
    for name, code, phase in (("good", 0, "Succeeded"), ("bad", 3, "Failed")):
        await node.create(name, restartPolicy="Never")
        await node.running(name)
        node.runtime.exit(node.runtime.find("c", name).id, code)  # type: ignore[union-attr]
        pod = await node.pod(name, phase, lambda p, phase=phase: p["status"]["phase"] == phase)
        assert state(pod)["terminated"]["exitCode"] == code
    await node.until(
        "their sandboxes stopped",
        lambda: all(s.state is SandboxState.NOTREADY for s in node.runtime.sandboxes.values()),
    )
    assert len(node.runtime.containers) == 2  # kept for their logs


async def test_init_containers_and_sidecars_start_first_and_sidecars_stop_last(node: Node) -> None:
    await node.start()
    init = [{"name": "i", "image": "busybox:1"}, sidecar()]
    await node.create("ordered", {}, initContainers=init)
    first = await node.until("the init container", lambda: node.runtime.find("i"))
    assert node.runtime.find("side") is None
    await node.pod("ordered", "initializing", lambda p: state(p) == {"waiting": {"reason": "PodInitializing"}})
    node.runtime.exit(first.id, 0)
    await node.running("ordered")
    assert [call[0] for call in node.runtime.asked("start_container")] == ["i", "side", "c"]
    await node.delete("ordered")
    await node.gone("ordered")
    assert [call[0] for call in node.runtime.asked("stop_container")] == ["c", "side"]


async def test_a_sidecar_stops_without_waiting_for_an_init_container(node: Node) -> None:
    await node.start()
    node.runtime.stubborn.add("i")
    init = [sidecar(), {"name": "i", "image": "busybox:1"}]
    await node.create("p", {}, initContainers=init, terminationGracePeriodSeconds=600)
    await node.until("the init container", lambda: len(node.runtime.asked("start_container")) == 2)
    await node.delete("p")
    await node.until("both stop signals", lambda: len(node.runtime.asked("stop_container")) == 2)
    assert {call[0] for call in node.runtime.asked("stop_container")} == {"i", "side"}


async def test_a_restarted_sidecar_does_not_touch_the_others(node: Node) -> None:
    await node.start()
    await node.create("p", {}, initContainers=[sidecar()])
    await node.running("p")
    node.runtime.exit(node.runtime.find("side").id, 1)  # type: ignore[union-attr]
    await node.pod("p", "sidecar restarted", lambda p: p["status"]["initContainerStatuses"][0]["restartCount"] == 1)
    assert [call[0] for call in node.runtime.asked("start_container")] == ["side", "c", "side"]


async def test_termination_honours_the_grace_period_and_a_later_shorter_one(node: Node) -> None:
    await node.start()
    node.runtime.stubborn.add("c")
    await node.create("slow", terminationGracePeriodSeconds=600)
    await node.running("slow")
    await node.delete("slow")
    await node.until("SIGTERM", lambda: node.runtime.asked("stop_container"))
    assert 590 < node.runtime.asked("stop_container")[0][1] <= 600
    await node.delete("slow", grace=1)
    await node.gone("slow")
    assert node.runtime.asked("stop_container")[-1][1] == 2, "upstream's minimum"


async def test_hooks_run_and_are_waited_for(node: Node) -> None:
    done: list[str] = []

    async def answer(container_id: str, command: list[str]) -> tuple[bytes, bytes, int]:
        done.append(command[0])
        return b"", b"no", int(command[0] == "fail")

    node.runtime.exec_answer = answer
    await node.start()
    hooks = {"postStart": {"exec": {"command": ["hello"]}}, "preStop": {"exec": {"command": ["bye"]}}}
    await node.create("hooked", {"lifecycle": hooks})
    await node.running("hooked")
    assert done == ["hello"]
    await node.delete("hooked")
    await node.gone("hooked")
    assert done == ["hello", "bye"]


async def test_a_container_is_not_running_or_ready_before_its_post_start_hook_has_ended(node: Node) -> None:
    released = asyncio.Event()

    async def answer(container_id: str, command: list[str]) -> tuple[bytes, bytes, int]:
        await released.wait()
        return b"", b"", 0

    node.runtime.exec_answer = answer
    await node.start()
    await node.create("hooked", {"lifecycle": {"postStart": {"exec": {"command": ["x"]}}}})
    pod = await node.pod("hooked", "an address", lambda p: p["status"].get("podIP"))
    assert state(pod) == {"waiting": {"reason": "ContainerCreating"}}
    assert (pod["status"]["phase"], condition(pod, "Ready")) == ("Pending", "False")
    released.set()
    await node.running("hooked")


async def test_a_pod_does_not_finish_before_its_sandbox_has_stopped(node: Node) -> None:
    await node.start()
    await node.create("job", restartPolicy="Never")
    await node.running("job")
    node.runtime.fail["stop_pod_sandbox"] = "the network plugin is down"
    await node.delete("job")
    pod = await node.pod("job", "the exit", lambda p: "terminated" in state(p))
    assert pod["status"]["phase"] == "Running"
    del node.runtime.fail["stop_pod_sandbox"]
    await node.gone("job")


async def test_a_failed_post_start_hook_kills_the_container(node: Node) -> None:
    async def answer(container_id: str, command: list[str]) -> tuple[bytes, bytes, int]:
        return b"", b"no", 1

    node.runtime.exec_answer = answer
    await node.start()
    await node.create("hooked", {"lifecycle": {"postStart": {"exec": {"command": ["x"]}}}})
    await node.until("killed", lambda: node.runtime.asked("stop_container"))
    pod = await node.pod(
        "hooked", "hook failure", lambda p: "waiting" in state(p) and state(p)["waiting"].get("message")
    )
    assert state(pod)["waiting"]["reason"] in ("PostStartHookError", "CrashLoopBackOff")

    async def failed() -> list[Object]:
        return await node.events("FailedPostStartHook")

    events = await node.until("FailedPostStartHook", failed)
    assert "exited with a failure: no" in events[0]["message"]


async def test_a_pod_whose_container_was_never_seen_running_is_running_while_its_sidecar_stops(node: Node) -> None:
    async def answer(container_id: str, command: list[str]) -> tuple[bytes, bytes, int]:
        return b"", b"no", 1

    node.runtime.exec_answer = answer
    node.runtime.stubborn.add("side")
    await node.start()
    hooked = {"lifecycle": {"postStart": {"exec": {"command": ["x"]}}}}
    await node.create("p", hooked, initContainers=[sidecar()], restartPolicy="Never", terminationGracePeriodSeconds=600)
    pod = await node.pod("p", "the exit", lambda p: "terminated" in state(p))
    assert pod["status"]["phase"] == "Running"


async def test_a_failed_liveness_probe_restarts_the_container(node: Node) -> None:
    async def answer(container_id: str, command: list[str]) -> tuple[bytes, bytes, int]:
        return b"", b"sick", int(len(node.runtime.asked("start_container")) < 2)

    node.runtime.exec_answer = answer
    await node.start()
    probe = {"exec": {"command": ["check"]}, "periodSeconds": 1, "failureThreshold": 1}
    await node.create("sick", {"livenessProbe": probe})
    await node.until("a restart", lambda: len(node.runtime.asked("start_container")) == 2)

    def told(of: Object) -> bool:
        return any(c["restartCount"] == 1 for c in of["status"].get("containerStatuses") or [])

    pod = await node.pod("sick", "restart told", told)
    assert pod["status"]["containerStatuses"][0]["lastState"]["terminated"]["exitCode"] == 143

    async def killing() -> list[Object]:
        return await node.events("Killing")

    events = await node.until("Killing", killing)
    assert events[0]["message"] == "Container c failed liveness probe, will be restarted"


async def test_image_pull_failure_is_reported_until_the_pull_succeeds(node: Node) -> None:
    await node.start()
    await node.create("p", {"image": "registry.example/none:1"})
    pod = await node.pod("p", "ErrImagePull", lambda p: state(p).get("waiting", {}).get("reason") == "ErrImagePull")
    assert pod["status"]["phase"] == "Pending"
    await node.pod("p", "ImagePullBackOff", lambda p: state(p)["waiting"]["reason"] == "ImagePullBackOff")


async def test_pod_waits_for_its_configmap_and_starts_once_it_exists(node: Node) -> None:
    await node.start()
    source = {"configMapKeyRef": {"name": "conf", "key": "k"}}
    await node.create("p", {"env": [{"name": "X", "valueFrom": source}]})
    pod = await node.pod(
        "p", "config error", lambda p: state(p).get("waiting", {}).get("reason") == "CreateContainerConfigError"
    )
    assert state(pod)["waiting"]["message"] == 'configmap "conf" not found'
    maps = node.api.resource("v1", "configmaps")
    await maps.create(
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": "conf", "namespace": node.namespace},
            "data": {"k": "v"},
        }
    )
    await node.running("p")
    assert ("X", "v") in node.runtime.configs[node.runtime.find("c").id].envs  # type: ignore[union-attr]


async def test_mounted_configmap_is_updated_when_the_object_changes(node: Node) -> None:
    kubelet = await node.start()
    maps = node.api.resource("v1", "configmaps")
    meta = {"name": "conf", "namespace": node.namespace}
    await maps.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": {"k": "one"}})
    mount = {"name": "conf", "mountPath": "/conf"}
    pod = await node.create("p", {"volumeMounts": [mount]}, volumes=[{"name": "conf", "configMap": {"name": "conf"}}])
    await node.running("p")
    mounted = next(m for m in node.runtime.containers[node.runtime.find("c").id].mounts if m.container_path == "/conf")  # type: ignore[union-attr]
    path = kubelet.layout.volume(pod["metadata"]["uid"], "configmap", "conf") / "k"
    assert mounted.host_path == str(path.parent)
    assert mounted.readonly
    assert path.read_text() == "one"
    await maps.patch("conf", {"data": {"k": "two"}}, node.namespace, content_type=MERGE_PATCH)
    await node.until("the file to change", lambda: path.read_text() == "two")


async def test_a_missing_volume_source_holds_the_pod_back_with_an_event(node: Node) -> None:
    await node.start()
    await node.create(
        "p",
        {"volumeMounts": [{"name": "s", "mountPath": "/s"}]},
        volumes=[{"name": "s", "secret": {"secretName": "no"}}],
    )

    async def failed() -> list[Object]:
        return await node.events("FailedMount")

    events = await node.until("FailedMount", failed)
    assert events[0]["message"] == 'MountVolume.SetUp failed for volume "s" : secret "no" not found'
    assert not node.runtime.sandboxes
    await node.delete("p")
    await node.gone("p")


async def test_failed_sandbox_creation_is_retried(node: Node) -> None:
    node.runtime.fail["run_pod_sandbox"] = "no more addresses"
    await node.start()
    await node.create("p")

    async def failed() -> list[Object]:
        return await node.events("FailedCreatePodSandBox")

    events = await node.until("FailedCreatePodSandBox", failed)
    assert events[0]["message"] == "Failed to create pod sandbox: no more addresses"
    del node.runtime.fail["run_pod_sandbox"]
    await node.running("p")


async def test_a_sandbox_that_dies_is_replaced(node: Node) -> None:
    await node.start()
    await node.create("p")
    before = await node.running("p")
    node.runtime.kill_sandbox(next(iter(node.runtime.sandboxes)))
    await node.pod("p", "new address", lambda p: p["status"].get("podIP") not in (None, before["status"]["podIP"]))
    after = await node.running("p")
    assert after["status"]["containerStatuses"][0]["restartCount"] == 1
    (event, *_) = await node.until("the event", lambda: node.events("SandboxChanged"))
    assert event["message"].startswith("Pod sandbox changed")


async def test_a_fourth_nameserver_is_left_out_with_a_warning(node: Node) -> None:
    await node.start("--cluster-dns=192.0.2.1")
    await node.create("web", dnsConfig={"nameservers": ["192.0.2.2", "192.0.2.3", "192.0.2.4"]})
    (event,) = await node.until("the warning", lambda: node.events("DNSConfigForming"))
    assert event["message"].endswith("line is: 192.0.2.1 192.0.2.2 192.0.2.3")


async def test_oversized_pod_is_rejected_before_the_node_informer_has_the_node(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    kubelet = await node.start()
    monkeypatch.setattr(kubelet.nodes, "get", lambda name: None)
    await node.create("big", {"resources": {"requests": {"cpu": "1000"}}})
    pod = await node.pod("big", "judged", lambda p: p["status"]["phase"] != "Pending")
    assert pod["status"].get("reason") == "OutOfcpu"


async def test_a_finished_pod_takes_no_room_after_the_cluster_has_resumed(node: Node) -> None:
    await node.start("--max-pods=1")
    await node.create("a-job", restartPolicy="Never")
    await node.running("a-job")
    node.runtime.exit(node.runtime.find("c").id)
    await node.pod("a-job", "Succeeded", lambda p: p["status"]["phase"] == "Succeeded")
    await node.create("web")
    await node.running("web")
    await node.kill()
    node.runtime.sandboxes.clear()
    node.runtime.containers.clear()
    await node.start("--max-pods=1")

    def is_judged(pod: Object) -> bool:
        return pod["status"]["phase"] == "Failed" or pod["status"]["containerStatuses"][0]["restartCount"] == 1

    assert (await node.pod("web", "restarted", is_judged))["status"]["phase"] == "Running"


async def test_pod_that_does_not_fit_is_rejected_permanently(node: Node) -> None:
    await node.start()
    await node.create("big", {"resources": {"requests": {"cpu": "1000"}}})
    pod = await node.pod("big", "Failed", lambda p: p["status"]["phase"] == "Failed")
    assert pod["status"]["reason"] == "OutOfcpu"
    assert pod["status"]["message"].startswith(
        "Pod was rejected: Node didn't have enough resource: cpu, requested: 1000000"
    )
    assert not node.runtime.sandboxes


async def test_pod_fails_after_its_active_deadline(node: Node) -> None:
    await node.start()
    await node.create("long", activeDeadlineSeconds=1)
    pod = await node.pod("long", "Failed", lambda p: p["status"]["phase"] == "Failed")
    assert pod["status"]["reason"] == "DeadlineExceeded"
    await node.until("stopped", lambda: node.runtime.find("c").state is ContainerState.EXITED)  # type: ignore[union-attr]


async def test_the_pod_network_is_set_up_when_the_node_gets_its_podcidr(node: Node) -> None:
    node.runtime.network_ready = False
    await node.start()
    nodes = node.api.resource("v1", "nodes")
    shown = await nodes.get(node.name)
    ready = next(c for c in shown["status"]["conditions"] if c["type"] == "Ready")
    assert (ready["status"], ready["reason"]) == ("False", "KubeletNotReady")
    assert "NetworkReady=false" in ready["message"]
    await node.create("p")
    await nodes.patch(node.name, {"spec": {"podCIDR": "10.9.0.0/24", "podCIDRs": ["10.9.0.0/24"]}})

    async def is_ready() -> bool:
        return condition(await nodes.get(node.name), "Ready") == "True"

    await node.until("the node Ready", is_ready)
    assert node.runtime.asked("update_runtime_config") == [("10.9.0.0/24",)]
    await node.running("p")


async def test_kubelet_restart_does_not_report_the_node_not_ready(node: Node, monkeypatch) -> None:
    await node.start()
    await node.kill()
    nodes = node.api.resource("v1", "nodes")
    await nodes.patch(node.name, {"spec": {"podCIDR": "10.9.0.0/24", "podCIDRs": ["10.9.0.0/24"]}})
    node.runtime.network_ready = False
    update_runtime_config = node.runtime.update_runtime_config

    async def slowly(pod_cidr: str) -> None:
        await asyncio.sleep(0.5)
        await update_runtime_config(pod_cidr)

    monkeypatch.setattr(node.runtime, "update_runtime_config", slowly)
    await node.start()
    assert condition(await nodes.get(node.name), "Ready") == "True"
    assert node.runtime.asked("update_runtime_config") == [("10.9.0.0/24",)]


async def test_a_forced_deletion_still_stops_the_containers(node: Node) -> None:
    await node.start()
    await node.create("p")
    await node.running("p")
    await node.delete("p", grace=0)
    await node.gone("p")
    await node.until("runtime is empty", lambda: not node.runtime.sandboxes)
    assert node.runtime.asked("stop_container")


async def test_force_deleted_pod_frees_its_resources_at_once(node: Node) -> None:
    """The scheduler no longer sees the old pod and binds the next one, which must not be rejected."""
    await node.start("--max-pods=1")
    await node.create("old")
    await node.running("old")
    node.runtime.fail["stop_container"] = "it takes its time"
    await node.delete("old", grace=0)
    await node.create("new")
    pod = await node.pod("new", "decided", lambda p: p["status"]["phase"] != "Pending")
    assert pod["status"]["phase"] == "Running"


async def test_status_is_reported_while_another_containers_image_is_pulled(node: Node) -> None:
    """The status must include the pod's IP, which network policies wait for."""
    there, pull_at_once = asyncio.Event(), node.images.pull_image
    node.images.registry["slow:1"] = node.images.present["busybox:1"]

    async def pull(image: str, auth: Any = None) -> str:
        await there.wait()
        return await pull_at_once(image, auth)

    node.images.pull_image = pull  # type: ignore[method-assign]
    await node.start()
    await node.create("web", {"name": "c"}, {"name": "slow", "image": "slow:1"})

    async def told() -> str:
        pod = await node.get("web")
        return ((pod or {}).get("status") or {}).get("podIP", "")

    assert (await node.until("the address", told)).startswith("10.9.0.")
    assert not there.is_set()
    there.set()
    await node.running("web")


async def test_deleting_a_pod_that_cannot_start_does_not_wait(node: Node) -> None:
    never = asyncio.Event()

    async def pull(image: str, auth: Any = None) -> str:
        await never.wait()
        raise AssertionError("unreachable")

    node.images.pull_image = pull  # type: ignore[method-assign]
    await node.start()
    await node.create("p", {"image": "huge:1"})
    await node.until("the pull", lambda: node.runtime.sandboxes)
    await node.delete("p")
    await node.gone("p")


@pytest.mark.parametrize("policy", ["Always", "Never"])
async def test_container_start_failure_is_reported_in_the_status(node: Node, policy: str) -> None:
    node.runtime.fail["start_container"] = "exec: no such file"
    await node.start()
    await node.create("p", restartPolicy=policy)
    if policy == "Never":
        pod = await node.pod("p", "Failed", lambda p: p["status"]["phase"] == "Failed")
        assert state(pod)["terminated"]["reason"] == "StartError"
    else:
        pod = await node.pod("p", "an error", lambda p: "waiting" in state(p) and state(p)["waiting"].get("message"))
        assert state(pod)["waiting"]["reason"] in ("RunContainerError", "CrashLoopBackOff")


async def test_container_killed_by_its_probe_backs_off_from_the_run_before(node: Node) -> None:
    """As kubelet 1.34 does. A wait would let an exit code of 0 complete a pod whose restartPolicy is OnFailure."""

    async def answer(container_id: str, command: list[str]) -> tuple[bytes, bytes, int]:
        return b"", b"", int(len(node.runtime.asked("start_container")) < 3)

    node.runtime.exec_answer = answer
    await node.start()
    probe = {"exec": {"command": ["check"]}, "periodSeconds": 1, "failureThreshold": 1}
    await node.create("sick", {"livenessProbe": probe}, restartPolicy="OnFailure")
    await node.until("two restarts", lambda: len(node.runtime.asked("start_container")) == 3)
    assert not await node.events("BackOff")


async def test_container_that_exits_with_0_when_killed_is_not_reported_completed_during_its_restart(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The API server would refuse every later status of the pod."""
    create = node.runtime.create_container

    async def answer(container_id: str, command: list[str]) -> tuple[bytes, bytes, int]:
        return b"", b"", int(len(node.runtime.asked("start_container")) < 2)

    async def stop_cleanly(container_id: str, timeout: float) -> None:
        node.runtime.exit(container_id, 0)

    async def create_slowly(*arguments: Any) -> str:
        await asyncio.sleep(0.2)  # several reports are due meanwhile
        return await create(*arguments)

    monkeypatch.setattr("minik8s.kubelet.pods.worker._REPORT_SECONDS", 0.01)
    vars(node.runtime).update(exec_answer=answer, stop_container=stop_cleanly, create_container=create_slowly)
    await node.start()
    probe = {"exec": {"command": ["check"]}, "periodSeconds": 1, "failureThreshold": 1}
    await node.create("sick", {"livenessProbe": probe}, restartPolicy="OnFailure")

    def settled(of: Object) -> bool:
        restarted = any(c["restartCount"] for c in of["status"].get("containerStatuses") or [])
        return restarted or of["status"]["phase"] == "Succeeded"

    assert (await node.pod("sick", "restarted or completed", settled))["status"]["phase"] == "Running"


async def test_containers_start_only_once_the_proxy_has_the_pods_address(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    name = f"\0{uuid.uuid4()}"  # other tests' nodes have this one's name
    for module in ("minik8s.api.policies.gate", "minik8s.proxy.policies.gate"):
        monkeypatch.setattr(f"{module}.socket_name", lambda _: name)
    monkeypatch.setattr("minik8s.api.policies.gate.TIMEOUT", 300)
    monkeypatch.setattr("minik8s.kubelet.pods.worker._REPORT_SECONDS", 300)
    monkeypatch.setattr("minik8s.kubelet.status.manager.PENDING_DELAY", 300)
    gate = Gate(node.name, [4], lambda: True)
    gate.start()
    try:
        await node.start()
        await node.create("web")

        async def address() -> str:
            return str(((await node.get("web") or {}).get("status") or {}).get("podIP", ""))

        ip = await node.until("the pod's address", address)
        assert not node.runtime.containers
        await node.create("host", hostNetwork=True)
        await node.running("host")
        assert len(node.runtime.containers) == 1
        gate.record(4, {(f"{node.namespace}/web", ip)})
        await node.running("web")
    finally:
        gate.stop()


async def test_a_runtime_that_fails_at_each_step_of_a_restart_ends_neither_a_pod_nor_the_kubelet(node, monkeypatch):
    await node.start()
    await node.api.resource("v1", "nodes").patch(node.name, {"spec": {"podCIDR": "10.9.0.0/24"}})
    await node.create("once", restartPolicy="Never")
    before = await node.running("once")
    await node.kill()
    steps = ("start", "list_pod_sandbox", "list_containers", "pod_sandbox_status", "container_status", "status")
    pending = {*steps, "update_runtime_config", "list_images"}

    def failing_once(name, method):
        async def call(*arguments):
            if name in pending:
                pending.remove(name)
                raise RuntimeServiceError("server is not initialized yet")
            return await method(*arguments)

        return call

    for name in pending:
        service = node.images if name == "list_images" else node.runtime
        monkeypatch.setattr(service, name, failing_once(name, getattr(service, name)))
    monkeypatch.setattr("minik8s.kubelet.pleg.cache._FIRST_RELIST_RETRY", Backoff(0))
    await node.start()
    await node.create("later")
    await node.running("later")
    assert pending == set()
    assert (await node.get("once"))["status"] == before["status"]
    assert node.runtime.asked("stop_container") == node.runtime.asked("stop_pod_sandbox") == []
