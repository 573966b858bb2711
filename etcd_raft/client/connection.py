"""The client's transport: one HTTP/2 connection per endpoint, opened by the first call.

``unary(path, request, timeout)`` returns bytes and ``stream(path)`` a ``Stream``; both raise ``EtcdError``. All
calls and watches are multiplexed over the connection.
"""

import ssl
from collections.abc import Awaitable, Callable, Iterable

from minik8s.etcd_raft.client.errors import EtcdError, error_from
from minik8s.etcd_raft.tlsinfo import Context, reloading
from minik8s.net.grpc.client import Channel, ClientStream, UnaryCall
from minik8s.net.grpc.status import RpcError

type Metadata = Iterable[tuple[str, str]]
type _Verify = Callable[[UnaryCall], Awaitable[None]]


class Stream:
    """A bidirectional stream of encoded messages."""

    def __init__(self, call: ClientStream) -> None:
        self._call = call

    async def send(self, data: bytes) -> None:
        try:
            await self._call.send(data)
        except RpcError as error:
            raise _translated(error) from None

    async def receive(self) -> bytes | None:
        """Return the next message, or None if the server ended the stream without an error."""
        try:
            return await self._call.receive()
        except RpcError as error:
            raise _translated(error) from None

    def cancel(self) -> None:
        self._call.cancel()


class Connection:
    """A connection to one endpoint: plaintext for ``http://host:port``, TLS with the given files for
    ``https://host:port``.
    """

    def __init__(
        self, endpoint: str, ca: str | None, cert: str | None, key: str | None, verify: _Verify | None = None
    ) -> None:
        self.endpoint = endpoint
        self._channel = open_channel(endpoint, ca, cert, key, verify)

    async def unary(self, path: str, request: bytes, timeout: float, metadata: Metadata = ()) -> bytes:
        try:
            return await self._channel.unary(path, request, timeout, metadata)
        except RpcError as error:
            raise _translated(error) from None

    async def stream(self, path: str, metadata: Metadata = ()) -> Stream:
        try:
            return Stream(await self._channel.stream(path, metadata))
        except RpcError as error:
            raise _translated(error) from None

    @property
    def last_received(self) -> float:
        return self._channel.last_received

    def abort(self) -> None:
        """Fail all calls and streams with ``Unavailable``. The next call connects again."""
        self._channel.abort()

    async def close(self) -> None:
        await self._channel.close()


def open_channel(
    endpoint: str, ca: str | None, cert: str | None, key: str | None, verify: _Verify | None = None
) -> Channel:
    """Return a channel that connects on its first call. Raises ValueError for a malformed endpoint."""
    scheme, separator, address = endpoint.partition("://")
    if not separator:
        scheme = "http"
        address = endpoint
    if scheme not in ("http", "https"):
        raise ValueError(f"endpoint {endpoint!r}: the scheme has to be http or https")
    context = _context(ca, cert, key) if scheme == "https" else None
    # A dead peer behind a live route is noticed in about 15 s; etcd's own minimum between pings is 5 s.
    return Channel(address.rstrip("/"), context, keepalive=10.0, keepalive_timeout=5.0, verify=verify)


def _context(ca: str | None, cert: str | None, key: str | None) -> Context:
    def make() -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=ca)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13's default rejects certificates that Go accepts
        if cert is not None:
            context.load_cert_chain(cert, key)
        return context

    return reloading(make, ca, cert, key)


def _translated(error: RpcError) -> EtcdError:
    translated = error_from(error.code.name, error.text)
    if error.unsent:
        translated.maybe_applied = False
    return translated
