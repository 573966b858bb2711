"""Address allocation from a pool."""

from ipaddress import IPv4Address, IPv4Network

import pytest

from minik8s.apimachinery.addresspool import AddressPool, Unavailable


def test_every_service_has_an_address_of_its_own_and_keeps_it() -> None:
    pool = AddressPool(IPv4Network("10.64.1.0/30"))
    first, second = (pool.claim(name, "", None) for name in ("a/web", "b/web"))
    assert {str(first), str(second)} == {"10.64.1.1", "10.64.1.2"}
    assert pool.claim("a/web", "", None) == first
    with pytest.raises(Unavailable, match="every address of the pool"):
        pool.claim("c/web", "", None)
    assert pool.release("a/web") == first
    assert pool.claim("c/web", "", None) == first
    assert pool.release("nobody") is None


def test_service_keeps_the_address_in_its_status() -> None:
    pool = AddressPool(IPv4Network("10.64.1.0/24"))
    had = IPv4Address("10.64.1.77")
    assert pool.claim("a/web", "", had) == had
    assert pool.claim("b/web", "", had) != had, "whoever says so second is wrong"
    assert pool.claim("c/web", "", IPv4Address("192.0.2.1")) in IPv4Network("10.64.1.0/24")


def test_specific_address_can_be_requested() -> None:
    pool = AddressPool(IPv4Network("10.64.1.0/24"))
    pool.claim("a/web", "", None)
    assert str(pool.claim("a/web", "10.64.1.9", None)) == "10.64.1.9"
    assert str(pool.claim("b/web", "", None)) == "10.64.1.1", "the first one is free again"
    for wish, why in (
        ("10.64.1.9", "in use"),
        ("192.0.2.1", "not in the pool"),
        ("10.64.1.255", "not in"),
        ("x", "not in"),
    ):
        with pytest.raises(Unavailable, match=why):
            pool.claim("b/web", wish, None)
