"""``mk8s proxy``: a local proxy to the API server that adds the user's credentials. Upstream: ``kubectl/pkg/proxy``."""

import asyncio
import contextlib
import os
import re
import socket
from collections.abc import AsyncIterator
from functools import partial
from http import HTTPStatus
from http.server import SimpleHTTPRequestHandler
from typing import Any, NamedTuple, override
from urllib.parse import unquote, urlsplit

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import CliError, print_error
from minik8s.cli.util.session import Session, concurrent
from minik8s.componentbase.serving import asgi
from minik8s.componentbase.serving.connection import allow_status
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.kubeclient.transport.http import route
from minik8s.kubeclient.transport.wire import CONNECT_TIMEOUT, TransportError
from minik8s.net import httpstream, keepalive, relay
from minik8s.net.httprequest import encode_response_head
from minik8s.util.errors import error_text

#: How long a client's connection stays open without a request.
_IDLE_SECONDS = 120
#: Request headers that the proxy replaces with its own. uvicorn answers ``Expect`` itself.
_REPLACED = ("host", "connection", "authorization", "expect")
#: Response headers that describe the server's connection, not the client's.
_HOP_BY_HOP = ("connection", "keep-alive", "trailer")


class ProxyOptions(GlobalOptions):
    accept_hosts: str = flags.string(
        "regular expressions for the Host headers to allow", default=r"^localhost$,^127\.0\.0\.1$,^\[::1\]$"
    )
    accept_paths: str = flags.string("regular expressions for the paths to allow", default="^.*")
    address: str = flags.string("local address to listen on", default="127.0.0.1")
    api_prefix: str = flags.string("serve the API below this path", default="/")
    append_server_path: bool = flags.boolean("prefix request paths with the path of the server's URL")
    disable_filter: bool = flags.boolean("allow every request; web pages can then use your credentials")
    port: int = flags.integer("port to listen on (0: any free port)", default=8001, short="p")
    reject_methods: str = flags.string("regular expressions for the methods to block", default="^$")
    reject_paths: str = flags.string(
        "regular expressions for the paths to block", default="^/api/.*/pods/.*/exec,^/api/.*/pods/.*/attach"
    )
    unix_socket: str = flags.string("listen on this Unix socket instead of a port", short="u")
    www: str = flags.string("also serve the files of this directory", short="w")
    www_prefix: str = flags.string("serve those files below this path", default="/static/", short="P")


@declare(
    "proxy", ProxyOptions, usage="[--port=PORT]", examples="mk8s proxy --port=8001 & curl http://localhost:8001/api"
)
@concurrent
async def proxy(session: Session, options: ProxyOptions) -> int:
    """Serve until interrupted."""
    accepted = {"accept-hosts": options.accept_hosts, "accept-paths": options.accept_paths}
    rejected = {"reject-methods": options.reject_methods, "reject-paths": options.reject_paths}
    for flag, patterns in (accepted | rejected).items():
        try:
            _compile(patterns)
        except re.error as error:
            raise CliError(f"--{flag}: {error}") from None

    if options.www and not os.path.isdir(options.www):
        raise CliError(f"--www: {options.www} is not a directory")
    session.client.identity()  # a wrong kubeconfig fails now, not at the first request
    if options.disable_filter and not options.unix_socket:
        print_error("Request filter disabled, your proxy is vulnerable to XSRF attacks, please be cautious")

    protocol = asgi.protocol_factory(partial(serve, session, options), _IDLE_SECONDS)
    loop = asyncio.get_running_loop()
    try:
        if options.unix_socket:
            os.umask(0o077)  # whoever can connect has the user's credentials
            server = await loop.create_unix_server(protocol, options.unix_socket)
        else:
            server = await loop.create_server(protocol, options.address, options.port)
    except OSError as error:
        place = f"unix {options.unix_socket}" if options.unix_socket else f"tcp {options.address}:{options.port}"
        raise CliError(f"listen {place}: {error.strerror}") from None
    address = options.unix_socket or "{}:{}".format(*server.sockets[0].getsockname()[:2])
    print(f"Starting to serve on {address}", flush=True)
    await server.serve_forever()
    return 0


def _compile(patterns: str) -> list[re.Pattern[str]]:
    """Compile a flag's comma-separated regular expressions."""
    return [re.compile(part) for part in patterns.split(",") if part]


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


class _Request(NamedTuple):
    """A client's request, with ASGI's two callables. ``connection`` is the client's :class:`Protocol`."""

    method: str
    query: str
    headers: list[tuple[str, str]]
    connection: Any
    receive: Any
    send: Any

    def header(self, name: str) -> str:
        return dict(self.headers).get(name, "")


async def serve(session: Session, options: ProxyOptions, scope: Any, receive: Any, send: Any) -> None:
    """The ASGI application: answer with a refusal, a file of ``--www``, or whatever the API server sends."""
    headers = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in scope["headers"]]
    query = scope["query_string"].decode("latin-1")
    request = _Request(scope["method"], query and f"?{query}", headers, scope["connection"], receive, send)
    try:
        await _route(session, options, request, f"/{scope['raw_path'].decode('latin-1').lstrip('/')}")
    except asyncio.CancelledError:  # Ctrl-C, which uvicorn would log as a failure of each request
        request.connection.transport.close()


async def _route(session: Session, options: ProxyOptions, request: _Request, path: str) -> None:
    api_prefix = f"/{options.api_prefix.strip('/')}".rstrip("/")
    www_prefix = f"/{options.www_prefix.strip('/')}".rstrip("/")
    is_for_api = f"{path}/".startswith(f"{api_prefix}/")
    is_for_files = options.www and f"{path}/".startswith(f"{www_prefix}/")
    serves_file = is_for_files and not (is_for_api and len(api_prefix) > len(www_prefix))
    limits_api = f"{api_prefix}/".startswith(("/api/", "/apis/"))
    if not (serves_file or limits_api):  # the filters must see the path that the API server gets
        path = f"/{path.removeprefix(api_prefix).lstrip('/')}"
    if request.header("transfer-encoding").lower() not in ("", "chunked"):
        await _refuse(request, HTTPStatus.BAD_REQUEST)
    elif not (is_for_api or is_for_files):
        await _refuse(request, HTTPStatus.NOT_FOUND)
    elif not allowed(options, request.header("host"), path, request.method):
        await _refuse(request, HTTPStatus.FORBIDDEN)
    else:
        try:
            if serves_file:
                await _serve_file(options.www, www_prefix, request, path)
            else:
                await _serve_api(session, options, request, path)
        except (OSError, ValueError, ConfigError, TransportError, httpstream.HttpError) as error:
            if not request.connection.transport.is_closing():
                reason = error_text(error)
                print_error(f"Error while proxying request to {session.config.server}: {reason}")
                await _refuse(request, HTTPStatus.INTERNAL_SERVER_ERROR, reason)


async def _refuse(request: _Request, status: HTTPStatus, reason: str = "") -> None:
    """Answer with an error, and close the connection once a client that is still sending has read it."""
    body = (reason or status.phrase).encode()
    headers = {"Content-Type": "text/plain; charset=utf-8", "Content-Length": str(len(body)), "Connection": "close"}
    reader, writer = request.connection.take_over()
    with contextlib.suppress(OSError):
        await relay.send(writer, encode_response_head(status, headers.items()) + body)
    await relay.close(reader, writer)


async def _serve_file(folder: str, prefix: str, request: _Request, path: str) -> None:
    """Relay a request to the standard library's file server, which runs in a thread and lists directories as Go's."""

    class Files(SimpleHTTPRequestHandler):
        @override
        def translate_path(self, path: str) -> str:
            return super().translate_path(path.removeprefix(prefix))

        @override
        def log_message(self, format: str, *args: object) -> None:
            """Log no requests, as for the API."""

    def respond() -> None:
        with far, contextlib.suppress(ConnectionError):
            Files(far, ("", 0), None, directory=folder)  # type: ignore[arg-type]

    near, far = socket.socketpair()
    files = await asyncio.open_connection(sock=near)
    await asyncio.gather(asyncio.to_thread(respond), _forward(request, files, path, request.headers))


async def _serve_api(session: Session, options: ProxyOptions, request: _Request, path: str) -> None:
    """Connect to the API server, and forward the request with the user's credentials."""
    server = urlsplit(session.config.server)
    headers = [(name, value) for name, value in request.headers if name not in _REPLACED]
    headers += [
        ("host", server.netloc),
        ("connection", "upgrade" if request.header("upgrade") else "close"),
        *session.client.identity().items(),
    ]
    prefix = server.path.rstrip("/") if options.append_server_path else ""
    tls = session.client.tls
    async with asyncio.timeout(CONNECT_TIMEOUT):
        upstream_reader, upstream = await asyncio.open_connection(
            **await route(session.config.proxy_url, server.hostname or "", server.port or (443 if tls else 80)),
            ssl=tls() if tls else None,
            server_hostname=(session.config.tls_server_name or server.hostname) if tls else None,
        )
    keepalive.guard_stream(upstream_reader, upstream)
    await _forward(request, (upstream_reader, upstream), prefix + path, headers)


async def _forward(request: _Request, server: relay.Connection, path: str, headers: list[tuple[str, str]]) -> None:
    """Send the request on the server's connection and stream the response back, or join the two after an upgrade.

    Raises HttpError if there is no response.
    """
    response = await httpstream.exchange(server, request.method, path + request.query, headers, _body(request, server))
    with contextlib.closing(response):
        if response.status == HTTPStatus.SWITCHING_PROTOCOLS:
            await httpstream.splice(response, *request.connection.take_over())
            return
        returned = [(name, value) for name, value in response.listed if name not in _HOP_BY_HOP]
        if response.length is not None and response.status not in (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED):
            returned.append(("content-length", str(response.length)))
        allow_status(response.status)
        await asgi.start_response(request.send, response.status, returned)
        try:
            async for piece in response.body():
                await request.send({"type": "http.response.body", "body": piece, "more_body": True})
        except httpstream.HttpError:  # the client must see that the body is incomplete
            request.connection.transport.close()
        else:
            await request.send({"type": "http.response.body"})


async def _body(request: _Request, server: relay.Connection) -> AsyncIterator[bytes]:
    """Yield the request's body in its own framing. Then wait, and end the server's connection if the client leaves."""
    is_chunked = bool(request.header("transfer-encoding"))
    while (message := await request.receive())["type"] == "http.request":
        if data := message["body"]:
            yield b"%x\r\n%b\r\n" % (len(data), data) if is_chunked else data
        if is_chunked and not message["more_body"]:
            is_chunked = False
            yield b"0\r\n\r\n"
    relay.abandon(server[1].transport)
