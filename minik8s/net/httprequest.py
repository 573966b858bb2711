"""Encodes HTTP/1.1 heads, wherever httpx and uvicorn do not. It does no I/O and imports no asyncio."""

import re
from collections.abc import Iterable

type Headers = Iterable[tuple[str, str]]


def _header_lines(headers: Headers) -> str:
    """Return the headers as lines that end in CRLF. Raises ValueError if a name or value contains a line break."""
    lines = [f"{name}: {value}\r\n" for name, value in headers]
    text = "".join(lines)
    if text.count("\r") != len(lines) or text.count("\n") != len(lines):
        raise ValueError("a header's value must be one line")
    return text


def escape_non_ascii(target: bytes) -> bytes:
    """Percent-encode the bytes of a URL that Go's server accepts and httptools does not."""
    return re.sub(rb"[\x80-\xff]", lambda byte: b"%%%X" % ord(byte[0]), target)


def encode_response_head(status: int, headers: Headers = ()) -> bytes:
    """Return the status line, the headers and the blank line after them."""
    from http import HTTPStatus  # noqa: PLC0415 - short commands do without it

    return f"HTTP/1.1 {status:d} {HTTPStatus(status).phrase}\r\n{_header_lines(headers)}\r\n".encode("latin-1")


def encode_head(method: str, target: str, headers: Headers) -> bytes:
    """Return the request line, the headers and the blank line after them.

    Raises ValueError if the target or a header contains a line break.
    """
    if "\r" in target or "\n" in target:
        raise ValueError("a request's path must be one line")
    return f"{method} {target} HTTP/1.1\r\n{_header_lines(headers)}\r\n".encode("latin-1", "replace")
