"""ClusterIP ranges: which addresses can be requested, and which are chosen at random."""

import pytest

from minik8s.apiserver.allocators.addresses import AddressRange, NotInRange, ranges


def test_random_cluster_ips_avoid_the_lower_part_of_the_range() -> None:
    addresses = AddressRange("10.96.0.0/24")
    drawn = {addresses.choose(lambda a: False) for _ in range(300)}
    assert all(int(str(a).rpartition(".")[2]) > 16 for a in drawn)


def test_lower_part_of_the_range_is_used_when_the_upper_part_is_full() -> None:
    addresses = AddressRange("10.0.0.0/28")
    taken: set[str] = set()
    while (address := addresses.choose(taken.__contains__)) is not None:
        assert address not in taken
        taken.add(address)
    assert len(taken) == 14, "neither the network's own address nor broadcast"


@pytest.mark.parametrize("address", ["10.96.0.0", "10.96.0.255", "10.95.255.255", "::1"])
def test_address_outside_the_service_cidr_is_rejected(address: str) -> None:
    with pytest.raises(NotInRange, match=r"The range of valid IPs is 10.96.0.0/24"):
        AddressRange("10.96.0.0/24").check(address)


def test_service_cidr_without_usable_addresses_is_rejected() -> None:
    with pytest.raises(ValueError, match="too small"):
        AddressRange("10.0.0.0/32")


def test_there_is_a_range_for_each_family_and_ipv6_has_no_broadcast() -> None:
    found = ranges("10.96.0.0/24, fd00:10:96::/112")
    assert list(found) == ["IPv4", "IPv6"]
    found["IPv6"].check("fd00:10:96::ffff")
    drawn = found["IPv6"].choose(lambda address: False)
    assert drawn is not None
    found["IPv6"].check(drawn)
    for wrong, why in (
        ("10.0.0.0/24,10.1.0.0/24", "must be of different IP family"),
        ("10.0.0.0/24,fd00::/112,fd01::/112", "must not contain more than two entries"),
    ):
        with pytest.raises(ValueError, match=why):
            ranges(wrong)
