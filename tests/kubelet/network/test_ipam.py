from ipaddress import IPv4Address
from pathlib import Path

import pytest

from minik8s.kubelet.network.ipam import AddressesExhausted, Ipam


def test_ips_are_allocated_round_robin_without_immediate_reuse(tmp_path: Path) -> None:
    ipam = Ipam(tmp_path / "addresses", "10.1.2.0/29")
    assert [str(ipam.allocate(owner)) for owner in "abc"] == ["10.1.2.2", "10.1.2.3", "10.1.2.4"]
    ipam.release("a")
    assert [str(ipam.allocate(owner)) for owner in "de"] == ["10.1.2.5", "10.1.2.6"]
    assert str(ipam.allocate("f")) == "10.1.2.2"
    with pytest.raises(AddressesExhausted, match=r"10\.1\.2\.0/29"):
        ipam.allocate("g")


def test_ip_allocation_survives_a_restart(tmp_path: Path) -> None:
    first = Ipam(tmp_path / "addresses", "10.1.2.0/24").allocate("pod")
    again = Ipam(tmp_path / "addresses", "10.1.2.0/24")
    assert again.allocate("pod") == first
    assert again.owners() == {"pod": str(first)}
    assert again.allocate("other") != first


def test_changed_pod_cidr_does_not_allocate_from_the_old_range(tmp_path: Path) -> None:
    Ipam(tmp_path / "addresses", "10.1.2.0/24").allocate("pod")
    moved = Ipam(tmp_path / "addresses", "10.9.9.0/24")
    assert moved.allocate("pod") == IPv4Address("10.9.9.2")
    moved.release("pod")
    assert moved.owners() == {}


def test_network_gateway_and_broadcast_addresses_are_never_allocated(tmp_path: Path) -> None:
    ipam = Ipam(tmp_path / "addresses", "10.1.2.0/30")
    assert str(ipam.gateway) == "10.1.2.1/30"
    assert str(ipam.allocate("only")) == "10.1.2.2"
    with pytest.raises(AddressesExhausted):
        ipam.allocate("second")
    with pytest.raises(ValueError, match="no room"):
        Ipam(tmp_path / "addresses", "10.1.2.0/31")
