"""What the pod network asks of the kernel, against a mock: unlike ``test_pods``, this needs no root."""

from ipaddress import ip_address, ip_interface, ip_network
from unittest.mock import AsyncMock, MagicMock, call

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.network import pods, routes
from minik8s.util.linux.rtnetlink import BOOT, Link, Route

pytestmark = pytest.mark.linux

BRIDGE = Link(3, pods.BRIDGE)
OLD_GATEWAY = ip_interface("10.244.9.1/24")
STALE_ROUTE = Route(ip_network("10.244.8.0/24"), ip_address("10.64.0.18"), 2, routes.PROTOCOL)
LIVING = pods.link_name("living")
DEAD = pods.link_name("dead")


@pytest.fixture
def netlink(monkeypatch):
    netlink = MagicMock()
    netlink.__enter__.return_value = netlink
    netlink.add_bridge.return_value = BRIDGE
    netlink.link.return_value = BRIDGE
    netlink.links.return_value = [
        BRIDGE,
        Link(2, "eth0", mtu=1400),
        Link(4, LIVING, master=3),
        Link(5, DEAD, master=3),
        Link(6, pods.link_name("on another bridge"), master=9),
    ]
    netlink.addresses.return_value = [(2, ip_interface("10.64.0.11/24")), (3, OLD_GATEWAY)]
    netlink.routes.return_value = [Route(ip_network("0.0.0.0/0"), ip_address("10.64.0.1"), 2, BOOT), STALE_ROUTE]
    for module in (pods, routes):
        monkeypatch.setattr(module, "Rtnetlink", lambda: netlink)
    for name in ("sysctl", "entered"):
        monkeypatch.setattr(pods, name, MagicMock())
    monkeypatch.setattr(routes, "_masquerades", {4: AsyncMock()})
    return netlink


async def test_the_bridge_gets_the_uplinks_mtu_and_loses_an_old_gateway_once(netlink, tmp_path):
    network = pods.PodNetwork(tmp_path)
    with pytest.raises(RuntimeServiceError, match="no podCIDR"):
        await network.attach("early", "/", [])
    for _ in range(2):
        await network.set_up("10.244.1.0/24")
    netlink.set_up.assert_called_once_with(3, mtu=1400, address=bytes([10, 88, 10, 244, 1, 1]))
    netlink.delete_address.assert_called_once_with(3, OLD_GATEWAY)
    await network.set_up("10.244.2.0/24")
    netlink.add_address.assert_called_with(3, ip_interface("10.244.2.1/24"))
    network.close()
    assert not network.ready[0]


async def test_reconcile_releases_only_dead_sandboxes(netlink, tmp_path):
    network = pods.PodNetwork(tmp_path)
    await network.set_up("10.244.1.0/24")
    for sandbox in ("living", "dead"):
        await network.attach(sandbox, "/", [])
    netlink.reset_mock()
    await network.reconcile({"living"})
    assert (network.addresses_of("living"), network.addresses_of("dead")) == (["10.244.1.2"], [])
    assert {request.args for request in netlink.delete_link.mock_calls} == {(DEAD,)}


def test_purge_leaves_foreign_links_and_routes(netlink):
    pods.purge()
    assert netlink.delete_link.mock_calls == [call(LIVING), call(DEAD), call(pods.BRIDGE)]
    netlink.delete_route.assert_called_once_with(STALE_ROUTE)


async def test_only_other_nodes_on_our_link_get_a_route(netlink):
    nodes = [
        {
            "metadata": {"name": f"node-{number}"},
            "spec": {"podCIDR": f"10.244.{number}.0/24"},
            "status": {"addresses": [{"type": "InternalIP", "address": address}]},
        }
        for number, address in enumerate(["10.64.0.11", "10.64.0.12", "192.0.2.1"], 1)
    ]
    await routes.sync(nodes, node_name="node-1", cluster_cidr="10.244.0.0/16")
    route = Route(ip_network("10.244.2.0/24"), ip_address("10.64.0.12"), 0, routes.PROTOCOL)
    netlink.put_route.assert_called_once_with(route)
    netlink.delete_route.assert_called_once_with(STALE_ROUTE)
    routes._masquerades[4].sync.assert_awaited_once_with("10.244.1.0/24", ["10.244.0.0/16"])
