"""Applies an HTTPRoute rule to a matching request: filters, and weighted backend selection. Pure."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from urllib.parse import quote

from minik8s.addons.ingress.actions import DEFAULT_PROXYING, DirectResponse, HeaderChanges, RouteAction
from minik8s.addons.ingress.backends import Backend
from minik8s.addons.ingress.gatewayapi.matching import Match, Request, Unsupported
from minik8s.addons.ingress.heads import KINDS, Kind
from minik8s.addons.ingress.routes import Target
from minik8s.apimachinery.meta import Object
from minik8s.util.formats.duration import parse_seconds
from minik8s.util.world import current_world

_TOKEN = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_DEFAULT_PORTS = {"http": 80, "https": 443}
_NO_BACKEND = DirectResponse(500, "the route has no valid backend")


@dataclass(frozen=True)
class WeightedBackend:
    """A weighted backend of a rule. ``target`` is None if the reference is invalid or not permitted; its share of
    requests then fails.
    """

    weight: int
    target: Target | None
    request: tuple[HeaderChanges, ...] = ()
    response: tuple[HeaderChanges, ...] = ()


_NO_CHOICE = WeightedBackend(0, None)


@dataclass
class Rule:
    """An HTTPRoute rule on a listener with this ``scheme`` and ``port``: its backends, header changes, redirect and
    rewrite.
    """

    scheme: str
    port: int
    backend_of: Callable[[Target], Backend]
    choices: Sequence[WeightedBackend] = ()
    redirect: Object | None = None
    rewrite: Object = field(default_factory=dict)
    request: tuple[HeaderChanges, ...] = ()
    response: tuple[HeaderChanges, ...] = ()
    timeout: float | None = None

    def action(self, request: Request, match: Match) -> RouteAction:
        """Return how to handle a request that satisfied ``match``, one of this rule's matches."""
        if self.redirect is not None:
            redirect = DirectResponse(
                self.redirect.get("statusCode") or 302, "redirect", self._location(request, match)
            )
            return RouteAction(None, redirect, request.authority, request.url)

        choice = self._choose() or _NO_CHOICE
        backend = self.backend_of(choice.target) if choice.target is not None else None
        host = self.rewrite.get("hostname", "").encode() or request.authority
        url = _with_query(_new_path(self.rewrite.get("path"), request, match), request) or request.url
        changes = (self.request + choice.request, self.response + choice.response)
        return RouteAction(backend, _NO_BACKEND, host, url, *changes, self.timeout, DEFAULT_PROXYING)

    def _choose(self) -> WeightedBackend | None:
        """Pick a backend at random by weight. Return None if all weights are zero."""
        if len(self.choices) == 1 and self.choices[0].weight:
            return self.choices[0]
        weights = [choice.weight for choice in self.choices]
        return current_world().random.choices(self.choices, weights)[0] if any(weights) else None

    def _location(self, request: Request, match: Match) -> bytes:
        """Return the Location header of the rule's redirect."""
        assert self.redirect is not None
        scheme = self.redirect.get("scheme") or self.scheme
        # The port defaults to that of the new scheme if the filter sets one, and otherwise to the listener's.
        port = self.redirect.get("port") or (_DEFAULT_PORTS.get(scheme) if self.redirect.get("scheme") else self.port)
        host = self.redirect.get("hostname") or request.host.decode("latin-1")
        port_suffix = "" if port == _DEFAULT_PORTS.get(scheme) else f":{port}"
        path = _with_query(_new_path(self.redirect.get("path"), request, match), request) or request.url
        return f"{scheme}://{host}{port_suffix}".encode("latin-1") + path


def _new_path(modifier: Object | None, request: Request, match: Match) -> bytes:
    """Return the request path after applying a path modifier, or empty bytes if there is none."""
    if not modifier:
        return b""
    if modifier.get("type") == "ReplaceFullPath":
        return quote(modifier.get("replaceFullPath") or "/").encode()
    rest = request.path[len(match.path) :]
    path = quote((modifier.get("replacePrefixMatch") or "").rstrip("/")).encode() + quote(rest).encode()
    return path if path.startswith(b"/") else b"/" + path


def _with_query(path: bytes, request: Request) -> bytes:
    return b"%b?%b" % (path, request.query) if path and request.query else path


# --- from objects ---------------------------------------------------------------------------------------------------


def read_filters(filters: Sequence[Object], rule: Rule) -> None:
    """Parse HTTPRoute filters, and store their effects in ``rule``.

    Raises :class:`Unsupported` for an unknown filter type, because ignoring it would let requests bypass it.
    """
    for route_filter in filters:
        kind = route_filter.get("type")
        if kind == "RequestHeaderModifier":
            rule.request += (read_changes(route_filter["requestHeaderModifier"]),)
        elif kind == "ResponseHeaderModifier":
            rule.response += (read_changes(route_filter["responseHeaderModifier"]),)
        elif kind == "RequestRedirect":
            rule.redirect = route_filter["requestRedirect"]
        elif kind == "URLRewrite":
            rule.rewrite = route_filter["urlRewrite"]
        else:
            raise Unsupported(f"filter {kind}")


def read_timeout(timeouts: Object) -> float | None:
    """Return the shorter of the ``request`` and ``backendRequest`` timeouts in seconds: 0 for unlimited, None if
    neither is set.
    """
    limits = [parse_seconds(timeouts[name]) for name in ("request", "backendRequest") if timeouts.get(name)]
    return min((limit for limit in limits if limit), default=0.0) if limits else None


def read_changes(modifier: Object) -> HeaderChanges:
    """Parse a header modifier filter. Raises :class:`Unsupported` for framing and client-identity headers, which the
    proxy sets.
    """
    replaced = [(header["name"], header.get("value", "")) for header in modifier.get("set") or ()]
    added = [(header["name"], header.get("value", "")) for header in modifier.get("add") or ()]
    removed = list(modifier.get("remove") or ())
    for name in [name for name, _ in replaced + added] + removed:
        if not _TOKEN.fullmatch(name) or KINDS[name.encode()] not in (Kind.PASS, Kind.CLAIM):
            raise Unsupported(f"a filter that changes the header {name!r}")
    gone = {name.lower().encode() for name in removed + [name for name, _ in replaced]}
    return HeaderChanges(_lines(replaced), _lines(added), frozenset(gone))


def _lines(headers: Sequence[tuple[str, str]]) -> tuple[bytes, ...]:
    if any("\r" in value or "\n" in value or "\0" in value for _, value in headers):
        raise Unsupported("a header of more than one line")
    return tuple(f"{name}: {value}".encode() for name, value in headers)
