"""Matches requests to HTTPRoute rules, in the Gateway API's order: host, path, method, headers, query, age."""

from bisect import bisect_left, insort
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any
from urllib.parse import parse_qsl

from minik8s.addons.ingress.actions import RouteAction
from minik8s.addons.ingress.heads import Head
from minik8s.addons.ingress.routes import clean_path, host_name
from minik8s.apimachinery.meta import Object
from minik8s.util import optional

#: The maximum length of a DNS name.
_MAX_HOST_LENGTH = 253
#: Matching takes time in proportion to the text's length and to this, RE2's measure of a pattern.
MAX_PROGRAM_SIZE = 2500
type Test = Callable[[bytes], Any]


class Unsupported(ValueError):
    """A route uses a feature that this proxy does not support."""


class Request:
    """A request parsed for route matching, with a decoded ``path``. Raises :class:`routes.BadPath`."""

    def __init__(self, method: bytes, host: bytes, url: bytes, head: Head) -> None:
        self.method = method
        self.authority = host
        self.url = url
        self._head = head
        self.host = host_name(host)
        raw, _, self.query = url.partition(b"?")
        self.path = clean_path(raw)

    @cached_property
    def headers(self) -> Mapping[bytes, bytes]:
        """The headers by lower-case name; the values of duplicates are joined with commas."""
        headers: dict[bytes, bytes] = {}
        for line in self._head.lines:
            name, _, value = line.partition(b": ")
            name = name.lower()
            value = value.strip(b" \t")
            headers[name] = b"%b,%b" % (headers[name], value) if name in headers else value
        return headers

    @cached_property
    def parameters(self) -> Mapping[bytes, bytes]:
        """The query parameters by name; of duplicates, the first wins."""
        pairs = parse_qsl(self.query, keep_blank_values=True)
        return dict(reversed(pairs))


@dataclass(frozen=True)
class Match:
    """A parsed HTTPRouteMatch; a request must satisfy all its parts. A prefix ``path`` has no trailing slash."""

    path: bytes = b""
    exact: bool = False
    pattern: Test | None = None
    method: bytes = b""
    headers: tuple[tuple[bytes, Test], ...] = ()
    parameters: tuple[tuple[bytes, Test], ...] = ()

    @classmethod
    def read(cls, match: Object) -> Match:
        """Parse an HTTPRouteMatch. Raises :class:`Unsupported` for an unknown match type."""
        path = match.get("path") or {}
        kind = path.get("type") or "PathPrefix"
        value = (path.get("value") or "/").encode()
        if kind not in ("Exact", "PathPrefix", "RegularExpression"):
            raise Unsupported(f"path type {kind}")
        return cls(
            path=value.rstrip(b"/") if kind == "PathPrefix" else value,
            exact=kind == "Exact",
            pattern=_pattern(path["value"]) if kind == "RegularExpression" else None,
            method=(match.get("method") or "").encode(),
            headers=_parse_tests(match.get("headers") or (), str.lower),
            parameters=_parse_tests(match.get("queryParams") or (), str),
        )

    @property
    def rank(self) -> tuple[Any, ...]:
        """The sort key for match precedence; the smallest wins."""
        if self.exact:
            path_type = 0
        else:
            path_type = 1 if self.pattern else 2
        return path_type, -len(self.path), not self.method, -len(self.headers), -len(self.parameters)

    def matches(self, request: Request) -> bool:
        """Return whether the request satisfies every part of this match."""
        return (
            self._matches_path(request.path)
            and self.method in (b"", request.method)
            and all(_passes(request.headers.get(name), test) for name, test in self.headers)
            and all(_passes(request.parameters.get(name), test) for name, test in self.parameters)
        )

    def _matches_path(self, path: bytes) -> bool:
        if self.pattern is not None:
            return bool(self.pattern(path))
        if self.exact:
            return path == self.path
        return path.startswith(self.path) and path[len(self.path) : len(self.path) + 1] in (b"", b"/")


def _passes(value: bytes | None, test: Test) -> bool:
    return value is not None and bool(test(value))


def _parse_tests(matches: Iterable[Object], normalize_name: Callable[[str], str]) -> tuple[tuple[bytes, Test], ...]:
    """Build (name, predicate) pairs from header or query matches; of duplicate names, the first wins."""
    tests: dict[bytes, Test] = {}
    for match in matches:
        kind = match.get("type") or "Exact"
        value = match.get("value") or ""
        if kind not in ("Exact", "RegularExpression"):
            raise Unsupported(f"match type {kind}")
        test = _pattern(value) if kind == "RegularExpression" else value.encode().__eq__
        tests.setdefault(normalize_name(match["name"]).encode(), test)
    return tuple(tests.items())


def _pattern(text: str) -> Test:
    """Compile a user's regular expression with RE2, imported on first use, so that matching takes linear time."""
    if missing := optional.missing("re2"):
        raise Unsupported(missing)
    import re2  # noqa: PLC0415

    options = re2.Options()
    options.log_errors = False
    try:
        pattern = re2.compile(text.encode(), options)
    except re2.error as error:
        raise Unsupported(f"the regular expression {text!r}: {error}") from None
    if pattern.programsize > MAX_PROGRAM_SIZE:
        raise Unsupported(f"the regular expression {text[:100]!r} is too complex; use smaller repeat counts")
    test: Test = pattern.fullmatch
    return test


@dataclass(eq=False)
class Entry:
    """A routing table entry for one match of an HTTPRoute rule.

    ``action`` returns the action for a request that satisfies ``match``. ``order`` breaks ties between equally specific
    matches: by the route's age and name, then by the rule's position.
    """

    match: Match
    order: tuple[Any, ...]
    action: Callable[[Request, Match], RouteAction]


@dataclass
class Listener:
    """A listener's routing entries by hostname (``*.`` for a wildcard, empty for any)."""

    entries: dict[bytes, list[Entry]] = field(default_factory=dict)

    def add(self, host: str, entry: Entry) -> None:
        """Insert an entry among those of a hostname, in order of precedence."""
        insort(self.entries.setdefault(host.lower().encode(), []), entry, key=_precedence)

    def remove(self, host: str, entry: Entry) -> None:
        name = host.lower().encode()
        entries = self.entries[name]
        del entries[entries.index(entry, bisect_left(entries, _precedence(entry), key=_precedence))]
        if not entries:
            del self.entries[name]


def _precedence(entry: Entry) -> tuple[Any, ...]:
    return entry.match.rank, entry.order


class Port:
    """All listeners of a Gateway on one port, by hostname. Only the most specific listener handles a request."""

    def __init__(self) -> None:
        self.listeners: dict[bytes, Listener] = {}

    def find(self, method: bytes, host: bytes, url: bytes, head: Head) -> RouteAction | None:
        """Return the action of the first rule that matches the request, or None. Raises :class:`routes.BadPath`."""
        request = Request(method, host, url, head)
        if len(request.host) > _MAX_HOST_LENGTH:
            return None
        listener = next((self.listeners[name] for name in names_for(request.host) if name in self.listeners), None)
        if listener is None:
            return None
        for name in names_for(request.host):
            for entry in listener.entries.get(name, ()):
                if entry.match.matches(request):
                    return entry.action(request, entry.match)
        return None


def names_for(host: bytes) -> Iterator[bytes]:
    """Yield the hostname and every wildcard that covers it, most specific first."""
    yield host
    rest = host
    while b"." in rest:
        rest = rest.partition(b".")[2]
        yield b"*." + rest
    yield b""
