"""Translates between HTTP/2's header fields and ASGI. The application sees a request as HTTP/1.1 would have sent it."""

import re
from collections.abc import Iterable
from typing import Any
from urllib.parse import unquote

import httptools
from hpack.hpack import encode_integer

from minik8s.componentbase.serving.connection import split_url
from minik8s.net.http2.table import Field, Forbidden
from minik8s.net.httprequest import escape_non_ascii

_PSEUDO = frozenset({b":method", b":scheme", b":path", b":authority"})
_COMMON_METHODS = {method.encode(): method for method in ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE")}
_MAX_LENGTH_DIGITS = 18
#: The longest string whose length HPACK writes in one byte.
_SHORT = 126
_MAX_LITERALS = 512
_has_space = re.compile(rb"[ \t]").search


class Malformed(Exception):
    """A request that breaks the rules of HTTP/2 (RFC 9113, 8.1.1). Its stream is reset."""


class BadRequest(Exception):
    """A method or target that the parser of HTTP/1.1 would answer with 400."""


class RequestHead:
    """The header block of a request. Raises ``Malformed``. ``length`` is the announced size of the body, or None."""

    __slots__ = ("expects_continue", "headers", "length", "method", "target")

    def __init__(self, fields: list[Field], has_body: bool) -> None:
        pseudo: dict[bytes, bytes] = {}
        for name, value in fields:
            if name not in _PSEUDO or name in pseudo:
                break
            pseudo[name] = value
        headers = fields[len(pseudo) :]
        by_name = dict(headers)
        if Forbidden in map(type, fields) or b":" in b"".join(by_name):
            raise Malformed("a forbidden or misplaced header")
        self.method = pseudo.get(b":method", b"")
        self.target = pseudo.get(b":path", b"")
        if not (self.method and self.target and b":scheme" in pseudo):
            raise Malformed("no method, scheme or path")

        self.length = _content_length(headers) if b"content-length" in by_name else None
        self.expects_continue = has_body and by_name.get(b"expect", b"").lower() == b"100-continue"
        if has_body and self.length is None:
            headers.append((b"transfer-encoding", b"chunked"))  # a proxied backend must be told where the body ends
        if b"cookie" in by_name:
            headers = _replaced(headers, b"cookie", b"; ".join(_values(headers, b"cookie")))
        authority = pseudo.get(b":authority")
        if authority is not None and b"host" in by_name:
            headers = _replaced(headers, b"host", authority)
        elif authority is not None:
            headers.append((b"host", authority))
        self.headers = headers

    def scope(self, common: dict[str, Any]) -> dict[str, Any]:
        """Return the ASGI scope, with the connection's ``common`` entries. Raises ``BadRequest``."""
        target = self.target if self.target.isascii() else escape_non_ascii(self.target)
        if not (target.startswith(b"/") or target == b"*") or _has_space(target):
            raise BadRequest
        try:
            raw_path, query = split_url(target)
            path = raw_path.decode("ascii")
        except httptools.HttpParserError, UnicodeDecodeError:
            raise BadRequest from None
        scope = common.copy()
        scope["method"] = _COMMON_METHODS.get(self.method) or _rare_method(self.method)
        scope["path"] = unquote(path) if "%" in path else path
        scope["raw_path"] = raw_path
        scope["query_string"] = query
        scope["headers"] = self.headers
        return scope


def _values(headers: list[Field], wanted: bytes) -> list[bytes]:
    return [value for name, value in headers if name == wanted]


def _replaced(headers: list[Field], name: bytes, value: bytes) -> list[Field]:
    return [*(field for field in headers if field[0] != name), (name, value)]


def _content_length(headers: list[Field]) -> int:
    text, *others = _values(headers, b"content-length")
    if others or not text.isdigit() or len(text) > _MAX_LENGTH_DIGITS:
        raise Malformed("an invalid content-length")
    return int(text)


def _rare_method(method: bytes) -> str:
    """Accept the methods that HTTP/1.1's parser knows. They become labels of metrics, so they must be few."""
    if not method.replace(b"-", b"").isalpha():
        raise BadRequest
    try:
        httptools.HttpRequestParser(object()).feed_data(method + b" / HTTP/1.1\r\n\r\n")
    except httptools.HttpParserError, httptools.HttpParserUpgrade:
        raise BadRequest from None
    return method.decode()


def check_trailers(fields: list[Field]) -> None:
    """Raise ``Malformed`` for invalid trailers. Valid ones are ignored."""
    if any(isinstance(field, Forbidden) or field[0].startswith(b":") for field in fields):
        raise Malformed("a forbidden trailer")


def encode_response(status: int, headers: Iterable[Field]) -> bytes:
    """Encode a response's header block as plain literals, which cost both sides the least. Names are in lower case."""
    return (b"\x88" if status == 200 else b"\x08\x03%d" % status) + b"".join(map(_LITERALS.__getitem__, headers))


class _Literals(dict[Field, bytes]):
    """Encodes fields, and remembers the short ones: most are the same in every response."""

    def __missing__(self, field: Field) -> bytes:
        name, value = field
        if max(len(name), len(value)) > _SHORT:
            return b"".join((b"\0", encode_integer(len(name), 7), name, encode_integer(len(value), 7), value))
        if len(self) >= _MAX_LITERALS:
            self.clear()
        literal = b"\0%c%b%c%b" % (len(name), name, len(value), value)
        self[field] = literal
        return literal


_LITERALS = _Literals()
