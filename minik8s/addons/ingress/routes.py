"""Pure: Ingresses -> which Service answers for a host and a path, by the rules of networking.k8s.io/v1.

A host's own rules come first, then those of its wildcard, then those without a host. Among the paths of one host the longest that matches
wins, and an exact one over a prefix. Who claimed a host's path first keeps it: the oldest Ingress, of whatever namespace.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import unquote_to_bytes

from minik8s.apimachinery.meta import Object

#: How many answers are remembered, and for how long URLs.
_REMEMBERED, _MEMORABLE = 4096, 256
#: What makes a path worth a second look before it is compared.
_ODD = re.compile(rb"//|/\.|[%\\;#]|^[^/]")
_SLASHES = re.compile(rb"/+")


class Target(NamedTuple):
    """A port of a Service. ``service`` is empty for a backend that cannot be served; its paths are taken all the same."""

    namespace: str
    service: str
    port: int | str


class BadPath(ValueError):
    """Two servers may read it in two ways."""


@dataclass
class Paths:
    """Of one host. A prefix has no slash at its end; ``depth`` is the number of slashes in the deepest. ``default`` is for the rest."""

    exact: dict[bytes, Target] = field(default_factory=dict)
    prefixes: dict[bytes, Target] = field(default_factory=dict)
    depth: int = 0
    default: Target | None = None

    def find(self, path: bytes) -> Target | None:
        found = self.exact.get(path)
        if found is not None:
            return found
        # No longer than any rule is: a path of a thousand slashes costs no thousand looks.
        parts = path.split(b"/", self.depth + 1)[: self.depth + 1]
        while parts:
            found = self.prefixes.get(b"/".join(parts))
            if found is not None:
                return found
            parts.pop()
        return self.default


class Routes:
    """``find(host, url)`` for every request; remembers what it found."""

    def __init__(self, hosts: dict[bytes, Paths], default: Target | None) -> None:
        self._hosts, self._default = hosts, default
        self._known: dict[tuple[bytes, bytes], Target | None] = {}

    def find(self, host: bytes, url: bytes) -> Target | None:
        """``host`` as the client wrote it, perhaps with a port. Raises :class:`BadPath`."""
        try:
            return self._known[host, url]
        except KeyError:
            pass
        found = self._look_up(host_name(host), clean_path(url.partition(b"?")[0]))
        if len(host) + len(url) <= _MEMORABLE:
            if len(self._known) >= _REMEMBERED:
                self._known.clear()
            self._known[host, url] = found
        return found

    def _look_up(self, host: bytes, path: bytes) -> Target | None:
        for name in (host, b"*." + host.partition(b".")[2], b""):
            paths = self._hosts.get(name)
            found = paths.find(path) if paths is not None else None
            if found is not None:
                return found
        return self._default


def host_name(host: bytes) -> bytes:
    """Without port and final dot, in lower case."""
    name, colon, port = host.rpartition(b":")
    return (name if colon and port.isdigit() else host).rstrip(b".").lower()


def clean_path(path: bytes) -> bytes:
    """As servers read it: decoded, one slash where there are several.

    Raises :class:`BadPath` for dots that lead elsewhere, however they are written: a server might follow them to where no rule leads.
    """
    if not _ODD.search(path):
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
    """``ingress`` (``namespace/name``) does not get what ``holder`` has."""

    ingress: str
    holder: str
    what: str


def by_age(ingresses: Iterable[Object]) -> list[Object]:
    def age(ingress: Object) -> tuple[str, str, str]:
        meta = ingress["metadata"]
        return meta.get("creationTimestamp") or "", meta["namespace"], meta["name"]

    return sorted(ingresses, key=age)


def build(ingresses: Iterable[Object]) -> tuple[Routes, list[Conflict]]:
    """All Ingresses of our class at once."""
    hosts: dict[bytes, Paths] = {}
    holders: dict[tuple[int, bytes], str] = {}
    conflicts = []
    ordered = by_age(ingresses)
    for ingress in ordered:
        key = f"{ingress['metadata']['namespace']}/{ingress['metadata']['name']}"
        for host, entry in http_paths(ingress):
            paths = hosts.setdefault(host.lower().encode(), Paths())
            if entry is None:
                paths.default = paths.default or _default(ingress)
                continue
            path = (entry.get("path") or "/").encode()
            table = paths.exact if entry.get("pathType") == "Exact" else paths.prefixes
            path = path if table is paths.exact else path.rstrip(b"/")
            holder = holders.setdefault((id(table), path), key)
            if path not in table:
                table[path] = target(ingress, entry.get("backend") or {})
                paths.depth = max(paths.depth, path.count(b"/"))
            elif holder != key:
                conflicts.append(Conflict(key, holder, f"{host or '*'}{path.decode() or '/'}"))
    # An Ingress without rules wants all that is left over; one with rules says what becomes of what they miss.
    ordered.sort(key=lambda ingress: bool((ingress.get("spec") or {}).get("rules")))
    return Routes(hosts, next(filter(None, map(_default, ordered)), None)), conflicts


def http_paths(ingress: Object) -> Iterable[tuple[str, Object | None]]:
    """(host, path) for each path, and (host, None) for each rule."""
    for rule in (ingress.get("spec") or {}).get("rules") or ():
        host = rule.get("host") or ""
        yield host, None
        for entry in (rule.get("http") or {}).get("paths") or ():
            yield host, entry


def _default(ingress: Object) -> Target | None:
    backend = (ingress.get("spec") or {}).get("defaultBackend")
    return target(ingress, backend) if backend else None


def target(ingress: Object, backend: Object) -> Target:
    """The namespace is always the Ingress' own: nobody leads traffic to a stranger's Service."""
    service = backend.get("service") or {}
    port = service.get("port") or {}
    return Target(
        ingress["metadata"]["namespace"], service.get("name") or "", port.get("name") or port.get("number") or 0
    )


def backends(ingress: Object) -> list[Object]:
    """Every backend that it names, as written."""
    default = (ingress.get("spec") or {}).get("defaultBackend")
    return [default] * bool(default) + [e.get("backend") or {} for _, e in http_paths(ingress) if e is not None]
