"""Hollow nodes in the test's event loop, with their own identity at a real API server. No controller runs."""

import asyncio
import itertools

import pytest

from minik8s.api import hollow
from minik8s.apimachinery import meta
from minik8s.kubeclient import Client, Config
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH
from minik8s.kubelet.hollow.component import HollowNodes
from minik8s.kubelet.hollow.options import read
from tests.kubelet.conftest import Node, condition, state
from tests.waiting import eventually_async

_numbers = itertools.count(255, 2)  # the first pair crosses a byte of the address plan
NOT_READY = {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}


class Hollow(Node):
    """Two hollow nodes. The inherited methods create pods on the first."""

    def __init__(self, server, client, folder):
        self.first = next(_numbers)
        super().__init__(server, client, folder, self.first)
        self.name, self.nodes = hollow.node_name(self.first), client.resource("v1", "nodes")

    async def start(self, *flags):
        path = self._server.write_kubeconfig(
            self._folder / "kubeconfig", "hollow", "minik8s:hollow-kubelet", ["system:nodes"]
        )
        self._clients.append(Client(Config.load(str(path))))
        self.process = HollowNodes(self._clients[-1], read(["--nodes=2", f"--first-node={self.first}", *flags]))
        self._task = asyncio.create_task(self.process.run())
        await self.until("both nodes started", lambda: self.process.synced == 2)

    async def annotated(self, name, behavior, container=None, **spec):
        about = {"name": name, "annotations": {hollow.PREFIX + key: value for key, value in behavior.items()}}
        containers = [{"name": "c", "image": "nowhere.invalid/app", **(container or {})}]
        await self.pods.create(
            {"metadata": about, "spec": {"nodeName": self.name, "containers": containers, **spec}}, self.namespace
        )

    async def set_failed(self, value):
        await self.nodes.patch(self.name, {"metadata": {"annotations": {hollow.FAILED: value}}})
        await self.until("node stopped or started", lambda: (self.name in self.process.kubelets) == (value is None))

    async def warning(self, reason):
        return (await self.until(reason, lambda: self.events(reason)))[0]["message"]


@pytest.fixture
async def node(api_server, tmp_path):
    async with Client(Config.load(str(api_server.kubeconfig))) as client:
        made = Hollow(api_server, client, tmp_path)
        await client.resource("v1", "namespaces").create({"metadata": {"name": made.namespace}})
        yield made
        await made.kill()
        await made.nodes.delete_collection(label_selector=hollow.LABEL)


def hollow_taints(found):
    return [taint for taint in found["spec"].get("taints") or [] if taint["key"] == hollow.LABEL]


async def test_nodes_register_ready_with_their_own_networks_zones_and_leases(node):
    await node.start("--cpu=4", "--zones=2", "--dual-stack")
    found = [await node.nodes.get(hollow.node_name(number)) for number in (node.first, node.first + 1)]
    assert len({cidr for one in found for cidr in one["spec"]["podCIDRs"]}) == 4
    assert [one["metadata"]["labels"]["topology.kubernetes.io/zone"] for one in found] == ["zone-1", "zone-2"]
    assert [(condition(one, "Ready"), one["status"]["capacity"]["cpu"], len(hollow_taints(one))) for one in found] == [
        ("True", "4", 1)
    ] * 2
    leases = node.api.resource("coordination.k8s.io/v1", "leases")
    [lease] = await node.until(
        "lease", lambda: items(leases.list("kube-node-lease", field_selector=f"metadata.name={node.name}"))
    )
    assert lease["metadata"]["ownerReferences"][0]["uid"] == found[0]["metadata"]["uid"]
    await node.create("dual")
    high, low = divmod(node.first, 256)
    assert [one["ip"] for one in (await node.running("dual"))["status"]["podIPs"]] == [
        f"240.{high}.{low}.2",
        f"fd00:240:{node.first:x}::2",
    ]


async def items(listing):
    return (await listing)["items"]


async def test_pod_with_init_containers_probes_and_hooks_runs_and_ends_without_thread_or_connection(node, monkeypatch):
    await node.start()
    monkeypatch.setattr(asyncio, "to_thread", None)
    monkeypatch.setattr("minik8s.kubelet.probes.http.get", None)
    get = {"httpGet": {"port": 80}}
    container = {
        "startupProbe": get,
        "readinessProbe": get,
        "livenessProbe": get,
        "lifecycle": {"postStart": get, "preStop": get},
    }
    first = [{"name": "init", "image": "a"}, {"name": "side", "image": "b", "restartPolicy": "Always"}]
    await node.create("web", container, initContainers=first, securityContext={"runAsNonRoot": True})
    pod = await node.running("web")
    assert state(pod, "init")["terminated"]["exitCode"] == 0
    assert "running" in state(pod, "side")
    await node.delete("web")
    await node.gone("web")
    kubelet = node.process.kubelets[node.name]
    await node.until("worker ended", lambda: not kubelet.workers.uids)
    assert await kubelet.runtime.list_pod_sandbox() == await kubelet.runtime.list_containers() == []


async def test_without_probe_delays_a_pod_is_ready_at_once(node):
    await node.start("--probe-delays=false")
    slow = {"tcpSocket": {"port": 80}, "initialDelaySeconds": 3600, "periodSeconds": 3600}
    await node.create("web", {"startupProbe": slow, "readinessProbe": {**slow, "successThreshold": 2}})
    await node.pod("web", "ready", lambda pod: meta.condition_is_true(pod, "Ready"))


async def test_kubelet_admission_and_missing_config_map_act_as_on_a_real_node(node):
    await node.start("--cpu=1")
    await node.create("big", {"resources": {"requests": {"cpu": "2"}}})
    await node.pod("big", "rejected", lambda pod: pod["status"].get("reason") == "OutOfcpu")
    mounts = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    await node.create("waits", mounts, volumes=[{"name": "v", "configMap": {"name": "late"}}])
    assert 'configmap "late" not found' in await node.warning("FailedMount")
    await node.api.resource("v1", "configmaps").create({"metadata": {"name": "late"}}, node.namespace)
    await node.running("waits")


async def test_pod_runs_with_any_runtime_handler(node):
    await node.start()
    classes = node.api.resource("node.k8s.io/v1", "runtimeclasses")
    await classes.create({"metadata": {"name": node.namespace}, "handler": "spin"})
    await node.create("wasm", runtimeClassName=node.namespace)
    assert "running" in state(await node.running("wasm"))


async def test_annotations_set_run_time_exit_code_and_crashes(node):
    await node.start()
    await node.annotated("ends", {"run-time": "10ms"}, restartPolicy="Never")
    await node.annotated("fails", {"run-time": "10ms", "exit-code": "3"}, restartPolicy="Never")
    await node.annotated("crashes", {"crash-rate": "3600"})
    await node.annotated("typo", {"start-time": "soon"})
    await node.pod("ends", "succeeded", lambda pod: pod["status"]["phase"] == "Succeeded")
    assert (
        state(await node.pod("fails", "failed", lambda pod: pod["status"]["phase"] == "Failed"))["terminated"][
            "exitCode"
        ]
        == 3
    )
    await node.pod(
        "crashes", "restarted", lambda pod: any(c["restartCount"] for c in pod["status"].get("containerStatuses") or ())
    )
    assert "hollow.minik8s.io/start-time: 'soon': want a duration" in await node.warning("FailedCreatePodSandBox")


async def test_start_time_holds_a_container_in_creation_unless_its_pod_overrides_it(node):
    await node.start("--start-time=2m")
    await node.create("slow")
    await node.annotated("quick", {"start-time": "0s"})
    await node.running("quick")
    assert state(await node.pod("slow", "reported", state))["waiting"]["reason"] == "ContainerCreating"


async def test_usage_is_an_amount_or_a_share_of_the_request(node):
    await node.start("--memory-usage=64Mi")
    await node.annotated("web", {"cpu-usage": "50%"}, {"resources": {"requests": {"cpu": "500m"}}})
    await node.running("web")
    runtime = node.process.kubelets[node.name].runtime
    [stats], [container] = await runtime.list_container_stats(), await runtime.list_containers()
    assert stats.memory_working_set_bytes == 64 << 20
    assert stats.cpu_usage_nano_seconds == pytest.approx((stats.timestamp - container.started_at) / 4, abs=1)


async def test_restart_adopts_pods_unchanged_and_applies_the_new_taint_setting(node):
    await node.start()
    await node.create(
        "old", {"readinessProbe": {"tcpSocket": {"port": 80}}}, initContainers=[{"name": "init", "image": "a"}]
    )
    before = await node.running("old")
    await node.kill()
    await node.create("new")
    await node.start("--taint=false")
    assert (await node.running("new"))["status"]["podIP"] != before["status"]["podIP"]
    assert (await node.get("old"))["status"] == before["status"]
    assert hollow_taints(await node.nodes.get(node.name)) == []


async def test_failed_node_runs_nothing_until_it_recovers_and_then_corrects_its_statuses(node):
    await node.start()
    await node.create("web")
    before = await node.running("web")
    await node.set_failed("true")
    await node.until("workers stopped", lambda: node.name not in node.process.shared.subscribers)
    await node.pods.patch("web", NOT_READY, node.namespace, subresource="status", content_type=STRATEGIC_MERGE_PATCH)
    await node.nodes.patch(node.name, NOT_READY, subresource="status", content_type=STRATEGIC_MERGE_PATCH)
    await node.create("stuck")
    await node.create("elsewhere", nodeName=hollow.node_name(node.first + 1))
    await node.running("elsewhere")
    assert not state(await node.get("stuck"))
    await node.set_failed(None)
    await node.running("stuck")
    assert (await node.running("web"))["status"]["containerStatuses"] == before["status"]["containerStatuses"]
    assert condition(await node.nodes.get(node.name), "Ready") == "True"


async def test_running_node_corrects_a_not_ready_condition_and_stops_when_deleted(node):
    await node.start()
    await node.nodes.patch(node.name, NOT_READY, subresource="status", content_type=STRATEGIC_MERGE_PATCH)

    async def ready():
        return condition(await node.nodes.get(node.name), "Ready") == "True"

    await eventually_async(ready, "Ready again")
    await node.nodes.delete(node.name)
    await node.until("stopped", lambda: list(node.process.kubelets) == [hollow.node_name(node.first + 1)])
