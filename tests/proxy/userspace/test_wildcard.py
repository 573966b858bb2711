"""A UDP relay that listens on all addresses, in a network namespace of its own."""

import asyncio
import socket
from unittest.mock import Mock

import pytest

from minik8s.proxy.userspace.relay import UdpRelay
from tests.proxy.netns import NODE_IP, POD_IPS, Network
from tests.waiting import stretched

pytestmark = pytest.mark.root


async def test_each_reply_comes_from_the_address_that_was_called(network: Network) -> None:
    loop = asyncio.get_running_loop()
    relay = UdpRelay(Mock(choices=lambda _: [Mock(ip=POD_IPS["pod-b"], port=8080)]))
    with network.inside("pod-a"):
        client = socket.socket(type=socket.SOCK_DGRAM)
    client.setblocking(False)
    async with network.udp_server("pod-b", 8080), asyncio.timeout(stretched(5)):
        with client, network.inside("node"):  # nothing else runs meanwhile
            await relay.start("0.0.0.0", 30053)
            for called in (NODE_IP, "10.244.0.1", "10.244.0.5"):
                client.sendto(b"who?", (called, 30053))
                assert await loop.sock_recvfrom(client, 100) == (b"pod-b 10.244.0.5", (called, 30053))
            with pytest.raises(OSError, match="in use"):
                await UdpRelay(Mock()).start("0.0.0.0", 30053)
            await relay.stop()
