"""Dividing a Service's endpoints among zones."""

import math
from collections import Counter
from random import Random

import pytest

from minik8s.controllers.util.topologyhints import ZONE, NoHints, add_hints


def node(zone, cpu="1", ready="True", **labels):
    status = {"allocatable": {"cpu": cpu}, "conditions": [{"type": "Ready", "status": ready}]}
    return {"metadata": {"labels": {ZONE: zone, **labels}}, "status": status}


def hinted(zones, nodes):
    """Return the hinted zone of each endpoint; ``zones`` has a letter for each."""
    endpoints = [{"addresses": [f"10.0.0.{number:03}"], "zone": zone} for number, zone in enumerate(zones)]
    add_hints(endpoints, nodes)
    return "".join(entry["hints"]["forZones"][0]["name"] for entry in endpoints)


@pytest.mark.parametrize(
    ("zones", "nodes", "expected"),
    [
        ("abc", [node("a"), node("b"), node("c")], "abc"),
        ("aaaa", [node("a"), node("b")], "aabb"),
        ("aabb", [node("a", "3"), node("b")], "aaba"),
        ("aaabb", [node("a"), node("b")], None),  # one of two endpoints would get a quarter too much
        ("ac", [node("a"), node("b"), node("c", ready="False")], "ab"),
        ("ab", [node("a"), node("b"), node("", **{"node-role.kubernetes.io/control-plane": ""})], "ab"),
        ("ab", [node("a"), node("b"), node("")], None),
        ("ab", [node("a"), node("b"), node("c")], None),
        ("aa", [node("a")], None),
        (["a", ""], [node("a"), node("b")], None),
    ],
)
def test_hints_follow_the_zones_cpus(zones, nodes, expected):
    if expected:
        assert hinted(zones, nodes) == expected
    else:
        with pytest.raises(NoHints):
            hinted(zones, nodes)


def test_no_zone_is_overloaded_wherever_the_endpoints_are():
    random = Random(0)
    for _ in range(200):
        cpus = {zone: random.randint(1, 8) for zone in "abc"}
        zones = random.choices("abcd", k=random.randint(20, 40))
        counts = Counter(hinted(zones, [node(zone, str(cpu)) for zone, cpu in cpus.items()]))
        assert set(counts) == set(cpus)
        for zone, cpu in cpus.items():
            assert counts[zone] >= math.ceil(len(zones) * cpu / sum(cpus.values()) / 1.2)


@pytest.mark.simulation(nodes=2)
def test_slices_have_hints_while_every_node_has_a_zone(simulated_cluster):
    run, client = simulated_cluster.run, simulated_cluster.client
    labels = {"app": "web"}
    metadata = {"name": "web", "annotations": {"service.kubernetes.io/topology-mode": "Auto"}}
    service = {"metadata": metadata, "spec": {"selector": labels, "ports": [{"port": 80}]}}
    run(client.resource("v1", "services").create(service, "default"))
    nodes = [each["metadata"]["name"] for each in run(client.resource("v1", "nodes").list())["items"]]
    for name in nodes:
        spec = {"nodeName": nodes[0], "containers": [{"name": "app", "image": "app:1"}]}
        run(
            client.resource("v1", "pods").create(
                {"metadata": {"name": name, "labels": labels}, "spec": spec}, "default"
            )
        )

    def hints():
        simulated_cluster.sleep(30)
        slices = client.resource("discovery.k8s.io/v1", "endpointslices")
        [only] = run(slices.list("default", label_selector="kubernetes.io/service-name=web"))["items"]
        return sorted(str(entry.get("hints")) for entry in only["endpoints"])

    assert hints() == [str({"forZones": [{"name": zone}]}) for zone in ("zone-1", "zone-2")]
    run(client.resource("v1", "nodes").patch(nodes[1], {"metadata": {"labels": {ZONE: None}}}))
    assert hints() == ["None", "None"]
    reasons = {event["reason"] for event in run(client.resource("v1", "events").list("default"))["items"]}
    assert {"TopologyAwareHintsDisabled", "TopologyAwareHintsEnabled"} <= reasons
