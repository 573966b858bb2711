"""Strict validation of IP addresses and CIDRs, with upstream's cases."""

import pytest

from minik8s.api.validation.address_rules import validate_cidr, validate_ip
from tests.apiserver.registry.made import create, service, strategy_of, update, update_refusals
from tests.apiserver.registry.policies import network_policy


@pytest.mark.parametrize(
    ("addresses", "why"),
    [
        ("1.2.3.4 0.0.0.0 255.255.255.255 1234::abcd :: 0:0:0:0:0:0:0:0 0001:002:03:4:: 1234::ABCD", ""),
        ("1.1.1.01 010.0.0.1", "must not have leading 0s"),
        ("::ffff:1.1.1.1", "must not be an IPv4-mapped IPv6 address"),
        (
            "a myhost.mydomain 1.2.3.0/24 1.2.3.400 -1.0.0.0 2001:db8::10005 1.2.3.4:80 [2001:db8::1] 1..2.3",
            "must be a valid IP",
        ),
        ("1234::abcd%eth0 169.254.0.0%eth0 1234::1%a\nb", "must be a valid IP"),
    ],
)
def test_ambiguous_ip_addresses_are_rejected(addresses: str, why: str) -> None:
    for address in addresses.split(" "):
        found = validate_ip(address, "here")
        assert (bool(found), found[0].detail.startswith(why) if found else True) == (bool(why), True), address


@pytest.mark.parametrize(
    ("networks", "why"),
    [
        ("1.0.0.0/8 0.0.0.0/0 1.1.1.1/32 2001:4860:4860::/48 ::/0 ::1/128 2a00:79e0:2:0::/64 2001:DB8::/64", ""),
        ("1.1.01.0/24 192.168.0.0/016", "must not have leading 0s in IP or prefix length"),
        ("::ffff:1.1.1.0/24 ::ffff:1.1.1.0/120", "must not have an IPv4-mapped IPv6 address"),
        ("1.2.3.4/24 2001:db8::1/64", "must not have bits set beyond the prefix length"),
        (
            "a 1.2.3.4 192.168.0.1/healthz 192.168.0.1/0/99 192.168.0.0/-16 192.168.0.0/+16 1.0.0.0/33 ::/129",
            "must be a valid CIDR",
        ),
    ],
)
def test_cidr_with_host_bits_set_is_rejected(networks: str, why: str) -> None:
    for network in networks.split(" "):
        found = validate_cidr(network, "here")
        assert (bool(found), found[0].detail.startswith(why) if found else True) == (bool(why), True), network


def test_update_may_keep_an_address_stored_before_strict_validation() -> None:
    old = create(network_policy(ingress=[{"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}]))
    block = old["spec"]["ingress"][0]["from"][0]["ipBlock"]
    block["cidr"] = "10.1.2.3/8"
    assert update(old, spec__podSelector={"matchLabels": {"a": "b"}})["spec"]["ingress"] == old["spec"]["ingress"]
    more = [*old["spec"]["ingress"], {"from": [{"ipBlock": {"cidr": "11.1.2.3/8"}}]}]
    assert update_refusals(old, spec__ingress=more) == [
        'spec.ingress[1].from[0].ipBlock.cidr: Invalid value: "11.1.2.3/8": must not have bits set beyond the prefix length'
    ]


def test_non_canonical_ipv6_gets_a_warning() -> None:
    made = create(service(externalIPs=["2001:db8:0:0::2", "2001:db8::3", "192.0.2.1"], externalName="a"))
    assert strategy_of(made).warnings(made) == [
        'spec.externalIPs[0]: IPv6 address "2001:db8:0:0::2" should be in RFC 5952 canonical format ("2001:db8::2")',
        "spec.externalIPs is deprecated and may no longer be implemented in some clusters",
        'spec.externalName is ignored when spec.type is not "ExternalName"',
    ]
    made = create(
        network_policy(egress=[{"to": [{"ipBlock": {"cidr": "2001:DB8::/32", "except": ["2001:db8:1::/48"]}}]}])
    )
    path = "spec.egress[0].to[0].ipBlock.cidr"
    assert strategy_of(made).warnings(made) == [
        f'{path}: IPv6 CIDR value "2001:DB8::/32" should be in RFC 5952 canonical format ("2001:db8::/32")'
    ]
