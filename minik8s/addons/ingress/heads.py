"""Parses and serializes HTTP message heads (the start line and headers), and decides which headers are forwarded.

It does no I/O. The proxy writes hop-by-hop headers (RFC 9110, 7.6.1), framing headers and forwarding headers itself;
those from the peer are dropped.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum
from functools import lru_cache
from http import HTTPStatus
from wsgiref.handlers import format_date_time

from minik8s.net.http1.parser import BadHead
from minik8s.util.world import current_world


class Kind(IntEnum):
    """How the proxy treats an incoming header.

    - ``PASS``: forwarded unchanged.
    - ``DROP``: removed.
    - ``CLAIM``: removed, because applications trust it to describe the original request (``X-Original-URL``,
      for example). Unlike a ``DROP`` header, it may be set by a route's header filter.
    - ``INVALID``: the name is empty or has white space, as in a folded line. The message is refused.
    - The others: parsed by the proxy itself.
    """

    PASS = 0
    DROP = 1
    HOST = 2
    LENGTH = 3
    CODING = 4
    CONNECTION = 5
    UPGRADE = 6
    EXPECT = 7
    CLAIM = 8
    INVALID = 9


#: Client-identity headers that the proxy sets. Spellings with ``_`` are dropped too, since applications treat it as
#: ``-``.
FORWARDED = ("forwarded", "x-forwarded-for", "x-forwarded-host", "x-forwarded-port", "x-forwarded-proto", "x-real-ip")
#: Applications also trust these, and all ``x-forwarded-`` headers, for the original scheme or path.
_CLAIMS = ("x-scheme", "x-original-url", "x-rewrite-url")
_HOP_BY_HOP = ("keep-alive", "proxy-connection", "te", "trailer", "http2-settings")
_KINDS = {
    **dict.fromkeys((*FORWARDED, *_HOP_BY_HOP), Kind.DROP),
    **dict.fromkeys(_CLAIMS, Kind.CLAIM),
    "host": Kind.HOST,
    "content-length": Kind.LENGTH,
    "transfer-encoding": Kind.CODING,
    "connection": Kind.CONNECTION,
    "upgrade": Kind.UPGRADE,
    "expect": Kind.EXPECT,
}
#: The kinds in nearly every message. A global is quicker to look up than a member of an enum.
_PASS_KIND = Kind.PASS
_HOST_KIND = Kind.HOST
_LENGTH_KIND = Kind.LENGTH
_CODING_KIND = Kind.CODING
_CONNECTION_KIND = Kind.CONNECTION
_MAX_CACHED_NAMES = 1024
_MAX_CACHED_NAME_LENGTH = 64
_MAX_LENGTH_DIGITS = 19
_REQUEST_LINE = re.compile(rb"([A-Z_-]+) +([^\x00-\x20\x7f]+) +HTTP/1\.(\d) *")
_STATUS_LINE = re.compile(rb"HTTP/([1-9]\.\d) +([1-9]\d\d)(?:[ .](.*))?")
_HOST = re.compile(rb"[\w.~:\[\]-]+")
_TOKEN = re.compile(rb"[\w!#$%&'*+.^`|~-]+")
_VISIBLE = re.compile(rb"[^\x00-\x20\x7f]+")
_ABSOLUTE_URL = re.compile(rb"https?://([^/?]*)/?(.*)", re.IGNORECASE)
#: After an upgrade to one of these, the client could send requests past the routing rules and their access control.
_CARRIES_HTTP = re.compile(rb"(?<![\w-])(h2c?\b|(http|tls)(?![\w-]))", re.IGNORECASE)
_SPACE = ord(" ")
_CR = ord("\r")
_LF = ord("\n")
_SERVER = b"Server: minik8s"


class _KindCache(dict[bytes, Kind]):
    """A cache of header kinds by raw name. Clients choose the names, so only short ones are cached."""

    def __missing__(self, name: bytes) -> Kind:
        lowered = name.decode("latin-1").lower()
        dashed = lowered.replace("_", "-")
        kind = _KINDS.get(lowered, Kind.CLAIM if dashed.startswith("x-forwarded-") else Kind.PASS)
        if dashed != lowered and dashed in _KINDS:
            kind = Kind.DROP
        if not _TOKEN.fullmatch(name):
            kind = Kind.DROP if _VISIBLE.fullmatch(name) else Kind.INVALID
        if len(self) < _MAX_CACHED_NAMES and len(name) <= _MAX_CACHED_NAME_LENGTH:
            self[name] = kind
        return kind


KINDS = _KindCache()


class Head:
    """The parsed headers of an HTTP request or response.

    ``lines`` holds the headers to forward, each as ``name: value``. Those that the proxy interprets, such as Host
    and Content-Length, are kept in their own attributes. Of a request, ``client`` is the sender's IP, and
    ``secure`` says that it came by HTTPS. ``forwarded_https`` says that a trusted front proxy got it by HTTPS.
    ``withheld`` holds the names and values that are not forwarded.
    """

    __slots__ = (
        "client",
        "coding",
        "connection",
        "expect",
        "forwarded_https",
        "hosts",
        "length",
        "lines",
        "secure",
        "upgrade",
        "withheld",
    )

    def __init__(self) -> None:
        self.lines: list[bytes] = []
        self.hosts: list[bytes] = []
        self.length: bytes | None = None
        self.coding: bytes | None = None
        self.connection = b""
        self.upgrade = b""
        self.expect = b""
        self.client = ""
        self.secure = False
        self.forwarded_https = False
        self.withheld: list[tuple[bytes, bytes]] = []

    def add(self, name: bytes, value: bytes) -> None:
        """Record one incoming header according to its :class:`Kind`. Raises :class:`BadHead` for invalid framing."""
        kind = KINDS[name]
        if not kind:  # PASS
            self.lines.append(name + b": " + value)
        elif kind is _HOST_KIND:
            self.hosts.append(value)
        elif kind is _LENGTH_KIND:
            if self.length is not None or not value.isdigit() or len(value) > _MAX_LENGTH_DIGITS:
                raise BadHead("Content-Length must be one number")
            self.length = value
        elif kind is _CODING_KIND:
            if self.coding is not None:
                raise BadHead("duplicate Transfer-Encoding header")
            self.coding = value
        elif kind is _CONNECTION_KIND:
            self.connection = b"%b,%b" % (self.connection, value) if self.connection else value
        elif kind == Kind.UPGRADE:
            self.upgrade = value
        elif kind == Kind.EXPECT:
            self.expect = value
        elif kind == Kind.INVALID:
            raise BadHead("invalid header name")
        else:
            self.withheld.append((name, value))

    @property
    def chunked(self) -> bool:
        """Whether the body is chunked. Raises :class:`BadHead` for ambiguous or unsupported framing."""
        if self.coding is None:
            return False
        if self.coding.lower() != b"chunked":
            raise BadHead("the only Transfer-Encoding is chunked", 501)
        if self.length is not None:
            raise BadHead("Content-Length and Transfer-Encoding exclude each other")
        return True

    @property
    def websocket(self) -> bool:
        """Whether this is a WebSocket upgrade."""
        return self.upgrade.lower() == b"websocket" and b"upgrade" in _tokens(self.connection)

    @property
    def upgrades(self) -> bool:
        """Whether this names a protocol that the proxy tunnels. As in ingress-nginx, ``Connection`` need not say so."""
        return bool(self.upgrade) and not _CARRIES_HTTP.search(self.upgrade)

    @property
    def closes(self) -> bool:
        """Whether the sender closes the connection after this exchange."""
        return self.connection not in (b"", b"keep-alive") and b"close" in self.connection.lower()

    def passed(self) -> list[bytes]:
        """Return the header lines to forward, without those that ``Connection`` marks as hop-by-hop."""
        if self.connection in (b"", b"keep-alive"):
            return self.lines
        hop_by_hop = _tokens(self.connection) - {b"close", b"keep-alive", b"upgrade"}
        if not hop_by_hop:
            return self.lines
        return [line for line in self.lines if line.partition(b":")[0].lower() not in hop_by_hop]


def parse(lines: list[bytes], *, is_response: bool = False) -> Head:
    """Parse the lines of a head, apart from the first. Raises BadHead. Only a response may repeat its length."""
    head = Head()
    for line in lines[1:]:
        name, _, value = line.partition(b":")
        if KINDS[name] is _PASS_KIND and value and value[0] == _SPACE:
            head.lines.append(line)
        else:
            value = value.strip(b" \t")
            if not (is_response and value == head.length and KINDS[name] is _LENGTH_KIND):
                head.add(name, value)
    return head


def request_line(line: bytes) -> tuple[bytes, bytes, bool]:
    """Return the method, the URL, and whether the version is HTTP/1.1. Raises BadHead."""
    match = _REQUEST_LINE.fullmatch(line)
    if match is None:
        raise BadHead("malformed HTTP request")
    method, url, minor_version = match.groups()
    return method, url, minor_version != b"0"


@lru_cache(16)
def status_line(line: bytes) -> tuple[int, bytes, bool]:
    """Return the status, the line to send on, and whether the version is HTTP/1.1. Raises BadHead."""
    match = _STATUS_LINE.fullmatch(line)
    if match is None:
        raise BadHead("malformed status line")
    version, status, reason = match.groups(b"")
    return int(status), b"HTTP/1.1 %b %b" % (status, reason), version == b"1.1"


def _tokens(value: bytes) -> set[bytes]:
    return {token.strip().lower() for token in value.split(b",")}


def target(method: bytes, url: bytes, head: Head) -> tuple[bytes, bytes]:
    """Return a request's (host, path with query). An absolute URL overrides the Host header (RFC 9112, 3.2.2)."""
    if len(head.hosts) > 1:
        raise BadHead("there must be one Host")
    host = head.hosts[0] if head.hosts else b""
    if not url.startswith(b"/"):
        if url == b"*" and method == b"OPTIONS":
            url = b"/"
        elif absolute := _ABSOLUTE_URL.fullmatch(url):
            host = absolute[1]
            url = b"/" + absolute[2]
        else:
            raise BadHead("invalid request target")
    if host and not _HOST.fullmatch(host):
        raise BadHead("invalid Host header")
    return host, url


def join(first: bytes, *groups: Iterable[bytes]) -> bytes:
    """Serialize a message head. Raises :class:`BadHead` if a line contains a line break."""
    lines = [first]
    for group in groups:
        lines += group
    content = b"".join(lines)
    if _CR in content or _LF in content:
        raise BadHead("a header must be one line")
    return b"\r\n".join(lines) + b"\r\n\r\n"


@lru_cache(4)
def http_date(seconds: int) -> bytes:
    """Format a Unix time as in a ``Date`` header."""
    return format_date_time(seconds).encode()


def add_defaults(lines: list[bytes]) -> None:
    """Add ``Server`` and ``Date`` to the header lines of a response that lacks them."""
    text = b"\n" + b"\n".join(lines).lower()
    if text.find(b"\nserver:") < 0:
        lines.append(_SERVER)
    if text.find(b"\ndate:") < 0:
        lines.append(b"Date: " + http_date(int(current_world().time())))


def forwarded(address: str, scheme: str, port: int) -> Sequence[bytes]:
    """Return the forwarding headers common to all requests of a connection; the host header is added per request."""
    return (
        f"X-Forwarded-For: {address}".encode(),
        f"X-Real-IP: {address}".encode(),
        f"X-Forwarded-Proto: {scheme}".encode(),
        f"X-Forwarded-Port: {port}".encode(),
    )


def plain(
    status: int,
    text: str,
    *,
    location: bytes = b"",
    close: bool = False,
    body: bool = True,
    headers: Iterable[bytes] = (),
    change: Callable[[list[bytes]], list[bytes]] = list,
) -> bytes:
    """Build a complete plain-text response from the proxy itself.

    ``text`` must not contain client input. ``body`` is False for a HEAD request. ``change`` edits the header lines,
    apart from the framing.
    """
    phrase = HTTPStatus(status).phrase
    content = f"{status} {phrase}: {text}\n".encode()
    lines = [b"content-type: text/plain; charset=utf-8"]
    framing = [b"content-length: %d" % len(content)]
    if status == HTTPStatus.NO_CONTENT:
        lines = []
        framing = []
        content = b""
    if location:
        lines.append(b"location: " + location)
    lines += headers
    add_defaults(lines)
    if close:
        framing.append(b"connection: close")
    return join(f"HTTP/1.1 {status} {phrase}".encode(), change(lines), framing) + (content if body else b"")
