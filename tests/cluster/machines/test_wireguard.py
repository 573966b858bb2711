"""WireGuard peers and rules, computed from the Nodes."""

from typing import Any

import pytest

from minik8s.api import hollow
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import wireguard
from minik8s.cluster.machines.routing import check_wireguard, for_first_host, for_joined_host
from minik8s.cluster.machines.topology import Topology
from minik8s.cluster.state.spec import Spec
from tests.cluster.machines.nodes import JOINED, NODES, meshed, node
from tests.cluster.specs import stored_spec

KEYS = [
    "EOr3mTpdyH+IQ/8XsPyTKT/iy7TvFKJwDXxUfm3Ga0s=",
    "xTIBA5rboUvnH4htodjb6e697QjLERt1NAB4mZqp8Dg=",
    "TrMvSoP4jYQlY6RIzBgbssQqY3vxI2Pi+y71lOWWXX0=",
]


def keyed(name: str, network: str, key: str) -> dict[str, Any]:
    made = node(name, network.replace("0/24", "1"), network)
    made["metadata"] |= {"annotations": {wireguard.KEY: key}, "creationTimestamp": "2030-01-01T00:00:00Z"}
    return made


def first(*nodes: dict[str, Any]) -> wireguard.WireGuardInterface:
    found = for_first_host(stored_spec("demo", settings={"wireguard": True}), [*NODES, *nodes])
    assert found.encrypted is not None
    assert found.routes == for_first_host(Spec("demo"), NODES).routes, "those without a key are reached as before"
    return found.encrypted


def test_a_mix_with_plain_machines_does_not_begin_among_several_control_planes() -> None:
    hollow_node = node("hollow-1", "241.0.0.1", "240.0.1.0/24")
    hollow_node["metadata"]["labels"] = {hollow.LABEL: "true"}
    unmixed = [NODES[0], hollow_node, keyed("a", "10.64.131.0/24", KEYS[0])]
    assert check_wireguard(Spec("demo"), unmixed, has_several_planes=True) == ""
    with pytest.raises(ClusterError, match="without WireGuard: far, further"):
        check_wireguard(Spec("demo"), NODES, has_several_planes=True)
    assert "far, further" in check_wireguard(Spec("demo"), NODES, has_several_planes=False)
    mixed_already = stored_spec("demo", settings={"wireguard": True})
    assert "far, further" in check_wireguard(mixed_already, NODES, has_several_planes=True)


def test_each_peers_allowed_ips_are_its_nodes_pod_cidr() -> None:
    peers = {KEYS[0]: frozenset({"10.64.140.0/24"}), KEYS[1]: frozenset({"10.64.141.0/24"})}
    assert first(keyed("a", "10.64.140.0/24", KEYS[0]), keyed("b", "10.64.141.0/24", KEYS[1])).peers == peers


def test_node_cannot_claim_another_nodes_traffic() -> None:
    honest = keyed("a", "10.64.140.0/24", KEYS[0])
    assert first(honest, keyed("liar", "10.64.129.0/24", KEYS[1])).peers.keys() == {KEYS[0]}, "it is another's network"
    assert first(honest, keyed("scribbler", "10.64.141.0/24", f"{KEYS[1]}\n[Peer]")).peers.keys() == {KEYS[0]}
    given = first(honest, keyed("thief", "10.64.141.0/24", KEYS[0])).peers
    assert given == {KEYS[0]: {"10.64.140.0/24", "10.64.141.0/24"}}, "with another's key it gives its own away"


def test_forwarding_rules_never_trust_a_source_address_alone() -> None:
    spec = stored_spec("demo", settings={"wireguard": True})
    rules = for_first_host(spec, [keyed("a", "10.64.140.0/24", KEYS[0])]).rules
    assert all(rule.startswith("-i ") for rule in rules if rule.endswith("ACCEPT"))
    there = {"key": KEYS[0], "port": 8483, "network": "10.64.140.0/24", "address": "10.64.140.1"}
    joined = stored_spec("demo", bridged=False, settings={"names": ["a"], "joined": {**JOINED, "wireguard": there}})
    found = for_joined_host(joined, [keyed("a", "10.64.140.0/24", KEYS[1]), *NODES])
    assert found is not None
    assert found.routes == {}
    assert [rule for rule in found.rules if " -s " in rule] == ["-o cbr0 -i wg-mk8s0 -s 10.64.0.0/16 -j ACCEPT"]


def test_hosts_on_one_link_peer_directly_unless_a_key_is_duplicated() -> None:
    there = {"key": KEYS[0], "port": 8483, "network": "10.64.140.0/24", "address": "10.64.140.1"}
    spec = stored_spec("demo", bridged=False, settings={"names": ["a"], "joined": {**JOINED, "wireguard": there}})
    own, other = keyed("a", "10.64.140.0/24", KEYS[1]), keyed("b", "10.64.141.0/24", KEYS[2])
    first = {KEYS[0]: "192.168.1.1:8483"}

    def dials(*nodes: dict[str, Any]) -> dict[str, str]:
        found = for_joined_host(spec, [*nodes, *NODES])
        assert found is not None
        assert found.encrypted is not None
        assert found.encrypted.peers[KEYS[0]] == {"10.64.0.0/16"}
        return dict(found.encrypted.dial)

    own["metadata"]["annotations"][wireguard.ADDRESS] = "192.168.1.2"
    assert dials(own, other) == first, "a router is before the other"
    other["metadata"]["annotations"][wireguard.ADDRESS] = "192.168.1.3"
    assert dials(own, other) == {**first, KEYS[2]: "192.168.1.3:8483"}
    for key in KEYS[1:]:
        assert dials(own, other, keyed("thief", "10.64.142.0/24", key)) == first
    del own["metadata"]["annotations"][wireguard.ADDRESS]
    assert dials(own, other) == first, "a router is before us"


def test_malformed_hub_key_or_port_is_rejected() -> None:
    for said in ("", KEYS[0], f"{KEYS[0]} x", f"{KEYS[0][:-1]} 8483"):
        with pytest.raises(ClusterError, match="configuration is invalid"):
            wireguard.parse_hub({"wireguard": said})


def test_spokes_use_the_gateways_holder_as_relay_until_they_have_shaken_hands() -> None:
    there = {"key": KEYS[0], "port": 8483, "network": "10.64.140.0/24", "address": "10.64.140.1"}
    spec = stored_spec("demo", bridged=False, settings={"names": ["a"], "joined": {**JOINED, "wireguard": there}})
    own_key = "A" * 43 + "="
    nodes = [
        meshed(keyed("a", "10.64.140.0/24", own_key), "192.168.5.2"),
        meshed(keyed("plane", "10.64.141.0/24", KEYS[1]), "192.168.1.3"),
        meshed(keyed("b", "10.64.142.0/24", KEYS[2]), "192.168.6.2"),
    ]

    def interface(topology: Topology, *more: dict[str, Any]) -> wireguard.WireGuardInterface:
        return for_joined_host(spec, [*nodes, *more], topology).encrypted

    waiting = interface(Topology("192.168.1.1"))
    assert waiting.peers == {KEYS[0]: {"10.64.0.0/16"}, KEYS[1]: set(), KEYS[2]: set()}
    assert waiting.dial[KEYS[2]] == "192.168.6.2:8483"
    relayed = interface(Topology("", "plane"))
    assert relayed.peers.keys() == {KEYS[1], KEYS[2]}
    assert relayed.peers[KEYS[1]] >= {"10.64.141.0/24", "10.64.142.0/24", "10.64.0.10/32"}
    direct = interface(Topology("", "plane", frozenset(KEYS)))
    assert direct.peers[KEYS[2]] == {"10.64.142.0/24"}
    assert "10.64.142.0/24" not in direct.peers[KEYS[1]]
    assert not direct.dial, "the endpoint of a session may be a NAT's"
    thief = meshed(keyed("thief", "10.64.143.0/24", KEYS[1]), "192.168.7.2")
    assert interface(Topology("", "plane"), thief).dial[KEYS[1]] == "192.168.1.3:8483"
