"""DRA scheduling: which node a pod gets, and which devices its claims get."""

from typing import Any

import pytest

from minik8s.api import resourceclaims
from minik8s.apimachinery.meta import Object
from tests.scheduler.plugins.devices import DRIVER, DeviceCluster, asks, cel


def device(name: str, *, memory: str = "8Gi", taints: Any = None, consumes: Any = None, **attributes: Any) -> Object:
    kinds = {str: "string", int: "int", bool: "bool"}
    found: Object = {"name": name, "capacity": {"memory": {"value": memory}}}
    found["attributes"] = {key: {kinds[type(value)]: value} for key, value in attributes.items()}
    if taints:
        found["taints"] = taints
    if consumes:
        found["consumesCounters"] = [{"counterSet": "chip", "counters": {"slots": {"value": consumes}}}]
    return found


@pytest.fixture
def machines() -> DeviceCluster:
    return DeviceCluster()


def test_a_pod_goes_where_its_device_is_and_the_next_one_waits(machines: DeviceCluster) -> None:
    machines.offer(device("gpu-0"))
    machines.claim("one")
    machines.claim("two")
    where, (allocation,) = machines.give("one")
    assert where == "a"
    only = {"key": "metadata.name", "operator": "In", "values": ["a"]}
    assert allocation == {
        "devices": {"results": [{"request": "gpu", "driver": DRIVER, "pool": "a", "device": "gpu-0"}]},
        "nodeSelector": {"nodeSelectorTerms": [{"matchFields": [only]}]},
    }
    assert machines.why("two") == "0/2 nodes are available: 2 cannot allocate all claims."
    assert machines.why("one") == (
        "0/2 nodes are available: resource claim default/one is in the process of being allocated."
    )


def test_missing_claims_and_classes_are_reported_with_upstreams_messages(machines: DeviceCluster) -> None:
    machines.claim("odd", asks(deviceClassName="tpu"))
    assert machines.why("odd") == "0/2 nodes are available: request gpu: device class tpu does not exist."
    assert machines.why("lost") == '0/2 nodes are available: could not find ResourceClaim "default/lost".'


def test_class_and_claim_selectors_both_apply(machines: DeviceCluster) -> None:
    machines.device_class("big", f'device.capacity["{DRIVER}"].memory.compareTo(quantity("16Gi")) >= 0')
    machines.offer(
        device("small", model="x"), device("old", memory="16Gi", model="w"), device("new", memory="32Gi", model="x")
    )
    selectors = [cel(f'device.attributes["{DRIVER}"].model == "x"')]
    machines.claim("one", asks(deviceClassName="big", selectors=selectors))
    assert machines.got("one") == ["new"]


def test_selector_error_on_one_node_keeps_the_pod_off_all(machines: DeviceCluster) -> None:
    machines.offer(device("plain"))
    machines.offer(device("fitting", model="x"), nodeName="b")
    machines.claim("one", asks(selectors=[cel(f'device.attributes["{DRIVER}"].model == "x"')]))
    assert (
        "claim default/one: selector #0 on device gpu.example.com/a/plain: CEL runtime error: no such key: model"
        in machines.why("one")
    )


def test_invalid_pool_rules_out_only_its_node(machines: DeviceCluster) -> None:
    machines.offer(device("twice"), count=2)
    machines.offer(device("twice"), count=2, part=1)
    machines.claim("one")
    assert "1 invalid resource pools were encountered" in machines.why("one")
    machines.offer(device("sound"), nodeName="b")
    assert machines.got("one") == ["sound"]


def test_allocator_backtracks_when_a_later_request_finds_no_device(machines: DeviceCluster) -> None:
    machines.offer(device("any-0", board=0), device("any-1", board=1), device("nic", board=1, nic=True))
    chooses = [cel(f'has(device.attributes["{DRIVER}"].nic) == %s')]
    gpu, nic = ([cel(chooses[0]["cel"]["expression"] % wanted)] for wanted in ("false", "true"))
    same = [{"matchAttribute": f"{DRIVER}/board"}]
    machines.claim("pair", asks("gpu", selectors=gpu), asks("nic", selectors=nic), constraints=same)
    assert machines.got("pair") == ["any-1", "nic"]
    apart = [{"distinctAttribute": f"{DRIVER}/board", "requests": ["gpu"]}]
    machines.claim("apart", asks("gpu", count=2), constraints=apart)
    machines.devices.assumed.clear()
    machines.devices.count("default/pair")
    assert machines.got("apart") == ["any-0", "any-1"]


def test_allocation_mode_all_needs_free_devices_and_a_complete_pool(machines: DeviceCluster) -> None:
    machines.offer(device("gpu-0"), device("gpu-1"))
    everything = {"name": "all", "exactly": {"deviceClassName": "gpu", "allocationMode": "All"}}
    machines.claim("all", everything)
    machines.claim("one")
    assert machines.got("all") == ["gpu-0", "gpu-1"]
    machines.devices.assumed.clear()
    machines.devices.count("default/all")
    machines.give("one")
    assert "2 cannot allocate all claims" in machines.why("all")
    machines.offer(device("gpu-0"), count=2, generation=2)
    assert "asks for all devices, but resource pool gpu.example.com/a is currently being updated" in machines.why("all")


def test_first_available_subrequest_is_allocated_with_its_configuration(machines: DeviceCluster) -> None:
    opaque = {"opaque": {"driver": DRIVER, "parameters": {"mode": "shared"}}}
    machines.device_class(
        "huge", f'device.capacity["{DRIVER}"].memory.isGreaterThan(quantity("64Gi"))', config=[opaque]
    )
    machines.device_class("fair", config=[opaque])
    machines.offer(device("gpu-0"))
    one = {"allocationMode": "ExactCount", "count": 1}
    alternatives = [{"name": name, "deviceClassName": name, **one} for name in ("huge", "fair")]
    config = [{**opaque, "requests": [f"gpu/{name}"]} for name in ("huge", "fair")]
    machines.claim("either", {"name": "gpu", "firstAvailable": alternatives}, config=config)
    _, (allocation,) = machines.give("either")
    assert allocation["devices"]["results"][0]["request"] == "gpu/fair"
    assert allocation["devices"]["config"] == [{"source": "FromClass", **opaque}, {"source": "FromClaim", **opaque}]


@pytest.mark.parametrize(("better", "worse"), ["ab", "ba"])
def test_node_with_an_earlier_alternative_is_preferred(machines: DeviceCluster, better: str, worse: str) -> None:
    machines.offer(device("gpu-0"), device("gpu-1"), nodeName=better)
    machines.offer(device("gpu-0"), nodeName=worse)
    machines.run("filler", on=better, requests={"cpu": "500m"})
    exact = {"deviceClassName": "gpu", "allocationMode": "ExactCount"}
    alternatives = [{"name": "two", "count": 2, **exact}, {"name": "one", "count": 1, **exact}]
    machines.claim("either", {"name": "gpu", "firstAvailable": alternatives})
    assert machines.give("either")[0] == better


def test_tainted_device_is_allocated_only_with_a_toleration(machines: DeviceCluster) -> None:
    machines.offer(device("gpu-0", taints=[{"key": "hot", "effect": "NoSchedule"}]), device("gpu-1"))
    rule = {"deviceSelector": {"driver": DRIVER, "device": "gpu-1"}, "taint": {"key": "broken", "effect": "NoExecute"}}
    machines.show(machines.devices.taint_rules, "DeviceTaintRule", "broken", spec=rule)
    machines.claim("one")
    machines.claim("brave", asks(tolerations=[{"key": "broken", "operator": "Exists"}]))
    assert "2 cannot allocate all claims" in machines.why("one")
    assert machines.got("brave") == ["gpu-1"]


def test_admin_access_allocates_devices_that_are_in_use(machines: DeviceCluster) -> None:
    machines.offer(device("gpu-0"))
    machines.claim("one")
    machines.claim("admin", asks(adminAccess=True))
    machines.give("one")
    _, (allocation,) = machines.give("admin")
    assert allocation["devices"]["results"][0]["adminAccess"] is True


def test_network_attached_devices_are_usable_only_from_selected_nodes(machines: DeviceCluster) -> None:
    in_zone = {"key": "zone", "operator": "In", "values": ["z"]}
    selector = {"nodeSelectorTerms": [{"matchExpressions": [in_zone]}]}
    machines.offer(device("far"), pool="zonal", nodeSelector=selector)
    machines.claim("one")
    where, (allocation,) = machines.give("one")
    assert (where, allocation["nodeSelector"]) == ("b", selector)
    machines.offer({**device("anywhere"), "allNodes": True}, pool="mixed", perDeviceNodeSelection=True)
    machines.claim("two")
    assert "nodeSelector" not in machines.give("two")[1][0]


def test_only_the_newest_generation_of_a_pool_counts(machines: DeviceCluster) -> None:
    machines.offer(device("old"))
    machines.claim("one")
    machines.offer(device("new"), generation=2)
    assert machines.got("one") == ["new"]


def test_partitionable_devices_share_their_counters(machines: DeviceCluster) -> None:
    counters = [{"name": "chip", "counters": {"slots": {"value": "4"}}}]
    machines.offer(pool="chip", count=2, nodeName="a", sharedCounters=counters)
    parts = [device(f"part-{size}-{number}", consumes=str(size)) for size in (3, 2) for number in (0, 1)]
    machines.offer(*parts, pool="chip", count=2, nodeName="a", part=1)
    for name in ("one", "two", "three"):
        machines.claim(name)
    assert machines.got("one") == ["part-3-0"]
    assert "cannot allocate" in machines.why("two")
    machines.devices.assumed.clear()
    machines.devices.count("default/one")
    machines.claim("halves", asks(count=2))
    assert machines.got("halves") == ["part-2-0", "part-2-1"]


def test_several_claims_share_a_devices_consumable_capacity(machines: DeviceCluster) -> None:
    """Requests are rounded as the policy says; shared counters are consumed only once."""
    policy = {"default": "1Gi", "validRange": {"min": "1Gi", "max": "6Gi", "step": "1Gi"}}
    capacity = {"memory": {"value": "8Gi", "requestPolicy": policy}, "cores": {"value": "4"}}
    shared = {**device("shared", consumes="2"), "allowMultipleAllocations": True, "capacity": capacity}
    chip = [{"name": "chip", "counters": {"slots": {"value": "2"}}}]
    machines.offer(pool="chip", count=2, nodeName="a", sharedCounters=chip)
    machines.offer(shared, device("other", consumes="1"), pool="chip", count=2, nodeName="a", part=1)

    def wants(**amounts: str) -> Object:
        return asks(capacity={"requests": amounts})

    machines.claim("two", wants(memory="2500Mi", cores="1"), {**wants(cores="1"), "name": "second"})
    (allocation,) = machines.give("two")[1]
    results = resourceclaims.results(allocation)
    assert [r["consumedCapacity"] for r in results] == [
        {"memory": "3Gi", "cores": "1"},
        {"memory": "1Gi", "cores": "1"},
    ]
    assert len({r["shareID"] for r in results}) == 2
    for name, amounts, there in (
        ("much", {"memory": "5Gi", "cores": "1"}, False),
        ("rest", {"memory": "4Gi", "cores": "2"}, True),
        ("none", {"memory": "1Gi", "cores": "1"}, False),
        ("strange", {"wheels": "1"}, False),
    ):
        machines.claim(name, wants(**amounts))
        if there:
            assert machines.got(name) == ["shared"]
        else:
            assert "cannot allocate all claims" in machines.why(name)


def test_allocation_search_stops_when_its_budget_is_exhausted(
    machines: DeviceCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An expensive claim must not block the scheduling of other pods."""
    monkeypatch.setattr("minik8s.scheduler.plugins.devices.allocator.LIMIT", 50_000)
    machines.offer(*(device(f"gpu-{n}", n=n) for n in range(40)))
    same = [{"matchAttribute": f"{DRIVER}/n", "requests": ["last"]}]
    machines.claim("hard", *(asks(f"r{n}") for n in range(20)), asks("last", count=2), constraints=same)
    assert "2 timed out trying to allocate devices" in machines.why("hard")
