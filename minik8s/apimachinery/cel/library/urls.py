"""The CEL URL library: ``url("https://example.com:80/").getHost()``."""

import re
from typing import override
from urllib.parse import parse_qs, quote, unquote_to_bytes, urlsplit

from minik8s.apimachinery.cel import formatting
from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.values import named
from minik8s.apimachinery.strfmt import format_named

urls = Library()
_URL = "kubernetes.URL"
_is_uri = format_named("uri")
assert _is_uri
#: Go drops a pair of a query that has a semicolon or a broken escape.
_UNPARSABLE = re.compile(r";|%(?![0-9a-fA-F]{2})").search
_IS_ESCAPED = re.compile(r"[\w!$&'()*+,;=:@\[\]%/.~-]*", re.ASCII).fullmatch


def url_error(text: str) -> str:
    """Return Go's parse error if ``text`` is neither an absolute URI nor an absolute path, else ""."""
    if _is_uri and _is_uri(text):
        return ""
    return f"parse {formatting.quote(text)}: " + ("invalid URI for request" if text else "empty url")


def _split_host_port(host: str) -> tuple[str, str]:
    """Split off the port, if there is one, and remove the brackets of an IPv6 address."""
    closing_bracket = host.rfind("]")
    port = ""
    if host.rfind(":") > closing_bracket:
        host, _, port = host.rpartition(":")
    elif closing_bracket <= 0:
        return host, port
    return host.removeprefix("[").removesuffix("]"), port


def _escaped_path(path: str) -> str:
    """Return a path as it was written if all of it is escaped, else escape it anew. ``mailto:a`` has no path."""
    if not path.startswith("/"):
        return path if path == "*" else ""
    return path if _IS_ESCAPED(path) else quote(unquote_to_bytes(path), safe="$&+,/:;=@")


@named(_URL)
class Url:
    """A parsed URL, with the fields of Go's ``url.URL``."""

    __slots__ = ("host", "hostname", "path", "port", "query", "scheme")

    def __init__(self, text: str) -> None:
        parts = urlsplit(text)
        self.scheme = parts.scheme
        self.host = parts.netloc.rpartition("@")[2]
        self.hostname, self.port = _split_host_port(self.host)
        self.path = _escaped_path(parts.path)
        self.query = parts.query

    @override
    def __eq__(self, other: object) -> bool:
        return isinstance(other, Url) and all(getattr(self, name) == getattr(other, name) for name in self.__slots__)

    @override
    def __hash__(self) -> int:
        return hash((self.host, self.path, self.query))


@urls(f"url(string) -> {_URL}", metered=True, base_cost=25)
def url(budget: Budget, text: str) -> Url:
    budget.spend_scan(len(text))
    if reason := url_error(text):
        raise Failure(f"URL parse error during conversion from string: {reason}")
    try:
        return Url(text)
    except ValueError as error:
        raise Failure(f"URL parse error during conversion from string: {error}") from None


@urls("isURL(string) -> bool", metered=True, base_cost=25)
def is_url(budget: Budget, text: str) -> bool:
    budget.spend(1)
    budget.count_steps(len(text) // 10)
    return not url_error(text)


urls.add(f"({_URL}).getScheme() -> string", lambda url: url.scheme)
urls.add(f"({_URL}).getHost() -> string", lambda url: url.host)
urls.add(f"({_URL}).getHostname() -> string", lambda url: url.hostname)
urls.add(f"({_URL}).getPort() -> string", lambda url: url.port)
urls.add(f"({_URL}).getEscapedPath() -> string", lambda url: url.path)


@urls(f"({_URL}).getQuery() -> map<string,list<string>>", metered=True, base_cost=20)
def get_query(budget: Budget, url: Url) -> dict[str, list[str]]:
    budget.spend(1)
    budget.count_steps(len(url.query) // 5)
    pairs = (pair for pair in url.query.split("&") if not _UNPARSABLE(pair))
    return parse_qs("&".join(pairs), keep_blank_values=True)
