"""What ``mk8s proxy`` refuses, serves and streams."""

import asyncio
import contextlib
from functools import partial
from unittest.mock import Mock

import httpx
import pytest

from minik8s.cli.cmd import proxy
from minik8s.cli.flags import parse
from minik8s.componentbase.serving import asgi


@contextlib.asynccontextmanager
async def serving(app):
    server = await asyncio.get_running_loop().create_server(asgi.protocol_factory(app), "127.0.0.1", 0)
    with contextlib.closing(server):
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"


@contextlib.asynccontextmanager
async def through_proxy(app, *flags):
    async with serving(app) as backend:
        client = Mock(tls=None, identity=lambda: {"authorization": "Bearer ours"})
        session = Mock(config=Mock(server=backend, proxy_url=""), client=client)
        async with (
            serving(partial(proxy.serve, session, parse(proxy.ProxyOptions, flags))) as url,
            httpx.AsyncClient(base_url=url, trust_env=False, timeout=60) as http,
        ):
            yield http


async def echo(scope, receive, send):
    authorization = dict(scope["headers"])[b"authorization"]
    await asgi.respond(send, 200, body=b" ".join([scope["raw_path"], scope["query_string"], authorization]))


@pytest.mark.parametrize("prefix", ["/", "/k8s/"])
async def test_each_request_of_a_connection_is_filtered_under_any_api_prefix(prefix):
    async with through_proxy(echo, f"--api-prefix={prefix}") as http:
        passed = await http.get(f"{prefix}api/v1/a%2Fb?limit=1", headers={"authorization": "Bearer theirs"})
        assert passed.text == "/api/v1/a%2Fb limit=1 Bearer ours"
        assert (await http.get(f"{prefix}api/v1/namespaces/a/pods/b/ex%65c")).status_code == 403
        assert (await http.get(f"{prefix}version", headers={"host": "a.test"})).status_code == 403


async def test_files_are_served_and_listed(tmp_path):
    (tmp_path / "page.txt").write_text("hello")
    async with through_proxy(echo, f"--www={tmp_path}") as http:
        assert (await http.get("/static/page.txt")).text == "hello"
        assert (await http.head("/static/page.txt")).headers["content-length"] == "5"
        assert "page.txt" in (await http.get("/static/")).text
        assert (await http.get("/static/absent")).status_code == 404


async def test_a_watch_is_streamed_and_its_breaking_is_an_error():
    has_read = asyncio.Event()

    async def watch(scope, receive, send):
        await asgi.start_response(send, 200, [])
        await send({"type": "http.response.body", "body": b"event\n", "more_body": True})
        await has_read.wait()
        scope["connection"].transport.close()

    async with through_proxy(watch) as http, http.stream("GET", "/api/v1/pods?watch=1") as response:
        lines = response.aiter_lines()
        assert await anext(lines) == "event"
        has_read.set()
        with pytest.raises(httpx.RemoteProtocolError):
            await anext(lines)
