"""Routes and rules as a function of the Nodes."""

from collections.abc import Iterator
from typing import Any

import pytest

from minik8s.cluster.machines.routing import apply, for_first_host, for_joined_host, remove
from minik8s.cluster.state.spec import Spec
from tests.cluster.machines.lan import Lan
from tests.security.wires import inside, run


@pytest.fixture(scope="module")
def lan() -> Iterator[Lan]:
    with Lan("first", "second") as lan:
        yield lan


def node(name: str, address: str, network: str) -> dict[str, Any]:
    addresses = [{"type": "InternalIP", "address": address}]
    return {"metadata": {"name": name}, "spec": {"podCIDR": network}, "status": {"addresses": addresses}}


JOINED = {"first": "192.168.1.1", "address": "192.168.1.2", "pods": "10.64.128.0/17"}
NODES = [
    node("node-1", "10.64.0.11", "10.64.128.0/24"),
    node("far", "192.168.1.2", "10.64.129.0/24"),
    node("further", "192.168.1.3", "10.64.130.0/24"),
]


def test_first_host_routes_to_joined_hosts_and_accepts_their_traffic() -> None:
    found = for_first_host(Spec("demo"), NODES)
    assert found.routes == {"10.64.129.0/24": "192.168.1.2", "10.64.130.0/24": "192.168.1.3"}
    sources = {rule.split()[3] for rule in found.rules if rule.startswith("-o ")}
    assert sources == {"10.64.129.0/24", "10.64.130.0/24", "192.168.1.2/32", "192.168.1.3/32"}
    assert found.end.others.keys() == {"192.168.1.2", "192.168.1.3"}
    assert "-d 10.64.129.0/24 -j REJECT --reject-with icmp-admin-prohibited" in found.rules, (
        "another cluster's pods are strangers"
    )
    assert for_first_host(Spec("demo"), NODES[:1]).rules == ()


def test_joined_host_accepts_cluster_traffic_and_rejects_the_rest() -> None:
    spec = Spec("demo", bridged=False, settings={"names": ["far"], "joined": JOINED})
    found = for_joined_host(spec, NODES)
    assert found is not None
    assert found.end.address == "10.64.129.0"
    assert found.routes == {"10.64.0.0/16": "192.168.1.1"}
    sources = {rule.split()[3] for rule in found.rules if " -s " in rule}
    assert sources == {"10.64.0.0/16", "192.168.1.1/32", "192.168.1.3/32"}
    assert " -j REJECT " in found.rules[-1]
    assert (
        for_joined_host(
            spec,
            NODES[:1],
        )
        is None
    ), "it has no network for pods yet"


def test_invalid_or_conflicting_pod_cidrs_get_no_route() -> None:
    liar = node("liar", "192.168.1.4", "10.64.128.0/24")
    liar["metadata"]["creationTimestamp"] = "2030-01-01T00:00:00Z"
    outside = node("outside", "192.168.1.5", "0.0.0.0/0")
    scribbler = node("scribbler", "192.168.1.6 -j ACCEPT", "10.64.131.0/24")
    found = for_first_host(Spec("demo"), [*NODES, liar, outside, scribbler])
    assert found.routes == for_first_host(Spec("demo"), NODES).routes
    assert not any("0.0.0.0" in rule or "192.168.1.6" in rule for rule in found.rules)


@pytest.mark.root
def test_one_nodes_invalid_address_does_not_break_other_routes(lan: Lan) -> None:
    spec, liar, honest = Spec("demo", slot=9), "10.73.129.0/24", "10.73.130.0/24"
    for claim in (lan.addresses["first"], "0.0.0.0", "127.0.0.1", "224.0.0.1", "255.255.255.255"):
        found = for_first_host(spec, [node("liar", claim, liar), node("honest", lan.addresses["second"], honest)])
        with inside(lan.namespace("first")):
            problems = apply(spec, found)
            shown = run("ip", "route")
            remove(spec, joined=False)
            assert "10.73." not in run("ip", "route")
        assert f"{honest} via {lan.addresses['second']}" in shown, claim
        assert liar not in shown
        assert len(problems) == 1
