"""Builds the routing table from Ingresses: host and path to Service, by the rules of networking.k8s.io/v1. Pure.

A host's own rules come first, then its wildcard's, then those without a host. Within a host the longest matching
path wins, and Exact beats Prefix. On a conflict the oldest Ingress wins, across namespaces.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import unquote_to_bytes

from minik8s.apimachinery.meta import Object
from minik8s.net.http1.parser import BadHead

#: Size of the lookup cache, and the longest URL cached.
_CACHE_SIZE = 4096
_MAX_CACHED_URL = 256
#: Matches paths that need normalization before they are compared.
_NEEDS_CLEANING = re.compile(rb"//|/\.|[%\\;#]|^[^/]")
_SLASHES = re.compile(rb"/+")
#: The longest path that patterns are run on; nginx's limit for a request line.
_MAX_PATTERN_PATH = 8192

type PathTest = Callable[[bytes], object]
#: What a rule leads to: a :class:`Target`, or a rule with annotations.


class Target(NamedTuple):
    """The Service port to which a rule routes. ``service`` is empty if the Ingress backend is not a Service; such a
    rule still matches its paths, but cannot be served.
    """

    namespace: str
    service: str
    port: int | str


class BadPath(ValueError):
    """A request path is ambiguous: the proxy and a backend could interpret it differently."""


@dataclass
class Paths[T]:
    """The path rules of one host, each leading to a Service port.

    - ``exact``: the Exact paths.
    - ``prefixes``: the Prefix paths, without a trailing slash.
    - ``depth``: the largest number of slashes in any prefix.
    - ``default``: the backend for requests that match no path.
    - ``ordered``: tests to try in order, for a host whose paths are not all Exact or Prefix.
    - ``final``: requests that match nothing here do not go on to wildcards, rules without a host or a default backend.
    """

    exact: dict[bytes, T] = field(default_factory=dict)
    prefixes: dict[bytes, T] = field(default_factory=dict)
    depth: int = 0
    default: T | None = None
    ordered: Sequence[tuple[PathTest, T]] = ()
    final: bool = False

    def find(self, path: bytes) -> T | None:
        """Return what the best rule for a cleaned path leads to, or else the default."""
        if self.ordered:
            if len(path) > _MAX_PATTERN_PATH:
                raise BadHead("the path is too long", 414)
            return next((leaf for test, leaf in self.ordered if test(path)), self.default)
        rule = self.exact.get(path)
        if rule is not None:
            return rule
        # Split only as deep as the deepest rule, so that a path with many slashes stays cheap.
        parts = path.split(b"/", self.depth + 1)[: self.depth + 1]
        while parts:
            rule = self.prefixes.get(b"/".join(parts))
            if rule is not None:
                return rule
            parts.pop()
        return self.default


class Routes[T]:
    """The routing table of all Ingresses, with a cache of recent lookups."""

    def __init__(self, hosts: dict[bytes, Paths[T]], default: T | None) -> None:
        self._hosts = hosts
        self._default = default
        self._cache: dict[tuple[bytes, bytes], T | None] = {}

    def copy(self) -> Routes[T]:
        return Routes(dict(self._hosts), self._default)

    def replace(self, hosts: Iterable[bytes], other: Routes[T], *, with_default: bool) -> None:
        """Take over what ``other`` has, or lacks, for these hosts."""
        for host in hosts:
            if host in other._hosts:
                self._hosts[host] = other._hosts[host]
            else:
                self._hosts.pop(host, None)
        if with_default:
            self._default = other._default
        self._cache.clear()

    def find(self, host: bytes, url: bytes) -> T | None:
        """Return the Service port for a Host header, which may have a port, and a URL. Raises :class:`BadPath`."""
        try:
            return self._cache[host, url]
        except KeyError:
            pass
        rule = self._look_up(host_name(host), clean_path(url.partition(b"?")[0]))
        if len(host) + len(url) <= _MAX_CACHED_URL:
            if len(self._cache) >= _CACHE_SIZE:
                self._cache.clear()
            self._cache[host, url] = rule
        return rule

    def _look_up(self, host: bytes, path: bytes) -> T | None:
        """Try the host's own rules, then its wildcard's, then those without a host."""
        for name in (host, b"*." + host.partition(b".")[2], b""):
            paths = self._hosts.get(name)
            if paths is None:
                continue
            rule = paths.find(path)
            if rule is not None or paths.final:
                return rule
        return self._default


def host_name(host: bytes) -> bytes:
    """Normalize a Host header: lower case, without the port and trailing dot."""
    name, colon, port = host.rpartition(b":")
    return (name if colon and (port.isdigit() or not port) else host).rstrip(b".").lower()


def clean_path(path: bytes) -> bytes:
    """Return the path percent-decoded, with repeated slashes merged.

    Raises :class:`BadPath` for dot segments in any encoding, which a backend might resolve to a path that no rule
    exposes.
    """
    if not _NEEDS_CLEANING.search(path):
        return path
    if b"#" in path or not path.startswith(b"/"):
        raise BadPath
    clean = _SLASHES.sub(b"/", unquote_to_bytes(path))
    # Some servers take a backslash for a slash, and leave out what follows a semicolon.
    if any(part.partition(b";")[0] in (b".", b"..") for part in clean.replace(b"\\", b"/").split(b"/")):
        raise BadPath
    return clean


# --- from objects ---------------------------------------------------------------------------------------------------


class Conflict(NamedTuple):
    """Two Ingresses define the same route. ``what`` describes the route, ``holder`` is the older Ingress that keeps it,
    and ``ingress`` is the one that loses it. Both are given as ``namespace/name``.
    """

    ingress: str
    holder: str
    what: str


def by_age(ingresses: Iterable[Object]) -> list[Object]:
    """Return the objects oldest first, with ties broken by namespace and name."""
    return sorted(ingresses, key=age)


def age(obj: Object) -> tuple[str, str, str]:
    meta = obj["metadata"]
    return meta.get("creationTimestamp") or "", meta["namespace"], meta["name"]


def build(ingresses: Iterable[Object]) -> tuple[Routes[Target], list[Conflict]]:
    """Build the routing table from Ingresses, whatever their annotations, and return it with the conflicts found."""
    return build_table(by_age(ingresses), lambda ingress, backend, _: target(ingress, backend), {})


def build_table[T](
    ingresses: Sequence[Object],
    leaf: Callable[[Object, Object, str], T],
    ordered: Mapping[bytes, Sequence[tuple[PathTest, T]]],
    keeps_to_its_hosts: Callable[[Object], bool] = lambda ingress: False,
) -> tuple[Routes[T], list[Conflict]]:
    """Build the routing table from Ingresses, of which the first wins a conflict.

    ``leaf`` is called with an Ingress, one of its backends and its path, which is empty for a default backend. The
    hosts in ``ordered`` get those tests instead of their paths.

    The default backend of an Ingress with rules that ``keeps_to_its_hosts`` serves only those hosts. A host that only
    such Ingresses name is served by nothing else.
    """
    builder = _TableBuilder(leaf, ordered)
    shared_hosts: set[bytes] = set()
    for ingress in ingresses:
        builder.add(ingress)
        if not keeps_to_its_hosts(ingress):
            shared_hosts.update(host.lower().encode() for host, _ in http_paths(ingress))
    for host, paths in builder.hosts.items():
        paths.final = bool(host) and host not in shared_hosts

    # The default backend of an Ingress without rules takes precedence over that of one with rules.
    candidates = [ingress for ingress in ingresses if not (_has_rules(ingress) and keeps_to_its_hosts(ingress))]
    defaults = map(builder.default_of, sorted(candidates, key=_has_rules))
    return Routes(builder.hosts, next(filter(None, defaults), None)), builder.conflicts


class _TableBuilder[T]:
    """Collects the paths of each host, and the conflicts between Ingresses that define the same one."""

    def __init__(
        self, leaf: Callable[[Object, Object, str], T], ordered: Mapping[bytes, Sequence[tuple[PathTest, T]]]
    ) -> None:
        self.hosts: dict[bytes, Paths[T]] = {host: Paths(ordered=tests) for host, tests in ordered.items()}
        self.conflicts: list[Conflict] = []
        self._leaf = leaf
        #: (host, whether Exact, path) -> the Ingress that defined it first.
        self._holders: dict[tuple[str, bool, bytes], str] = {}

    def default_of(self, ingress: Object) -> T | None:
        backend = (ingress.get("spec") or {}).get("defaultBackend")
        return self._leaf(ingress, backend, "") if backend else None

    def add(self, ingress: Object) -> None:
        for host, entry in http_paths(ingress):
            paths = self.hosts.setdefault(host.lower().encode(), Paths())
            if entry is None:
                paths.default = paths.default or self.default_of(ingress)
            elif not paths.ordered:
                self._add_path(paths, ingress, host, entry)

    def _add_path(self, paths: Paths[T], ingress: Object, host: str, entry: Object) -> None:
        text = entry.get("path") or "/"
        is_exact = entry.get("pathType") == "Exact"
        table = paths.exact if is_exact else paths.prefixes
        path = text.encode() if is_exact else text.encode().rstrip(b"/")

        key = f"{ingress['metadata']['namespace']}/{ingress['metadata']['name']}"
        holder = self._holders.setdefault((host.lower(), is_exact, path), key)
        if path not in table:
            table[path] = self._leaf(ingress, entry.get("backend") or {}, text)
            paths.depth = max(paths.depth, path.count(b"/"))
        elif holder != key:
            self.conflicts.append(Conflict(key, holder, f"{host or '*'}{path.decode() or '/'}"))


def _has_rules(ingress: Object) -> bool:
    return bool((ingress.get("spec") or {}).get("rules"))


def http_paths(ingress: Object) -> Iterable[tuple[str, Object | None]]:
    """Yield, for each rule of the Ingress, first ``(host, None)`` and then ``(host, path entry)`` for each of its HTTP
    paths. The host is empty if the rule has none.
    """
    for rule in (ingress.get("spec") or {}).get("rules") or ():
        host = rule.get("host") or ""
        yield host, None
        for entry in (rule.get("http") or {}).get("paths") or ():
            yield host, entry


def target(ingress: Object, backend: Object) -> Target:
    """Return the Service port of an Ingress backend, always in the Ingress's own namespace."""
    service = backend.get("service") or {}
    port = service.get("port") or {}
    name_or_number = port.get("name") or port.get("number") or 0
    return Target(ingress["metadata"]["namespace"], service.get("name") or "", name_or_number)


def backends(ingress: Object) -> list[Object]:
    """Return all of the Ingress's backend objects: the default backend and each path's."""
    default = (ingress.get("spec") or {}).get("defaultBackend")
    of_paths = [entry.get("backend") or {} for _, entry in http_paths(ingress) if entry is not None]
    return [default, *of_paths] if default else of_paths
