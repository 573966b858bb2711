"""Finds the servers of a running cluster."""

import asyncio
from functools import partial
from unittest.mock import Mock

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.handlers.subresources import proxy as pod_proxy
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Stream
from minik8s.apiserver.serving import server as api_server
from minik8s.cli.cmd import proxy as cli_proxy
from minik8s.cli.flags import parse
from minik8s.componentbase.serving import asgi


def port_of(stack, server):
    stack.callback(server.close)
    return server.sockets[0].getsockname()[1]


async def api(stack, handler):
    async def app(scope, receive, send):
        request = Request(scope, receive, send)
        try:
            response = await handler(request)
        except StatusError as error:
            response = error
        if isinstance(response, Stream):
            await response.send(request)
        elif response is not None:
            await asgi.respond(send, response.code if isinstance(response, StatusError) else 503)

    server = api_server.build(app, "", "", "")
    protocol = partial(api_server.Protocol, server.config, server.server_state, {})
    return port_of(stack, await asyncio.get_running_loop().create_server(protocol, "127.0.0.1", 0))


async def pod(stack, backend):
    return await api(stack, lambda request: pod_proxy._forward(request, backend))


async def mk8s_proxy(stack, backend):
    session = Mock(config=Mock(server=backend.url(""), proxy_url=""), client=Mock(tls=None, identity=dict))
    options = parse(cli_proxy.ProxyOptions, ["--disable-filter"])
    protocol = asgi.protocol_factory(partial(cli_proxy.serve, session, options))
    server = await asyncio.get_running_loop().create_server(protocol, "127.0.0.1", 0)
    return port_of(stack, server)
