"""Reads the ``path`` of an httpGet action. Upstream parses it as a URL, and then replaces the scheme and the host."""

import base64
import re
from typing import NamedTuple
from urllib.parse import quote, unquote_to_bytes

_SCHEME = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*:(?=/)")
_HOST = re.compile(r"(\[[^\]]*\]|[^ :\\^`{|}]*)(:[0-9]*)?")
_BAD_ESCAPE = re.compile(r"%(?![0-9A-Fa-f]{2})")
_CONTROL = re.compile(r"[\x00-\x1f\x7f]")


class ParsedPath(NamedTuple):
    target: str  # the path and query to request
    authorization: str = ""  # the header for a user and password in the URL


def parse(text: str) -> ParsedPath:
    """Return what to request for a ``path``. One that is no valid URL is taken literally, even its ``?``."""
    rest, _, fragment = text.partition("#")
    rest, question_mark, query = rest.partition("?")
    scheme = _SCHEME.match(rest)
    authority, path = _split_authority(rest[scheme.end() :] if scheme else rest)
    login, at_sign, host = authority.rpartition("@")
    has_bad_escape = _BAD_ESCAPE.search(path) or _BAD_ESCAPE.search(fragment)
    if has_bad_escape or _CONTROL.search(text) or not _HOST.fullmatch(host):
        return ParsedPath(_absolute(quote(text, "$&+,/:;=@")))
    target = _absolute(path) + question_mark + query
    if not at_sign:
        return ParsedPath(target)
    user, _, password = login.partition(":")
    return ParsedPath(target, "Basic " + base64.b64encode(unquote_to_bytes(f"{user}:{password}")).decode())


def _split_authority(text: str) -> tuple[str, str]:
    """Split ``//AUTHORITY/PATH``. Any other text is a path."""
    if not text.startswith("//") or text.startswith("///"):
        return "", text
    authority, slash, path = text[2:].partition("/")
    return authority, slash + path


def _absolute(path: str) -> str:
    return path if path.startswith("/") else f"/{path}"
