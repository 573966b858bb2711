"""The rules between machines in nft's notation."""

import pytest

from minik8s.cluster.machines.nftables import translate
from minik8s.util.linux.nftcommands import Table
from tests.util.linux.nft import assert_same_as_nft

RULES = [
    ("-i wg-mk8s0 -o cbr0 -j ACCEPT", 'iifname "wg-mk8s0" oifname "cbr0" accept'),
    ("-s 10.0.0.1/32 ! -d 10.0.0.0/16 -j MASQUERADE", "ip saddr 10.0.0.1/32 ip daddr != 10.0.0.0/16 masquerade"),
    ("-j REJECT --reject-with icmp-admin-prohibited", "reject with icmp type admin-prohibited"),
    ("-p sctp --dport 80 -j DNAT --to-destination 10.0.0.1", "meta l4proto sctp th dport 80 dnat to 10.0.0.1"),
    ("-m conntrack --ctstate DNAT --ctorigdst 192.0.2.1", "ct status dnat ct original ip daddr 192.0.2.1"),
    ("-d 10.0.0.0/24 -j CT --notrack", "ip daddr 10.0.0.0/24 notrack"),
    (
        "-m conntrack --ctstate RELATED,ESTABLISHED --ctreplsrc 10.0.0.0/9",
        "ct state related,established ct reply ip saddr 10.0.0.0/9",
    ),
]


@pytest.mark.parametrize(("rule", "expected"), RULES)
def test_rule_is_translated(rule, expected):
    assert translate(rule) == expected


@pytest.mark.root
@pytest.mark.binary("nft")
def test_rules_are_those_that_nft_would_write():
    table = Table(4, "machines")
    assert_same_as_nft([table.add(), table.add_chain("cases"), *table.add_rules("cases", [text for _, text in RULES])])


@pytest.mark.parametrize("rule", ["-m mark --mark 1 -j ACCEPT", "-m conntrack ! --ctstate DNAT -j ACCEPT"])
def test_unknown_match_is_never_dropped_from_a_rule(rule):
    with pytest.raises(KeyError):
        translate(rule)
