from collections.abc import AsyncIterator, Iterator

import pytest

from minik8s.proxy.iptables.commands import allow_localhost_node_ports
from tests.needs import IN_GUEST
from tests.proxy.netns import Network
from tests.proxy.node import IPTABLES, IPVS, NFTABLES, Node


@pytest.fixture(scope="module")
def network() -> Iterator[Network]:
    with Network() as made:
        yield made


@pytest.fixture(
    params=[IPTABLES, pytest.param(NFTABLES, marks=pytest.mark.binary("nft")), *([IPVS] if IN_GUEST else [])]
)
async def node(network: Network, request: pytest.FixtureRequest) -> AsyncIterator[Node]:
    with network.inside("node"):
        assert allow_localhost_node_ports() is None
    made = Node(network, request.param)
    async with network.tcp_server("pod-a", 8080), network.tcp_server("pod-b", 8080):
        yield made
    await made.clean_up()
