"""Tests of eviction and preemption through a whole kubelet."""

import json
from pathlib import Path

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import ContainerState
from minik8s.kubelet.thresholds import Observations
from tests.kubelet.conftest import Node, condition
from tests.kubelet.server.client import KubeletClient
from tests.scrapes import total

SOON = "--housekeeping-interval=50ms"


async def evictions(node: Node, signal: str) -> float:
    _, metrics = await KubeletClient(node).get("/metrics")
    return total(metrics, "kubelet_evictions", eviction_signal=signal)


async def test_a_pod_whose_volume_outgrows_its_limit_is_evicted(node: Node) -> None:
    kubelet = await node.start(SOON)
    volumes = [{"name": "scratch", "emptyDir": {"sizeLimit": "1Mi"}}]
    before = await evictions(node, "emptydirfs.limit")
    mounting = {"volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}]}
    pod = await node.create("greedy", mounting, volumes=volumes, terminationGracePeriodSeconds=600)
    await node.create("modest", mounting, volumes=volumes)
    await node.running("greedy")
    await node.running("modest")
    (kubelet.layout.volume(pod["metadata"]["uid"], "empty-dir", "scratch") / "file").write_bytes(b"x" * (2 << 20))
    gone = await node.pod("greedy", "evicted", lambda p: p["status"]["phase"] == "Failed")
    message = 'Usage of EmptyDir volume "scratch" exceeds the limit "1Mi". '
    assert (gone["status"]["reason"], gone["status"]["message"]) == ("Evicted", message)
    assert node.runtime.asked("stop_container")[0][1] == 2

    async def events() -> list[Object]:
        return await node.events("Evicted")

    assert (await node.until("an event", events))[0]["message"] == message
    assert condition((await node.get("modest")) or {}, "Ready") == "True"
    assert await evictions(node, "emptydirfs.limit") == before + 1


async def test_hosts_file_and_termination_message_count_towards_the_storage_limit(node: Node) -> None:
    layout = (await node.start(SOON)).layout
    limited = {"resources": {"limits": {"ephemeral-storage": "1Mi"}}}
    uids = {name: (await node.create(name, limited))["metadata"]["uid"] for name in ("hosts", "message", "modest")}
    for name in uids:
        await node.running(name)
    files = {"hosts": layout.etc_hosts(uids["hosts"]), "message": layout.termination_message(uids["message"], "c", 0)}
    for name, path in files.items():
        path.write_bytes(b"x" * (2 << 20))
        gone = await node.pod(name, "evicted", lambda p: p["status"]["phase"] == "Failed")
        assert gone["status"]["reason"] == "Evicted"
    assert node.runtime.find("c", "modest").state is ContainerState.RUNNING


async def test_the_runtime_measures_only_the_writable_layers_that_have_a_limit(node: Node) -> None:
    await node.start(SOON)
    limited = {"resources": {"limits": {"ephemeral-storage": "5Mi"}}}
    volumes = [{"name": "scratch", "emptyDir": {"sizeLimit": "1Mi"}}]
    names = {}
    for name, container in {"plain": {}, "broken": limited, "modest": limited, "greedy": limited}.items():
        await node.create(name, container, volumes=volumes)
        await node.running(name)
        names[node.runtime.find("c", name).id] = name
    measured = set()

    async def writable_layer_usage(container_id: str, *, inodes: bool = False) -> int:
        measured.add(names[container_id])
        if names[container_id] == "broken":
            raise RuntimeServiceError("the storage driver failed")
        return 1 << 20 if names[container_id] == "modest" else 10 << 20

    node.runtime.writable_layer_usage = writable_layer_usage
    gone = await node.pod("greedy", "evicted", lambda p: p["status"]["phase"] == "Failed")
    message = "Pod ephemeral local storage usage exceeds the total limit of containers 5Mi. "
    assert (gone["status"]["reason"], gone["status"]["message"]) == ("Evicted", message)
    assert measured == {"broken", "modest", "greedy"}
    for name in ("plain", "broken", "modest"):
        assert node.runtime.find("c", name).state is ContainerState.RUNNING


async def test_memory_pressure_evicts_and_rejects_best_effort_pods(node: Node) -> None:
    kubelet = await node.start(SOON)
    short = False

    def room(_: Path) -> Observations:
        plain = node.runtime.find("c", "plain")
        low = short and plain is not None and plain.state is ContainerState.RUNNING
        return Observations({"memory.available": (50 if low else 500) << 20}, {"memory.available": 1 << 30})

    kubelet.evictions.observe = room
    requests = {"resources": {"requests": {"memory": "64Mi"}}}
    await node.create("plain")
    await node.create("within-request", requests)
    await node.running("plain")
    await node.running("within-request")
    before = await evictions(node, "memory.available")
    short = True
    gone = await node.pod("plain", "evicted", lambda p: p["status"]["phase"] == "Failed")
    assert gone["status"]["reason"] == "Evicted"
    start = "The node was low on resource: memory. Threshold quantity: 100Mi, available: 50Mi. "
    assert gone["status"]["message"].startswith(start)
    assert await evictions(node, "memory.available") == before + 1
    await node.pod("plain", "a disruption target", lambda p: condition(p, "DisruptionTarget") == "True")

    async def has_pressure() -> bool:
        return condition(await node.api.resource("v1", "nodes").get(node.name), "MemoryPressure") == "True"

    await node.until("MemoryPressure", has_pressure)
    events = await node.until("the node's event", lambda: node.own_events("EvictionThresholdMet"))
    assert events[0]["message"] == "Attempting to reclaim memory"
    await node.create("late")
    late = await node.pod("late", "refused", lambda p: p["status"]["phase"] == "Failed")
    assert late["status"]["message"] == "Pod was rejected: The node had condition: [MemoryPressure]. "
    await node.create("careful", requests)
    await node.running("careful")
    assert condition((await node.get("within-request")) or {}, "Ready") == "True"


async def test_static_pod_preempts_a_pod_on_a_full_node(node: Node, tmp_path: Path) -> None:
    folder = tmp_path / "manifests"
    folder.mkdir()
    await node.start(f"--pod-manifest-path={folder}", "--node-capacity=cpu=1")
    for name, cpu in (("small", "100m"), ("large", "800m")):
        await node.create(name, {"resources": {"requests": {"cpu": cpu}}})
        await node.running(name)
    container = {"name": "c", "image": "busybox:1", "resources": {"requests": {"cpu": "500m"}}}
    meta = {"name": "vital", "namespace": node.namespace}
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": {"containers": [container]}}
    (folder / "vital.json").write_text(json.dumps(manifest))
    await node.running(f"vital-{node.name}")
    gone = await node.pod("large", "preempted", lambda p: p["status"]["phase"] == "Failed")
    message = "Preempted in order to admit critical pod"
    assert (gone["status"]["reason"], gone["status"]["message"]) == ("Preempting", message)
    assert condition((await node.get("small")) or {}, "Ready") == "True"


async def test_a_critical_pod_preempts_a_lower_one_within_its_grace_period(node: Node) -> None:
    await node.start("--node-capacity=cpu=1")
    large = {"resources": {"requests": {"cpu": "800m"}}}
    await node.create("lower", large, priorityClassName="system-cluster-critical", terminationGracePeriodSeconds=600)
    await node.running("lower")
    await node.create("higher", large, priorityClassName="system-node-critical")
    await node.running("higher")
    await node.pod("lower", "preempted", lambda p: p["status"].get("reason") == "Preempting")
    assert node.runtime.asked("stop_container")[0][1] > 300


async def test_disk_pressure_ends_with_the_removal_of_the_evicted_pods_container(node: Node) -> None:
    kubelet = await node.start(SOON)
    for name in ("filler", "innocent"):
        await node.create(name)
        await node.running(name)
    filler = node.runtime.find("c", "filler").id

    async def writable_layer_usage(container_id: str, *, inodes: bool = False) -> int:
        return 1 << 30 if container_id == filler else 0

    def room(_: Path) -> Observations:
        available = 0 if filler in node.runtime.containers else 1 << 40
        return Observations({"nodefs.available": available}, {"nodefs.available": 1 << 40})

    node.runtime.writable_layer_usage = writable_layer_usage
    kubelet.evictions.observe = room
    await node.until("the layer's removal", lambda: filler not in node.runtime.containers)
    kubelet.workers.wake_all()
    gone = await node.pod("filler", "evicted", lambda p: p["status"]["phase"] == "Failed")
    assert gone["status"]["reason"] == "Evicted"
    assert "terminated" in gone["status"]["containerStatuses"][0]["state"]
    assert node.runtime.find("c", "innocent").state is ContainerState.RUNNING


async def test_pressure_cuts_a_deleted_pods_grace_period_short_instead_of_evicting_another(node: Node) -> None:
    kubelet = await node.start(SOON)
    node.runtime.stubborn.add("c")
    await node.create("leaving", terminationGracePeriodSeconds=600)
    await node.create("innocent", {"resources": {"requests": {"memory": "64Mi"}}})
    for name in ("leaving", "innocent"):
        await node.running(name)
    await node.delete("leaving")
    await node.until("SIGTERM", lambda: node.runtime.asked("stop_container"))

    def room(_: Path) -> Observations:
        leaving = node.runtime.find("c", "leaving")
        is_low = leaving is not None and leaving.state is ContainerState.RUNNING
        return Observations({"memory.available": 0 if is_low else 1 << 30}, {"memory.available": 1 << 30})

    kubelet.evictions.observe = room
    await node.gone("leaving")
    assert node.runtime.find("c", "innocent").state is ContainerState.RUNNING


async def test_an_imagefs_threshold_applies_to_the_nodes_disk(node: Node) -> None:
    kubelet = await node.start("--eviction-hard=imagefs.available<1Ei")
    assert kubelet.evictions.conditions() == {"DiskPressure"}


async def test_hard_thresholds_are_not_allocatable(node: Node) -> None:
    hard = "--eviction-hard=memory.available<1Mi,nodefs.available<0%"
    await node.start("--node-capacity=memory=1Gi", hard)
    status = (await node.api.resource("v1", "nodes").get(node.name))["status"]
    huge_pages = sum(quantity.value(amount) for name, amount in status["capacity"].items() if "hugepages" in name)
    assert quantity.value(status["allocatable"]["memory"]) == max(0, (1023 << 20) - huge_pages)
    disk = [quantity.value(status[field]["ephemeral-storage"]) for field in ("capacity", "allocatable")]
    assert disk[0] == disk[1]
