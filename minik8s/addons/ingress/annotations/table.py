"""Builds the routing table from Ingresses and their settings, without I/O. It adds refusals to those settings.

A host with only Exact and Prefix paths keeps the lookup of :mod:`addons.ingress.routes`. Any other host gets an ordered
list, as in nginx: the longest path comes first, and the first match wins.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from minik8s.addons.ingress import routes
from minik8s.addons.ingress.annotations.htpasswd import Passwords
from minik8s.addons.ingress.annotations.patterns import Rewrite, compile_path
from minik8s.addons.ingress.annotations.rule import IngressRule, Site
from minik8s.addons.ingress.annotations.settings import Settings
from minik8s.addons.ingress.annotations.unsupported import NGINX
from minik8s.addons.ingress.gatewayapi.matching import Unsupported
from minik8s.addons.ingress.routes import Conflict, PathTest, Routes, Target
from minik8s.apimachinery.meta import Object

type Leaf = Target | IngressRule
_SCHEMES = ("http", "https")


@dataclass
class Served:
    """An Ingress that this controller serves.

    ``stand_in`` is the missing class that we stand in for, if any. ``waiting`` means that the Secret with its
    ``passwords`` has not been looked up yet. ``own_refusals`` are the refusals in its settings before :func:`build`.
    """

    ingress: Object
    settings: Settings
    stand_in: str = ""
    passwords: Passwords | None = None
    waiting: bool = False
    own_refusals: tuple[str, ...] = ()

    @property
    def namespace(self) -> str:
        return str(self.ingress["metadata"]["namespace"])

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.ingress['metadata']['name']}"

    @property
    def hosts(self) -> set[bytes]:
        return {host.lower().encode() for host, _ in routes.http_paths(self.ingress)}

    def rewrites(self, path: str) -> bool:
        return self.settings.rewrite_target not in ("", path)


class _Path(NamedTuple):
    """One entry of a rule's ``http.paths``."""

    served: Served
    entry: Object

    @property
    def text(self) -> str:
        return str(self.entry.get("path") or "/")

    @property
    def backend(self) -> Object:
        return self.entry.get("backend") or {}

    @property
    def needs_ordering(self) -> bool:
        """Whether the lookup by whole path segments cannot serve it."""
        return self.is_pattern or (self.is_string_prefix and self.text != "/")

    @property
    def is_exact(self) -> bool:
        return bool(self.entry.get("pathType") == "Exact")

    @property
    def is_pattern(self) -> bool:
        return self.served.settings.use_regex or self.served.rewrites(self.text)

    @property
    def is_string_prefix(self) -> bool:
        """Whether ``/foo`` also matches ``/foobar``: as ImplementationSpecific does, and in Traefik also Prefix."""
        if self.served.stand_in == "traefik":
            return not self.is_exact
        return bool(self.served.stand_in) and self.entry.get("pathType") == "ImplementationSpecific"


class _Location(NamedTuple):
    """A test of request paths, named as in nginx. ``text`` gives its rank; one that is ``exact`` comes before all."""

    text: str
    test: PathTest
    path: _Path
    exact: bool = False


def tls_hosts(all_served: Iterable[Served]) -> set[bytes]:
    """Return the hosts that have a certificate in ingress-nginx, if only its default one."""
    hosts: set[bytes] = set()
    for served in all_served:
        if (served.ingress.get("spec") or {}).get("tls"):
            hosts |= served.hosts
    return hosts - {b""}


class Tables(NamedTuple):
    """The routing table of each scheme. As in Traefik, an Ingress does not exist in a scheme that it leaves out."""

    http: Routes[Leaf]
    https: Routes[Leaf]

    def find(self, host: bytes, url: bytes, secure: bool) -> Leaf | None:
        """Raises :class:`routes.BadPath`."""
        return (self.https if secure else self.http).find(host, url)

    def replace(self, hosts: Collection[bytes], other: Tables, *, with_default: bool) -> None:
        """Take over what ``other`` has, or lacks, for these hosts."""
        for own, others in zip(self, other, strict=True):
            own.replace(hosts, others, with_default=with_default)


def build(all_served: Sequence[Served], site: Site) -> tuple[Tables, list[Conflict]]:
    """Build the routing tables. Further reasons not to serve an Ingress are added to its ``settings.refusals``.

    A refused Ingress keeps its paths, which answer 503: otherwise they would fall to a rule without its protection.
    """
    # In ingress-nginx a canary only shares the paths of other Ingresses.
    with_paths = [served for served in all_served if not (served.stand_in == "nginx" and _is_canary(served.ingress))]
    for paths in _paths_by_host(with_paths).values():
        _refuse_bad_patterns(paths)
    _refuse_closed_hosts(all_served)

    plain, secure = ([served for served in with_paths if scheme in served.settings.schemes] for scheme in _SCHEMES)
    http, conflicts = _build_table(plain, site)
    if len(plain) == len(secure) == len(with_paths):
        return Tables(http, http.copy()), conflicts
    https, secure_conflicts = _build_table(secure, site)
    return Tables(http, https), list(dict.fromkeys(conflicts + secure_conflicts))


def _build_table(all_served: Sequence[Served], site: Site) -> tuple[Routes[Leaf], list[Conflict]]:
    by_identity = {id(served.ingress): served for served in all_served}  # a dict cannot be a key itself

    def is_nginx(ingress: Object) -> bool:
        return by_identity[id(ingress)].stand_in == "nginx"

    def leaf(ingress: Object, backend: Object, path: str) -> Leaf:
        return _leaf(by_identity[id(ingress)], backend, path, site)

    ingresses = sorted(routes.by_age(served.ingress for served in all_served), key=_is_canary)
    by_host = _paths_by_host(by_identity[id(ingress)] for ingress in ingresses)
    conflicts: list[Conflict] = []
    ordered: dict[bytes, list[tuple[PathTest, Leaf]]] = {}
    for host, paths in by_host.items():
        if any(path.needs_ordering for path in paths):
            locations = _locations(host.decode() or "*", paths, conflicts)
            ordered[host] = [
                (test, _leaf(path.served, path.backend, path.text, site)) for _, test, path, _ in locations
            ]
    table, other_conflicts = routes.build_table(ingresses, leaf, ordered, is_nginx)
    return table, conflicts + other_conflicts


def _paths_by_host(all_served: Iterable[Served]) -> dict[bytes, list[_Path]]:
    by_host: dict[bytes, list[_Path]] = defaultdict(list)
    for served in all_served:
        for host, entry in routes.http_paths(served.ingress):
            if entry is not None:
                by_host[host.lower().encode()].append(_Path(served, entry))
    return by_host


def _leaf(served: Served, backend: Object, path: str, site: Site) -> Leaf:
    """Return what a path leads to: its Service port, or a rule if the Ingress has annotations to apply."""
    target = routes.target(served.ingress, backend)
    if served.settings.is_plain:
        return target
    rewrites = path and served.rewrites(path) and not served.settings.refusals
    rewrite = Rewrite(path, served.settings.rewrite_target) if rewrites else None
    cookie_path = "/" if rewrites or served.settings.use_regex else path.rstrip("/") or "/"
    return IngressRule(target, served.settings, site, rewrite, served.passwords, cookie_path)


def _is_canary(ingress: Object) -> bool:
    """Return whether an Ingress is a canary. Those are not honoured, and must not win a path by being older."""
    return bool((ingress["metadata"].get("annotations") or {}).get(NGINX + "canary") == "true")


def _refuse_bad_patterns(paths: Iterable[_Path]) -> None:
    for path in paths:
        try:
            if path.is_pattern:
                compile_path(path.text)
        except Unsupported as error:
            path.served.settings.refusals.append(str(error))


def _refuse_closed_hosts(all_served: Sequence[Served]) -> None:
    """Refuse the Ingresses that share a host with one whose access control covers the whole host.

    Only its own namespace is affected, so that nobody can close another's host.
    """
    for closing in (served for served in all_served if served.settings.closes_hosts):
        problem = f"Ingress {closing.ingress['metadata']['name']} has access control for the whole host"
        for other in all_served:
            if other.namespace == closing.namespace and not other.settings.refusals and other.hosts & closing.hosts:
                other.settings.refusals.append(f"{problem}, which the built-in controller cannot enforce")


def _locations(host: str, paths: Sequence[_Path], conflicts: list[Conflict]) -> list[_Location]:
    """Return a host's locations in the order in which to try them. ``paths`` are oldest first."""
    has_patterns = any(path.is_pattern for path in paths)
    holders: dict[tuple[bool, str], str] = {}
    locations: list[_Location] = []
    for path in paths:
        holder = holders.setdefault((path.is_exact, path.text), path.served.key)
        if holder != path.served.key:
            conflicts.append(Conflict(path.served.key, holder, host + path.text))
            continue
        # One pattern makes ingress-nginx read all paths of the host as patterns.
        as_pattern = path.is_pattern or (has_patterns and path.served.stand_in == "nginx")
        for location in _path_locations(path, as_pattern=as_pattern):
            locations.append(_yield_to_older(location, locations, host, conflicts) if as_pattern else location)
    locations.sort(key=_precedence, reverse=True)
    return locations


def _precedence(location: _Location) -> tuple[bool, int, str, bool]:
    return location.exact, len(location.text), location.text, location.path.is_exact


def _path_locations(path: _Path, *, as_pattern: bool) -> Iterator[_Location]:
    """Yield the locations of one path. A Prefix has two: itself, and everything below it."""
    text = path.text
    if path.is_pattern or path.is_exact or path.is_string_prefix:
        forms = [(text, path.is_exact)]
    else:
        forms = [(text.rstrip("/") + "/", False), (text.rstrip("/"), True)]
    for form, exact in forms:
        if form and as_pattern:
            yield _Location(form, _pattern_test(form), path)
        elif form:
            yield _Location(form, _literal_test(form.encode(), exact=exact), path, exact)


def _literal_test(text: bytes, *, exact: bool) -> PathTest:
    return lambda path: path == text if exact else path.startswith(text)


def _pattern_test(text: str) -> PathTest:
    try:
        test: PathTest = compile_path(text).match
    except Unsupported:
        # Not meant as a pattern, or its Ingress is refused. Escaped text cannot backtrack.
        test = re.compile(re.escape(text.encode()), re.IGNORECASE).match
    return test


def _yield_to_older(new: _Location, older: Sequence[_Location], host: str, conflicts: list[Conflict]) -> _Location:
    """Keep a pattern from taking over the paths of another namespace's older Ingress merely by being longer."""
    claimed = [
        old
        for old in older
        if old.path.served.namespace != new.path.served.namespace
        and not old.path.is_pattern
        and len(old.text) <= len(new.text)
        and new.test(old.text.encode())
    ]
    if not claimed:
        return new
    conflicts += [Conflict(new.path.served.key, old.path.served.key, host + old.path.text) for old in claimed]
    return new._replace(test=lambda path: new.test(path) and not any(old.test(path) for old in claimed))
