"""The kernel takes the table that is written over netlink, and ``nft`` reads it as it was meant."""

import subprocess

import pytest

from minik8s.proxy.ipvs import table
from minik8s.proxy.ipvs.servers import Access, Place
from minik8s.proxy.rules import Settings

pytestmark = [pytest.mark.root, pytest.mark.binary("nft")]


@pytest.mark.parametrize(
    ("family", "ip", "address", "pods"), [(4, "ip", "10.96.0.1", "10.244.0.0/16"), (6, "ip6", "fd00::1", "fd01::/56")]
)
def test_thousands_of_servers_become_sets_and_a_few_rules(network, family, ip, address, pods):
    access = {Place(address, "sctp", port): Access.CLUSTER_IP for port in range(1, 2501)}
    restricted = {Place(address, "tcp", 80): (pods,)}
    with network.inside("node"):
        table.write(table.Content(Settings(family, pods), access, restricted, {address}, {address}))
    listing = subprocess.check_output([*network.command_prefix, "nft", "list", "ruleset", ip], text=True)
    assert listing.count(f"{address} . sctp . ") == 2 * len(access)
    assert f"{ip} daddr {address} tcp dport 80 {ip} saddr {pods} accept" in listing
    assert f"{ip} daddr @bound-ips reject" in listing
    assert f"@cluster-ips {ip} saddr != {pods} masquerade" in listing
