"""``mk8s proxy``: a local proxy to the API server that adds the user's credentials. Upstream: ``kubectl/pkg/proxy``."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import socket
from http import HTTPStatus
from http.server import SimpleHTTPRequestHandler
from urllib.parse import unquote, urlsplit

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import CliError, print_error
from minik8s.cli.util.session import Session, concurrent
from minik8s.kubeclient.config.kubeconfig import ConfigError
from minik8s.kubeclient.transport.http import route
from minik8s.kubeclient.transport.wire import CONNECT_TIMEOUT, TransportError
from minik8s.net import keepalive, relay
from minik8s.net.http1.heads import RequestHead
from minik8s.net.http1.parser import BadHead
from minik8s.net.http1.reading import read_head
from minik8s.net.httprequest import encode_head, encode_response_head
from minik8s.util.errors import error_text

_MAX_HEAD = 1 << 16
#: Request headers that the proxy replaces with its own.
_REPLACED = ("host", "connection", "authorization")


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

    async def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(asyncio.CancelledError):
            await _serve(session, options, (reader, writer))

    try:
        if options.unix_socket:
            os.umask(0o077)  # whoever can connect has the user's credentials
            server = await asyncio.start_unix_server(connected, options.unix_socket, limit=_MAX_HEAD)
        else:
            server = await asyncio.start_server(connected, options.address, options.port, limit=_MAX_HEAD)
    except OSError as error:
        place = f"unix {options.unix_socket}" if options.unix_socket else f"tcp {options.address}:{options.port}"
        raise CliError(f"listen {place}: {error.strerror}") from None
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


async def _serve(session: Session, options: ProxyOptions, client: relay.Connection) -> None:
    """Answer one client connection: with a refusal, a file of ``--www``, or whatever the API server sends."""
    reader, _ = client
    try:
        head = await read_head(reader)
        request = RequestHead(head)
    except OSError:  # the client left
        return
    except (BadHead, asyncio.IncompleteReadError):
        await _refuse(client, HTTPStatus.BAD_REQUEST)
        return
    path = f"/{request.target.lstrip('/')}"
    api_prefix = f"/{options.api_prefix.strip('/')}".rstrip("/")
    www_prefix = f"/{options.www_prefix.strip('/')}".rstrip("/")
    is_for_api = f"{path}/".startswith(f"{api_prefix}/")
    is_for_files = options.www and f"{path}/".startswith(f"{www_prefix}/")
    serves_file = is_for_files and not (is_for_api and len(api_prefix) > len(www_prefix))
    limits_api = f"{api_prefix}/".startswith(("/api/", "/apis/"))
    if not (serves_file or limits_api):  # the filters must see the path that the API server gets
        path = f"/{path.removeprefix(api_prefix).lstrip('/')}"
    if not (is_for_api or is_for_files):
        await _refuse(client, HTTPStatus.NOT_FOUND)
    elif not allowed(options, dict(request.headers).get("host", ""), path.partition("?")[0], request.method):
        await _refuse(client, HTTPStatus.FORBIDDEN)
    elif serves_file:
        await _serve_file(options.www, www_prefix, head, client)
    else:
        try:
            server = await _send_head(session, options, request.method, path, request.headers)
        except (OSError, ValueError, ConfigError, TransportError) as error:
            reason = error_text(error)
            print_error(f"Error while proxying request to {session.config.server}: {reason}")
            await _refuse(client, HTTPStatus.INTERNAL_SERVER_ERROR, reason)
        else:
            await relay.tunnel(client, server)


async def _refuse(client: relay.Connection, status: HTTPStatus, reason: str = "") -> None:
    reader, writer = client
    body = (reason or status.phrase).encode()
    headers = {"Content-Type": "text/plain; charset=utf-8", "Content-Length": str(len(body)), "Connection": "close"}
    with contextlib.suppress(OSError):
        await relay.send(writer, encode_response_head(status, headers.items()) + body)
    await relay.close(reader, writer)


async def _serve_file(folder: str, prefix: str, head: bytes, client: relay.Connection) -> None:
    """Relay a request to the standard library's file server, which runs in a thread."""

    class Files(SimpleHTTPRequestHandler):
        def translate_path(self, path: str) -> str:
            return super().translate_path(path.removeprefix(prefix))

        def log_message(self, format: str, *args: object) -> None:
            """Log no requests, as for the API."""

    def respond() -> None:
        with far, contextlib.suppress(ConnectionError):
            Files(far, ("", 0), None, directory=folder)  # type: ignore[arg-type]

    near, far = socket.socketpair()
    reader, writer = await asyncio.open_connection(sock=near)
    writer.write(head)
    await asyncio.gather(asyncio.to_thread(respond), relay.tunnel(client, (reader, writer)))


async def _send_head(
    session: Session, options: ProxyOptions, method: str, path: str, headers: list[tuple[str, str]]
) -> relay.Connection:
    """Connect to the API server, and send a request's line and headers with the user's credentials."""
    server = urlsplit(session.config.server)
    upgrade = any(name == "upgrade" for name, _ in headers)
    upstream_headers = [(name, value) for name, value in headers if name not in _REPLACED]
    upstream_headers += [
        ("host", server.netloc),
        ("connection", "upgrade" if upgrade else "close"),
        *session.client.identity().items(),
    ]
    prefix = server.path.rstrip("/") if options.append_server_path else ""
    head = encode_head(method, prefix + path, upstream_headers)
    tls = session.client.tls
    async with asyncio.timeout(CONNECT_TIMEOUT):
        upstream_reader, upstream = await asyncio.open_connection(
            **await route(session.config.proxy_url, server.hostname or "", server.port or (443 if tls else 80)),
            ssl=tls() if tls else None,
            server_hostname=(session.config.tls_server_name or server.hostname) if tls else None,
        )
    keepalive.guard_stream(upstream_reader, upstream)
    upstream.write(head)
    return upstream_reader, upstream
