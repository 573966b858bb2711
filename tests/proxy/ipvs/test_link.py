"""The node's addresses and the kernel's settings. Neither needs IPVS."""

import pytest

from minik8s.proxy.ipvs import link
from minik8s.proxy.rules import Settings
from tests.proxy.netns import NODE_IP, ip


@pytest.mark.root
@pytest.mark.binary("ip")
def test_node_ports_answer_on_every_ipv4_address_that_is_not_a_loopback_address(network):
    with network.inside("node"):
        ip("address", "add", "192.0.2.1", "dev", "lo")
        ip("address", "add", "169.254.7.1", "dev", "client")
        _, reachable = link.node_addresses(Settings())
    assert set(reachable) == {NODE_IP, "10.244.0.1", "10.244.0.5", "192.0.2.1", "169.254.7.1"}


@pytest.mark.parametrize(("release", "reuse_mode"), [("4.18.0-553.el8", "0"), ("5.9.0", None), ("5.10.0-amd64", None)])
def test_forwarding_is_on_and_only_old_kernels_reuse_connections(release, reuse_mode):
    settings = link.sysctls(release, strict_arp=False)
    assert settings["ip_forward"] == "1"
    assert settings.get("vs/conn_reuse_mode") == reuse_mode
