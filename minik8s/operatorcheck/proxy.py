"""The HTTPS proxy between the operator and the API server. A handler sees each request, and may answer it itself.

The proxy grants nothing: it forwards a bearer token as it is, and for a client certificate of the cluster's CA it
presents one with the same subject, as it does for a token of its own. It asks for JSON and no compression, so that
the handler can read the replies.
"""

import asyncio
import contextlib
import secrets
import socket
import ssl
import weakref
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any

from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.host.incluster import API_NAMES
from minik8s.cluster.planning.parts import Request
from minik8s.cluster.state.home import Home, write
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.serving import asgi
from minik8s.net import httpstream
from minik8s.net.httpstream import HttpError, Location, StreamedResponse
from minik8s.operatorcheck.calls import Call, Reply

type Forward = Callable[[Call], Awaitable[Reply]]
type Handler = Callable[[Call, Forward], Awaitable[Reply]]

_HOP_BY_HOP = frozenset(("content-length", "transfer-encoding", "accept-encoding", "expect", "keep-alive"))
#: Longer than any run, so that closing an idle connection adds no fault of its own.
_IDLE_SECONDS = 24 * 3600


class Proxy:
    """Serves one incarnation of the operator at a time. ``folder`` receives the certificates that it issues."""

    def __init__(self, home: Home, folder: Path) -> None:
        spec = Spec.load(home)
        authority = Pki(home.pki)
        authority.authority("ca", "kubernetes")
        self.pki = authority.below(str(folder))
        self.authority = self.pki.certificate("ca")
        write(self.authority, authority.certificate("ca").read_bytes())
        self._port = spec.port("apiserver-0")
        self._upstreams: dict[tuple[str, ...], _Upstream] = {}
        self._tokens: dict[str, tuple[str, ...]] = {}
        self._listener: socket.socket | None = None
        self._server: asyncio.Server | None = None
        self._requests: set[asyncio.Task[Any]] = set()
        self._clients: weakref.WeakSet[Any] = weakref.WeakSet()
        names = ("127.0.0.1", "localhost", spec.machine_address, *API_NAMES)
        self.pki.ensure(Request("proxy", "proxy", sans=names, server=True))
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._tls.load_cert_chain(self.pki.certificate("proxy"), self.pki.key("proxy"))
        self._tls.load_verify_locations(self.authority)
        self._tls.verify_mode = ssl.CERT_OPTIONAL

    def issue_token(self, user: str, groups: tuple[str, ...]) -> str:
        """Return a bearer token that only this proxy knows, and takes for a certificate with this subject."""
        token = secrets.token_urlsafe()
        self._tokens[token] = (user, *groups)
        return token

    async def open(self, listener: socket.socket, handler: Handler) -> None:
        """Serve on a bound socket until ``disconnect``. One that is bound to all addresses serves only this machine."""
        is_exposed = listener.getsockname()[0] == "0.0.0.0"

        async def app(scope: Any, receive: Any, send: Any) -> None:
            client = scope["connection"]
            if client.transport.is_closing():
                return
            is_outdated = self._listener is not listener  # a handshake may outlast its incarnation
            if is_outdated or (is_exposed and not _is_from_this_machine(client.transport)):
                client.transport.abort()
                return
            self._clients.add(client)
            task = asyncio.current_task()
            assert task is not None
            self._requests.add(task)
            task.add_done_callback(self._requests.discard)
            try:
                await self._serve(scope, receive, send, handler)
            except OSError, ValueError, HttpError, asyncio.CancelledError:
                client.transport.close()  # either side has gone; the operator sees a broken connection

        self._listener = listener
        protocol = asgi.protocol_factory(app, _IDLE_SECONDS)
        self._server = await asyncio.get_running_loop().create_server(protocol, sock=listener, ssl=self._tls)

    def disconnect(self) -> None:
        """Stop listening and break all connections. From now on no request of this incarnation is forwarded."""
        self._listener = None
        if self._server:
            self._server.close()
            self._server = None
        for client in self._clients:
            client.transport.close()
        self._clients.clear()
        for task in self._requests:
            task.cancel()

    async def close(self) -> None:
        self.disconnect()
        await asyncio.gather(*self._requests, return_exceptions=True)
        for upstream in self._upstreams.values():
            upstream.close()

    async def _serve(self, scope: Any, receive: Any, send: Any, handler: Handler) -> None:
        """Serve one request of the operator."""
        client = scope["connection"]
        subject = _subject(client.transport.get_extra_info("peercert"))
        call = await _read_call(scope, receive, subject[0] if subject else "")
        scheme, _, token = call.header("authorization").partition(" ")
        token_subject = self._tokens.get(token.strip()) if scheme.lower() == "bearer" else None
        if token_subject:
            call.headers = [pair for pair in call.headers if pair[0] != "authorization"]
        upstream = self._upstream(token_subject or subject)
        if call.header("upgrade"):
            await handler(call, _switching_protocols)
            with _cancelled_on_disconnect(receive):
                response = await upstream.exchange(call)
            await httpstream.splice(response, *client.take_over())
            return
        # The handler must learn the outcome of a write even if the operator does not wait for it.
        with _cancelled_on_disconnect(receive) if call.is_stream else contextlib.nullcontext():
            await _send_reply(await handler(call, upstream.forward), send)

    def _upstream(self, subject: tuple[str, ...]) -> _Upstream:
        if subject not in self._upstreams:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.load_verify_locations(self.authority)
            if subject:
                name = f"client-{len(self._upstreams)}"
                self.pki.ensure(Request(name, subject[0], subject[1:], client=True))
                tls.load_cert_chain(self.pki.certificate(name), self.pki.key(name))
            self._upstreams[subject] = _Upstream(Location("127.0.0.1", self._port, tls))
        return self._upstreams[subject]


class _Upstream:
    """The connections to the API server for one client identity."""

    def __init__(self, location: Location) -> None:
        self._pool = httpstream.Pool(lambda: location)

    async def forward(self, call: Call) -> Reply:
        response = await self.exchange(call)
        headers = tuple(pair for pair in response.listed if pair[0] != "connection")
        if call.is_stream and response.status == 200:
            return Reply(response.status, headers, stream=response.body())
        with self._pool.reusing(response):
            return Reply(response.status, headers, b"".join([chunk async for chunk in response.body()]))

    async def exchange(self, call: Call) -> StreamedResponse:
        return await self._pool.send(call.method, call.target, call.headers, call.body)

    def close(self) -> None:
        self._pool.close()


async def _switching_protocols(_: Call) -> Reply:
    """Stand in for the server if a request upgrades its connection, as exec does. A handler only learns of those."""
    return Reply(101)


def _is_from_this_machine(transport: asyncio.Transport) -> bool:
    peer = transport.get_extra_info("peername")
    local = transport.get_extra_info("sockname")
    return bool(peer and local and peer[0] == local[0])


def _subject(certificate: dict[str, Any] | None) -> tuple[str, ...]:
    """Return the common name and the organizations of a verified client certificate; nothing without one."""
    pairs = [pair for part in (certificate or {}).get("subject", ()) for pair in part]
    names = [value for key, value in pairs if key == "commonName"]
    return (names[0], *(value for key, value in pairs if key == "organizationName")) if names else ()


async def _read_call(scope: Any, receive: Any, user: str) -> Call:
    """Read a request, without its hop-by-hop headers and asking for JSON instead of protobuf."""
    body = b""
    while (message := await receive()).get("more_body"):
        body += message["body"]
    if message["type"] == "http.disconnect":
        raise ConnectionResetError("the operator left during its request")
    body += message["body"]
    target = b"?".join(filter(None, (scope["raw_path"], scope["query_string"]))).decode("latin-1")
    pairs = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in scope["headers"]]
    headers = [(name, _as_json(value) if name == "accept" else value) for name, value in pairs]
    return Call(scope["method"], target, [pair for pair in headers if pair[0] not in _HOP_BY_HOP], body, user)


def _as_json(accept: str) -> str:
    return accept.replace("application/vnd.kubernetes.protobuf", "application/json")


async def _send_reply(reply: Reply, send: Any) -> None:
    if reply.stream is None:
        await asgi.respond(send, reply.status, reply.headers, reply.body)
        return
    await asgi.start_response(send, reply.status, [*reply.headers, ("connection", "close")])
    async with contextlib.aclosing(reply.stream):
        async for chunk in reply.stream:
            await send({"type": "http.response.body", "body": chunk, "more_body": True})
    await send({"type": "http.response.body"})


@contextlib.contextmanager
def _cancelled_on_disconnect(receive: Any) -> Iterator[None]:
    """Cancel the current task if the client leaves during the block. The request's body must have been read."""
    task = asyncio.current_task()
    assert task is not None

    async def watch() -> None:
        await receive()
        task.cancel()

    watching = asyncio.create_task(watch())
    try:
        yield
    finally:
        watching.cancel()
