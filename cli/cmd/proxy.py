"""``mk8s proxy``: a local proxy to the API server that adds the user's credentials. Upstream: ``kubectl/pkg/proxy``."""

from __future__ import annotations

import asyncio
import contextlib
import re
from typing import TYPE_CHECKING
from urllib.parse import unquote, urlsplit

from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, concurrent
from minik8s.componentbase.net import keepalive, relay
from minik8s.componentbase.net.httprequest import encode_head
from minik8s.kubeclient.http import route
from minik8s.kubeclient.wire import CONNECT_TIMEOUT

if TYPE_CHECKING:
    from minik8s.cli.options.commands import ProxyOptions


_MAX_HEAD = 1 << 16
#: Request headers that the proxy replaces with its own.
_REPLACED = ("host", "connection", "authorization")


@concurrent
async def proxy(session: Session, options: ProxyOptions) -> int:
    """Serve until interrupted."""
    for field in ("accept_hosts", "accept_paths", "reject_methods", "reject_paths"):
        try:
            _compile(getattr(options, field))
        except re.error as error:
            raise CliError(f"--{field.replace('_', '-')}: {error}") from None

    async def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError, ValueError):
            await _serve(session, options, reader, writer)
        writer.close()

    try:
        if options.unix_socket:
            server = await asyncio.start_unix_server(connected, options.unix_socket, limit=_MAX_HEAD)
        else:
            server = await asyncio.start_server(connected, options.address, options.port, limit=_MAX_HEAD)
    except OSError as error:
        raise CliError(f"listen tcp {options.address}:{options.port}: {error.strerror}") from None
    address = options.unix_socket or "{}:{}".format(*server.sockets[0].getsockname()[:2])
    print(f"Starting to serve on {address}", flush=True)
    await server.serve_forever()
    return 0


def _compile(patterns: str | list[re.Pattern[str]]) -> list[re.Pattern[str]]:
    """Compile a flag's comma-separated regular expressions, unless they are compiled already."""
    return [re.compile(part) for part in patterns.split(",") if part] if isinstance(patterns, str) else patterns


def allowed(options: ProxyOptions, host: str, path: str, method: str = "GET") -> bool:
    """Return whether the request passes the proxy's host, path and method filters.

    The filters stop a web page in the user's browser from using the proxy. By default they reject requests whose
    Host header is not local, and requests that exec or attach in a pod.
    """
    if options.disable_filter:
        return True
    if any(pattern.search(method) for pattern in _compile(options.reject_methods)):
        return False
    name = host.rsplit(":", 1)[0] if re.search(r":\d+$", host) else host
    accepted = any(pattern.search(name) for pattern in _compile(options.accept_hosts))
    accepted = accepted and any(pattern.search(unquote(path)) for pattern in _compile(options.accept_paths))
    return accepted and not any(pattern.search(unquote(path)) for pattern in _compile(options.reject_paths))


async def _serve(
    session: Session, options: ProxyOptions, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Proxy one client connection to the API server, unless the filters reject its request.

    The request line and headers are sent, with the user's credentials, over a new connection. After that, bytes are
    copied in both directions.
    """
    head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1")
    request_line, *lines = head.rstrip("\r\n").split("\r\n")
    method, path, _ = request_line.split(" ", 2)
    headers = [(name.lower().strip(), value.strip()) for name, _, value in (line.partition(":") for line in lines)]
    host = dict(headers).get("host", "")

    if not allowed(options, host, path.partition("?")[0], method):
        writer.write(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 9\r\nConnection: close\r\n\r\nForbidden")
        await writer.drain()
        return None
    api_prefix = f"/{options.api_prefix.strip('/')}".rstrip("/")
    if not f"{path}/".startswith(f"{api_prefix}/"):
        writer.write(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
        return await writer.drain()
    path = path.removeprefix(api_prefix) or "/"

    server = urlsplit(session.config.server)
    tls = session.client.tls
    async with asyncio.timeout(CONNECT_TIMEOUT):
        upstream_reader, upstream = await asyncio.open_connection(
            **await route(session.config.proxy_url, server.hostname or "", server.port or (443 if tls else 80)),
            ssl=tls() if tls else None,
            server_hostname=(session.config.tls_server_name or server.hostname) if tls else None,
        )
    keepalive.guard_stream(upstream_reader, upstream)
    upgrade = any(name == "upgrade" for name, _ in headers)
    upstream_headers = [(name, value) for name, value in headers if name not in _REPLACED]
    upstream_headers += [
        ("host", server.netloc),
        ("connection", "upgrade" if upgrade else "close"),
        *session.client.identity().items(),
    ]
    prefix = server.path.rstrip("/") if options.append_server_path else ""
    upstream.write(encode_head(method, prefix + path, upstream_headers))

    sending = asyncio.create_task(_send_request(reader, upstream))
    try:
        await relay.copy(upstream_reader, writer)
        upstream.transport.abort()
        await relay.linger(writer.transport)
    except OSError:
        await relay.reset_after_flush(writer.transport)
    finally:
        sending.cancel()
        upstream.transport.abort()


async def _send_request(reader: asyncio.StreamReader, upstream: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        await relay.copy(reader, upstream)
    await relay.discard(reader)
