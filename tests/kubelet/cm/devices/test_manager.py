"""A kubelet gives its pods the devices of a plugin, over real sockets."""

import pytest

from minik8s.kubelet.cm.devices import allocations, manager
from minik8s.kubelet.cm.devices.proto import devices_pb2 as pb
from minik8s.kubelet.criapi import Device, Mount
from minik8s.kubelet.plugins.handler import DriverError
from tests.kubelet.cm.devices.plugin import RESOURCE, DevicePlugin, call, pod_resources
from tests.kubelet.conftest import state

pytestmark = pytest.mark.linux


@pytest.fixture
async def plugin(node, tmp_path):
    """Start the kubelet, and yield a plugin that is not started yet."""
    made = DevicePlugin(tmp_path / "root")
    await node.start()
    yield made
    await node.kill()
    await made.stop()


def using(count, name="c", **fields):
    return {"name": name, "image": "busybox:1", "resources": {"limits": {RESOURCE: str(count)}}, **fields}


def lamps(node, pod, container="c"):
    return dict(node.runtime.configs[node.runtime.find(container, pod).id].envs)["LAMPS"]


async def offers(node, capacity, allocatable):
    async def is_reported():
        status = (await node.api.resource("v1", "nodes").get(node.name))["status"]
        return [status[key].get(RESOURCE) for key in ("capacity", "allocatable")] == [str(capacity), str(allocatable)]

    await node.until(f"{allocatable} of {capacity} devices are allocatable", is_reported)


async def waits(node, name, why):
    waiting = {"reason": "DeviceUnavailable", "message": f"cannot allocate {RESOURCE}: {why}"}
    await node.pod(name, why, lambda pod: state(pod).get("waiting") == waiting)


async def is_rejected(node, name, why):
    pod = await node.pod(name, "rejected", lambda pod: pod["status"]["phase"] == "Failed")
    assert pod["status"]["reason"] == "UnexpectedAdmissionError"
    assert why in pod["status"]["message"]


async def test_a_plugins_variables_are_expanded_in_the_command_arguments_and_sub_paths(node, plugin):
    await plugin.start()
    await offers(node, 3, 3)
    container = using(
        1,
        command=["light", "$(LAMPS)"],
        args=["$(MODE)", "$$(LAMPS)"],
        env=[{"name": "MODE", "value": "pod"}, {"name": "COPY", "value": "$(LAMPS)"}],
        volumeMounts=[{"name": "data", "mountPath": "/data", "subPathExpr": "lamp-$(LAMPS)"}],
    )
    await node.create("one", container, volumes=[{"name": "data", "emptyDir": {}}])
    await node.running("one")
    (config,) = node.runtime.configs.values()
    assert [*config.command, *config.args] == ["light", "a", "pod", "$(LAMPS)"]
    assert dict(config.envs)["COPY"] == "$(LAMPS)"
    assert list(node.kubelet.layout.pods.glob("*/volumes/*/data/lamp-a"))


async def test_a_container_gets_what_the_plugin_returns_and_agents_can_list_it(node, plugin):
    plugin.options = {"pre_start_required": True, "get_preferred_allocation_available": True}
    plugin.response = {
        "devices": [{"container_path": "/dev/lamp", "host_path": "/dev/null", "permissions": "rw"}] * 2,
        "mounts": [{"container_path": "/lamp", "host_path": "/var/lib/kubelet/plugins", "read_only": True}],
        "cdi_devices": [{"name": "x.org/lamp=1"}],
        "annotations": {"cdi.k8s.io/lamps": "x.org/lamp=2"},
    }
    await plugin.start()
    await offers(node, 3, 3)
    await node.create("one", using(2, env=[{"name": "MODE", "value": "pod"}]))
    await node.running("one")
    (config,) = node.runtime.configs.values()
    assert {("LAMPS", "bc"), ("MODE", "pod")} <= set(config.envs)
    assert config.devices == [Device("/dev/lamp", "/dev/null", "rw")]
    assert Mount("/lamp", str(plugin.kubelet / "plugins"), True) in config.mounts
    assert config.cdi_devices == ["x.org/lamp=1", "x.org/lamp=2"]
    assert plugin.calls("PreStartContainer") == [pb.DeviceIDs(ids=["b", "c"])]

    def entries(*ids):
        return [
            pb.ContainerDevices(resource_name=RESOURCE, device_ids=[i], topology={"nodes": [{"id": 1}]}) for i in ids
        ]

    def ask(method, response_type):
        return call(plugin.kubelet / "pod-resources", f"/v1.PodResourcesLister/{method}", pb.Empty(), response_type)

    pod = await pod_resources(plugin.kubelet, pod_name="one", pod_namespace=node.namespace)
    assert pod.containers == [pb.ContainerResources(name="c", devices=entries("b", "c"))]
    assert (await ask("List", pb.ListPodResourcesResponse)).pod_resources == [pod]
    assert (await ask("GetAllocatableResources", pb.AllocatableResourcesResponse)).devices == entries("a", "b", "c")
    with pytest.raises(DriverError, match="pod one in namespace other not found"):
        await pod_resources(plugin.kubelet, pod_name="one", pod_namespace="other")


async def test_allocations_survive_restarts_of_the_kubelet_and_the_plugin(node, plugin):
    await plugin.start()
    await offers(node, 3, 3)
    await node.create("one", using(2))
    await node.running("one")
    await node.kill()
    await node.start()
    assert not plugin.endpoint.exists()
    await offers(node, 3, 0)
    node.runtime.exit(node.runtime.find("c", "one").id, 1)
    await node.until("it restarts without the plugin", lambda: node.runtime.find("c", "one").metadata.attempt)
    await node.create("early", using(1))
    await is_rejected(node, "early", "no healthy devices present")
    await plugin.stop()
    await plugin.start()
    await offers(node, 3, 3)
    await node.create("two", using(1))
    await node.running("two")
    assert (lamps(node, "one"), lamps(node, "two"), len(plugin.calls("Allocate"))) == ("ab", "c", 2)

    await node.delete("one")
    await node.gone("one")
    await node.kill()  # a reboot
    await plugin.stop()
    node.runtime.containers.clear()
    node.runtime.sandboxes.clear()
    await node.start()
    await waits(node, "two", "its device plugin is not running on this node")
    await plugin.start()
    await offers(node, 3, 3)
    await node.create("three", using(2))
    await node.running("three")
    await node.running("two")
    assert (lamps(node, "three"), lamps(node, "two"), len(plugin.calls("Allocate"))) == ("ab", "c", 4)


async def test_a_new_pod_is_rejected_for_unhealthy_devices_or_a_failing_plugin(node, plugin):
    await plugin.listen()
    await plugin.announce()  # through plugins_registry
    await offers(node, 3, 3)
    plugin.report(a="Unhealthy", b="Unhealthy")
    await offers(node, 3, 1)
    await node.create("early", using(2))
    await is_rejected(node, "early", "Requested: 2, Available: 1")
    plugin.broken["Allocate"] = "no power"
    plugin.report(b="Healthy")
    await offers(node, 3, 2)
    await node.create("dark", using(2))
    await is_rejected(node, "dark", "Allocate failed due to rpc error: code = Internal desc = no power")
    plugin.broken.clear()
    await node.create("one", using(2))
    await node.running("one")
    assert lamps(node, "one") == "bc"
    await node.create("too-many", using(2))
    await is_rejected(node, "too-many", "Requested: 2, Available: 0")
    plugin.report(b="Unhealthy")
    await offers(node, 3, 1)
    plugin.report(a="Healthy")
    await offers(node, 3, 2)
    await node.create("last", using(1))  # the unhealthy device that a pod holds is not counted twice
    await node.running("last")


async def test_a_container_that_has_had_devices_waits_for_a_failing_plugin(node, plugin):
    await plugin.start()
    await offers(node, 3, 3)
    await node.create("one", using(1))
    await node.running("one")
    plugin.broken["Allocate"] = "no power"
    plugin.report(a="Unhealthy")
    await offers(node, 3, 2)
    node.runtime.exit(node.runtime.find("c", "one").id, 1)
    await waits(node, "one", "rpc error: code = Internal desc = no power")
    plugin.broken.clear()
    await plugin.register()  # it replaces itself
    await node.running("one")
    assert lamps(node, "one") == "b"


async def test_the_devices_of_an_init_container_are_reused_and_a_sidecars_are_not(node, plugin):
    await plugin.start()
    await offers(node, 3, 3)
    await node.create("one", using(2), initContainers=[using(2, "init"), using(1, "side", restartPolicy="Always")])
    await node.pod("one", "initializing", lambda pod: "running" in state(pod, "init"))
    node.runtime.exit(node.runtime.find("init").id)
    await node.running("one")
    assert [lamps(node, "one", name) for name in ("init", "side", "c")] == ["ab", "a", "bc"]


async def test_a_plugin_that_stays_away_is_forgotten(node, plugin, monkeypatch):
    await plugin.start()
    await offers(node, 3, 3)
    await plugin.stop()
    await offers(node, 3, 0)
    monkeypatch.setattr(manager, "GRACE_SECONDS", 0)

    def is_forgotten():
        node.kubelet.node_state.request_update()
        return not node.kubelet.layout.device_allocations.exists()

    await node.until("the checkpoint is removed", is_forgotten)
    await offers(node, 0, 0)


async def test_bad_registrations_are_refused(plugin):
    for fields, message in (
        ({"version": "v2"}, "version v2 is not supported"),
        ({"resource_name": "cpu"}, '"cpu" is invalid'),
        ({"resource_name": "a.org/b/c"}, "is invalid"),
        ({"endpoint": "../other.sock"}, "is not a socket in device-plugins"),
    ):
        with pytest.raises(DriverError, match=message):
            await plugin.register(**fields)


async def test_a_socket_of_another_user_is_explained_unless_the_runtime_can_chown_it(node, plugin, monkeypatch):
    await plugin.listen()
    forbidden = {plugin.endpoint}
    monkeypatch.setattr("os.access", lambda path, *_, **__: path not in forbidden)
    with pytest.raises(DriverError, match="give the plugin runAsUser"):
        await plugin.register()

    async def chown_to_kubelet(file):
        forbidden.remove(file)

    node.runtime.chown_to_kubelet = chown_to_kubelet
    await plugin.register()
    assert not forbidden


def test_a_corrupt_checkpoint_is_reported(tmp_path, caplog):
    (tmp_path / "state").write_text('{"a.org/b": [')
    assert allocations.load(tmp_path / "state") == {}
    assert "is corrupt" in caplog.text


async def test_pod_status_follows_the_health_of_its_devices(node, plugin):
    async def shows(**health):
        expected = [{"name": RESOURCE, "resources": [{"resourceID": k, "health": v} for k, v in health.items()]}]
        await node.pod(
            "one",
            str(health),
            lambda p: p["status"]["containerStatuses"][0].get("allocatedResourcesStatus") == expected,
        )

    await plugin.start()
    await offers(node, 3, 3)
    await node.create("one", using(2))
    await node.running("one")
    await shows(a="Healthy", b="Healthy")
    plugin.report(b="Unhealthy")
    await shows(a="Healthy", b="Unhealthy")
