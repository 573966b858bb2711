import ipaddress
from types import SimpleNamespace
from typing import cast

import pytest

from minik8s.controllers.nodeipam import CidrSet, NodeIpamController, pod_cidrs
from minik8s.kubeclient import Informer
from tests.controllers.objects import node


def cidrs(network: str = "10.244.0.0/22", prefix: int = 24) -> CidrSet:
    return CidrSet(ipaddress.ip_network(network), prefix)


def test_each_subnet_is_allocated_once_until_exhaustion() -> None:
    pool = cidrs()
    assert [pool.allocate() for _ in range(5)] == [
        "10.244.0.0/24",
        "10.244.1.0/24",
        "10.244.2.0/24",
        "10.244.3.0/24",
        None,
    ]


def test_existing_node_cidrs_are_not_reallocated_after_a_restart() -> None:
    pool = cidrs()
    pool.occupy("10.244.0.0/24")
    pool.occupy("10.244.2.128/25")
    assert [pool.allocate(), pool.allocate(), pool.allocate()] == ["10.244.1.0/24", "10.244.3.0/24", None]


def test_released_subnet_is_reused_but_not_immediately() -> None:
    pool = cidrs()
    first = pool.allocate()
    assert first
    pool.release(first)
    assert pool.allocate() == "10.244.1.0/24"
    assert [pool.allocate() for _ in range(3)] == ["10.244.2.0/24", "10.244.3.0/24", first]


def test_the_service_network_is_left_out_when_it_overlaps() -> None:
    pool = cidrs("10.0.0.0/8", 24)
    pool.occupy("10.0.0.0/16")
    assert pool.allocate() == "10.1.0.0/24"


def test_cidr_outside_the_cluster_network_occupies_no_subnet() -> None:
    pool = cidrs()
    pool.occupy("192.168.0.0/16")
    pool.occupy("fd00::/64")
    assert pool.allocate() == "10.244.0.0/24"


def test_ipv6_network_is_split_into_prefix_64_subnets() -> None:
    pool = cidrs("fd00:10::/56", 64)
    assert [pool.allocate(), pool.allocate()] == ["fd00:10::/64", "fd00:10:0:1::/64"]


def test_a_mask_bigger_than_the_network_is_refused() -> None:
    with pytest.raises(ValueError, match="node-cidr-mask-size 16"):
        cidrs("10.244.0.0/22", 16)


def test_both_pod_cidr_and_pod_cidrs_fields_are_read() -> None:
    assert pod_cidrs(node(podCIDR="10.0.0.0/24")) == ["10.0.0.0/24"]
    assert pod_cidrs(node(podCIDR="a", podCIDRs=["a", "b"])) == ["a", "b"]
    assert pod_cidrs(node()) == []


def test_deleting_a_node_does_not_release_subnets_of_other_nodes() -> None:
    """A node may register with any podCIDR; releasing all of it would give a new node another's subnet."""
    loop = NodeIpamController.__new__(NodeIpamController)
    loop.sets, loop._reserved = [cidrs("10.0.0.0/22")], {"new": ["10.0.1.0/24"]}
    liar, honest = node(podCIDR="10.0.0.0/22"), node(podCIDR="10.0.0.0/24")
    loop.nodes = cast(Informer, SimpleNamespace(list=lambda: [honest]))
    for seen in (honest, liar):
        loop._occupy_or_enqueue(seen)
    loop._deleted(liar)
    assert [loop._allocate(node()) for _ in range(2)] == [["10.0.2.0/24"], ["10.0.3.0/24"]]
    assert loop.sets[0].allocate() is None
