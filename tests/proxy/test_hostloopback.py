"""The relays from a node's loopback to the machine's; ``tests/e2e/test_bare_host.py`` uses them in a cluster."""

import asyncio
import contextlib
import socket
from concurrent.futures import ThreadPoolExecutor

import dnslib
import pytest

from minik8s.proxy.dns.forwarder import exchange
from minik8s.proxy.hostloopback import HostLoopback, loopback_proxies
from minik8s.util.linux import netns
from tests.cluster.machines.lan import Lan
from tests.e2e import hostmocks
from tests.security.wires import inside


@pytest.mark.parametrize(
    ("environ", "listeners"),
    [
        ({"HTTPS_PROXY": "http://user:p%40ss@127.0.0.1:3128/"}, {("127.0.0.1", 3128): ("127.0.0.1",)}),
        ({"https_proxy": "LocalHost:8118"}, {("127.0.0.1", 8118): ("127.0.0.1", "::1")}),
        ({"ALL_PROXY": "socks5h://[::1]"}, {("::1", 1080): ("::1",)}),
        ({"HTTP_PROXY": "http://0.0.0.0:3128"}, {("127.0.0.1", 3128): ("0.0.0.0",)}),
        ({"HTTPS_PROXY": "http://proxy.example:3128", "NO_PROXY": "127.0.0.1:80"}, {}),
        ({"HTTPS_PROXY": "http://127.proxy.example:3128"}, {}),
        ({"HTTPS_PROXY": "http://127.0.0.1:port", "ALL_PROXY": "gopher://127.0.0.1", "HTTP_PROXY": ""}, {}),
    ],
)
def test_only_proxies_on_loopback_are_relayed(environ, listeners):
    assert loopback_proxies(environ) == listeners


@pytest.mark.root
@pytest.mark.binary("ip")
async def test_the_relays_follow_resolv_conf(tmp_path):
    async def resolved(server):
        async with asyncio.timeout(30):
            answer = await exchange(server, bytes(dnslib.DNSRecord.question("a.test").pack()))
        return str(dnslib.DNSRecord.parse(answer).a.rdata)

    servers = {"127.0.0.53": "192.0.2.1", "127.0.1.1": "192.0.2.2"}
    async with contextlib.AsyncExitStack() as stack:
        lan = stack.enter_context(Lan("machine", "node"))
        with inside(lan.namespace("machine")):
            for server, address in servers.items():
                stack.enter_context(hostmocks.resolver(server, {"a.test": address}))
        machine = ThreadPoolExecutor(1, "", netns.enter, (f"/run/netns/{lan.namespace('machine')}",))
        stack.enter_context(machine)
        stack.enter_context(inside(lan.namespace("node")))
        relays = HostLoopback(machine, {}, tmp_path / "resolv.conf")
        stack.push_async_callback(relays.stop)
        for server, address in servers.items():
            (tmp_path / "resolv.conf").write_text(f"nameserver {server}\nnameserver 192.0.2.53\n")
            await relays.sync()
            assert await resolved(server) == address
            socket.create_connection((server, 53)).close()
        with pytest.raises(ConnectionRefusedError):
            await resolved("127.0.0.53")
