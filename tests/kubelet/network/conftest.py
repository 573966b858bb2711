"""A node's pod network in a network namespace of its own."""

from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from minik8s.kubelet.network import routes
from minik8s.kubelet.network.masquerade import Masquerade
from minik8s.kubelet.network.pods import PodNetwork
from minik8s.util.linux.rtnetlink import Rtnetlink
from tests.kubelet.cri.conftest import own_network
from tests.kubelet.network.places import CIDR, Namespaces

__all__ = ["own_network"]


@pytest.fixture
def namespaces(own_network: None, monkeypatch: pytest.MonkeyPatch) -> Iterator[Namespaces]:
    # They remember the rules that they wrote in another test's namespace.
    monkeypatch.setattr(routes, "_masquerades", {version: Masquerade(version) for version in (4, 6)})
    found = Namespaces()
    with Rtnetlink() as netlink:
        loopback = netlink.link("lo")
        assert loopback is not None
        netlink.set_up(loopback.index)
    yield found
    found.close()


@pytest.fixture
async def network(namespaces: Namespaces, tmp_path: Path) -> AsyncIterator[PodNetwork]:
    found = PodNetwork(tmp_path)
    await found.set_up(CIDR)
    yield found
    found.close()
