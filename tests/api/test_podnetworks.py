"""Resolving conflicting pod CIDR claims of Nodes."""

from ipaddress import IPv4Network
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from minik8s.api.podnetworks import claimed, granted

CLUSTER = IPv4Network("10.1.0.0/16")


def node(name: str, cidr: str, created: str = "", **spec: Any) -> dict[str, Any]:
    return {"metadata": {"name": name, "creationTimestamp": created}, "spec": {"podCIDR": cidr, **spec}}


def test_dual_stack_node_yields_its_ipv4_cidr_by_default() -> None:
    assert claimed(node("a", "fd00::/64", podCIDRs=["fd00::/64", "10.1.1.0/24"])) == IPv4Network("10.1.1.0/24")


def test_invalid_and_out_of_range_cidrs_are_rejected() -> None:
    nodes = [
        node("a", ""),
        node("b", "10.1.1.0/24\n"),
        node("c", "10.2.0.0/24"),
        node("d", "0.0.0.0/0"),
        {"metadata": {}},
    ]
    assert granted(nodes, CLUSTER) == {}


def test_older_node_wins_an_overlap_unless_the_other_is_named_first() -> None:
    old, new = node("z", "10.1.1.0/24", "2026-01-01T00:00:00Z"), node("a", "10.1.1.0/25", "2026-01-02T00:00:00Z")
    assert granted([new, old], CLUSTER) == {"z": IPv4Network("10.1.1.0/24")}
    assert granted([new, old], CLUSTER, first="a") == {"a": IPv4Network("10.1.1.0/25")}


@given(st.lists(st.tuples(st.integers(0, 63), st.integers(26, 32)), max_size=12))
def test_granted_cidrs_never_overlap_and_only_overlaps_are_rejected(claims: list[tuple[int, int]]) -> None:
    networks = [IPv4Network((int(CLUSTER.network_address) + at, length), strict=False) for at, length in claims]
    found = granted([node(f"{n:02}", str(network)) for n, network in enumerate(networks)], CLUSTER)
    for number, network in enumerate(networks):
        before = [found[name] for name in found if name < f"{number:02}"]
        assert (f"{number:02}" in found) == (not any(network.overlaps(other) for other in before))
