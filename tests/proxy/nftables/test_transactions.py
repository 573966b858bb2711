"""Tests for the order of a split sync. ``test_syncer.py`` gives such input to the kernel."""

from minik8s.proxy.nftables._transactions import found, split
from minik8s.proxy.nftables.table import Table

NOTHING = Table({}, {}, frozenset())


def test_an_address_is_never_served_without_its_source_ranges():
    key = "203.0.113.9 . tcp . 80"
    elements = {("service-ips", key): " : goto external-a/", ("firewall-ips", key): " : goto firewall-a/"}
    *chains, last = split(NOTHING, Table(elements, {"external-a/": [], "firewall-a/": []}, frozenset()), 4, 1)
    assert len(chains) == 2
    assert last.count(key) == 2


def test_an_ipv6_address_that_nft_prints_differently_is_not_deleted():
    wanted = Table({("cluster-ips", "::1:2"): ""}, {}, frozenset())
    before = found({"cluster-ips": ["::0.1.0.2", "fd00::9"]}, (), (), wanted)
    assert list(split(before, wanted, 6, 100)) == ["delete element ip6 kube-proxy cluster-ips {\n\tfd00::9,\n}\n"]
