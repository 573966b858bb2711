"""The count of connections to NodePorts on 127.0.0.1, from the real kernel."""

import pytest
from prometheus_client import REGISTRY

from minik8s.proxy.iptables import nfacct
from tests.proxy.netns import NODE_IP, POD_IPS
from tests.proxy.node import IPTABLES

pytestmark = [
    pytest.mark.root,
    pytest.mark.binary("iptables"),
    pytest.mark.binary("ip"),
    pytest.mark.parametrize("node", [IPTABLES], indirect=True),
]


async def serve(node):
    node.syncer.set_up_counter = nfacct.set_up
    await node.serve(POD_IPS["pod-a"], ports=[{"port": 80, "nodePort": 30080}], type="NodePort")


@pytest.fixture
def counter_in_node(node, monkeypatch):
    """Open the counter's socket in the node's network, where a proxy runs."""
    counter = nfacct._Counter

    def opened():
        with node.network.inside("node"):
            return counter()

    monkeypatch.setattr(nfacct, "_Counter", opened)
    try:
        with opened() as probe:
            probe.create()
    except OSError as error:
        pytest.skip(f"this kernel has no named packet counters: {error}")


async def test_only_connections_on_the_loopback_address_are_counted(node, counter_in_node):
    await serve(node)
    await node.spread("node", "127.0.0.1", 30080, calls=3)
    await node.spread("client", NODE_IP, 30080, calls=5)
    assert REGISTRY.get_sample_value("kubeproxy_iptables_localhost_nodeports_accepted_packets_total") == 3
    assert "PROBE" not in node.written()


async def test_node_ports_work_if_rules_cannot_use_the_counter(node, counter_in_node, monkeypatch):
    monkeypatch.setattr(nfacct, "_PROBE", nfacct._PROBE.replace("-m nfacct", "-m missing"))
    await serve(node)
    assert set(await node.spread("node", "127.0.0.1", 30080, calls=1)) == {"pod-a"}
    assert "nfacct" not in node.written()
