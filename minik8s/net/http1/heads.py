"""Interprets the head of an HTTP/1 message as Go's ``net/http`` does, with its messages. It does no I/O."""

import re

from minik8s.net.http1.parser import BadHead
from minik8s.net.httprequest import Headers

_BODILESS_STATUSES = (204, 304)
_MAX_LENGTH_DIGITS = 19
_STATUS_LINE = re.compile(r"HTTP/[0-9]\.[0-9] +([1-9][0-9][0-9])( [^\r]*)?")
_REQUEST_LINE = re.compile(r"([!#$%&'*+.^_`|~0-9A-Za-z-]+) ([^\x00-\x20\x7f]+) (HTTP/1\.[0-9])")
_FOLD = re.compile(r"\r\n[ \t]+")
_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z -]+")
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")


class RequestHead:
    """A client's request line and headers, with lower-case names. Raises BadHead if they are invalid or ambiguous."""

    def __init__(self, head: bytes) -> None:
        request_line, _, fields = head.decode("latin-1").partition("\r\n")
        match = _REQUEST_LINE.fullmatch(request_line)
        self.headers = _headers(fields)
        if match is None or any(" " in name for name, _ in self.headers):
            raise BadHead("malformed HTTP request")
        self.method, self.target, self.version = match.groups()
        self.chunked = _is_chunked(self.headers)
        self.length = _length(self.headers)
        if self.chunked and self.length is not None:
            raise BadHead("both Content-Length and Transfer-Encoding")


class ResponseHead:
    """A server's status and headers, with lower-case names. Raises BadHead if they are invalid.

    ``length`` is the size in bytes that the head gives for the body, or None.
    """

    def __init__(self, head: bytes) -> None:
        status_line, _, fields = head.decode("latin-1").partition("\r\n")
        self.status = _status(status_line)
        # Go neither heeds nor forwards a header with a space in its name.
        self.headers = [(name, value) for name, value in _headers(fields) if " " not in name]
        self.is_bodiless = self.status in _BODILESS_STATUSES
        self.chunked = not status_line.startswith("HTTP/1.0") and _is_chunked(self.headers)
        self.length = None if self.chunked or self.is_bodiless else _length(self.headers)


def _status(line: str) -> int:
    match = _STATUS_LINE.fullmatch(line)
    if match is None:
        raise BadHead(f'malformed HTTP response "{line[:100]}"')
    return int(match[1])


def _headers(fields: str) -> list[tuple[str, str]]:
    return [_header(line) for line in _FOLD.sub(" ", fields).split("\r\n") if line]


def _header(line: str) -> tuple[str, str]:
    name, colon, value = line.partition(":")
    if not colon or name.startswith(" ") or not _NAME.fullmatch(name) or _CONTROL.search(value):
        raise BadHead(f"malformed MIME header line: {line[:100]!a}")
    return name.lower(), value.strip(" \t")


def _is_chunked(headers: list[tuple[str, str]]) -> bool:
    encoding = ", ".join(value for name, value in headers if name == "transfer-encoding")
    if encoding.lower() not in ("", "chunked"):
        raise BadHead(f'unsupported transfer encoding: "{encoding[:100]}"')
    return bool(encoding)


def _length(headers: Headers) -> int | None:
    """Parse the Content-Length values, which must all be equal; return None if there are none."""
    values = {value for name, value in headers if name == "content-length"}
    if not values:
        return None
    value = min(values)
    is_number = value.isascii() and value.isdigit() and len(value) <= _MAX_LENGTH_DIGITS
    if len(values) > 1 or not is_number:
        raise BadHead(f'bad Content-Length "{value[:100]}"')
    return int(value)
