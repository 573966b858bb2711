"""Whenever one side of a relayed request goes away, every relay closes the other side."""

import asyncio
import contextlib
import itertools
import os
import socket
from functools import partial
from unittest.mock import AsyncMock, Mock, patch

import pytest
import uvloop
from starlette.requests import Request as KubeletRequest

from minik8s.apiserver.aggregation.proxy import proxy_request
from minik8s.apiserver.handlers.subresources import log, tunnel
from minik8s.apiserver.kubelet import Kubelets
from minik8s.cli.cmd import portforward as cli_forward
from minik8s.kubelet.server import streams as kubelet_streams
from minik8s.net import relay
from minik8s.net.httpstream import Location
from minik8s.operatorcheck import proxy as check_proxy
from minik8s.proxy.published.splice import SplicingRelay
from minik8s.proxy.userspace.relay import TcpRelay
from tests.addons.ingress import proxying
from tests.net.servers import api, mk8s_proxy, pod, port_of
from tests.waiting import stretched

HEAD = b"POST /api/v1/namespaces/a/pods/b/proxy/ HTTP/1.1\r\nHost: shop.example\r\n"
REQUEST = HEAD + b"Connection: close\r\nContent-Length: 4\r\n\r\nbody"
UPGRADE = b"Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
#: What the client and the server have sent when one of them leaves.
MOMENTS = {
    "during the request": (REQUEST[:-2], b""),
    "before the response": (REQUEST, b""),
    "during the response's head": (REQUEST, b"HTTP/1.1 200 OK\r\n"),
    "during the response": (REQUEST, b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\npart\r\n"),
    "before an upgrade": (HEAD.replace(b"POST", b"GET") + UPGRADE, b""),
    "after an upgrade": (HEAD.replace(b"POST", b"GET") + UPGRADE, b"HTTP/1.1 101 Switching\r\n" + UPGRADE + b"part"),
}


async def service(stack, backend, kind=TcpRelay):
    tcp = kind(Mock(choices=lambda _: [Mock(ip=backend.host, port=backend.port)]))
    listener = socket.create_server(("127.0.0.1", 0))
    port = listener.getsockname()[1]
    await tcp.start_on(listener)
    stack.push_async_callback(tcp.stop)
    return port


async def published(stack, backend):
    return await service(stack, backend, SplicingRelay if hasattr(os, "splice") else TcpRelay)


async def ingress(stack, backend):
    return (await stack.enter_async_context(proxying.Proxy((backend.host, backend.port)))).port


async def aggregated_api(stack, backend):
    return await api(stack, lambda request: proxy_request(request, Mock(location=lambda: backend), frozenset()))


async def to_kubelet(stack, backend, module, handler):
    found = {"metadata": {"name": "b"}, "spec": {"nodeName": "n", "containers": [{"name": "c"}]}}
    stack.enter_context(patch.multiple(module, find_pod=AsyncMock(return_value=found), node_of=lambda *_: {}))
    stack.enter_context(patch.object(tunnel, "admit_connection", AsyncMock()))
    kubelets = Mock(location=lambda _: backend)
    kubelets.request = partial(Kubelets.request, kubelets)
    return await api(stack, lambda request: handler(request, Mock(), Mock(kubelets=kubelets)))


async def api_logs(stack, backend):
    return await to_kubelet(stack, backend, log, log.get)


async def api_exec(stack, backend):
    return await to_kubelet(stack, backend, tunnel, tunnel.execute)


async def api_port_forward(stack, backend):
    return await to_kubelet(stack, backend, tunnel, tunnel.port_forward)


async def port_forward(stack, backend, protocols=cli_forward._PROTOCOLS):
    """Chain the command's relay and the kubelet's."""

    async def kubelet(request):
        request = KubeletRequest({**request.scope, "query_string": b"port=%d" % backend.port})
        await kubelet_streams.serve_ports(request, partial(asyncio.open_connection, backend.host))

    config = Mock(server=f"http://127.0.0.1:{await api(stack, kubelet)}", proxy_url="")
    client = Mock(config=config, tls=None, identity=dict, resource=lambda *_: Mock(path=lambda *_: "/"))
    stack.enter_context(patch.object(cli_forward, "_PROTOCOLS", protocols))
    target = {"metadata": {"namespace": "a", "name": "b"}}
    lost = Mock()
    stack.callback(lost.set.assert_not_called)
    [server] = await cli_forward._listen(Mock(client=client), Mock(address=["127.0.0.1"]), target, 0, 80, lost)
    return port_of(stack, server)


async def upstream_port_forward(stack, backend):
    return await port_forward(stack, backend, ["v4.channel.k8s.io"])


async def operator_check(stack, backend):
    with patch.multiple(check_proxy, Spec=Mock(), Pki=Mock(), write=Mock(), ssl=Mock()):
        proxy = check_proxy.Proxy(Mock(), Mock())
    proxy._tls = None
    proxy._upstreams[()] = check_proxy._Upstream(backend)
    listener = socket.create_server(("127.0.0.1", 0))
    port = listener.getsockname()[1]
    await proxy.open(listener, lambda call, forward: forward(call))
    stack.push_async_callback(proxy.close)
    return port


async def leave(port, accepted, moment, side, is_reset, passes_resets):
    request, response = MOMENTS[moment]
    client_reader, client = await asyncio.open_connection("127.0.0.1", port)
    client.write(request)
    server_reader, server = await accepted.get()
    with contextlib.closing(client), contextlib.closing(server):
        await server_reader.readuntil(b"\r\n\r\n")
        server.write(response)
        if passes_resets:  # closing with unread data would be a reset
            await client_reader.readexactly(len(response))
        elif b"part" in response:
            await client_reader.readuntil(b"part")
        leaving, remaining = (client, server_reader) if side == "client" else (server, client_reader)
        relay.reset_on_close(leaving.transport, is_reset)
        leaving.close()
        if side == "client" and not (is_reset and passes_resets):
            await remaining.read()  # raises on a reset, which a user's server would log
        else:
            await relay.discard(remaining)


UPGRADES = [moment for moment in MOMENTS if "upgrade" in moment]
#: Each relay, and the moments at which it has a connection to the server.
RELAYS = {
    **dict.fromkeys([service, ingress, pod, aggregated_api, mk8s_proxy, port_forward, upstream_port_forward], MOMENTS),
    published: MOMENTS,
    operator_check: [moment for moment in MOMENTS if moment != "during the request"],
    api_logs: [moment for moment in MOMENTS if moment not in UPGRADES],
    api_exec: UPGRADES,
    api_port_forward: UPGRADES,
}


@pytest.mark.parametrize("start", RELAYS)
def test_the_other_side_is_closed(start):
    async def test():
        for moment, side, is_reset in itertools.product(RELAYS[start], ("client", "server"), (False, True)):
            if start is upstream_port_forward and side == "client" and not is_reset:
                continue  # the client may still be reading, and this protocol has no half-close
            async with contextlib.AsyncExitStack() as stack:
                accepted, port = await backend_for_one_connection(stack)
                port = await start(stack, Location("127.0.0.1", port))
                leaving = leave(port, accepted, moment, side, is_reset, passes_resets=start in (service, published))
                try:
                    await asyncio.wait_for(leaving, stretched(20))
                except ConnectionResetError:
                    pytest.fail(f"reset after the {side} left {moment} ({is_reset=})")
                except TimeoutError:
                    pytest.fail(f"still open after the {side} left {moment} ({is_reset=})")

    uvloop.run(test())


async def backend_for_one_connection(stack):
    """Return a queue that gets the connection, and the port. A relay that tries again is refused."""
    accepted = asyncio.Queue()

    def accept(*connection):
        accepted.put_nowait(connection)
        server.close()

    server = await asyncio.start_server(accept, "127.0.0.1", 0)
    return accepted, port_of(stack, server)
