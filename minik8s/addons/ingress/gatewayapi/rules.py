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
from minik8s.componentbase.flags import duration
from minik8s.componentbase.world import current_world

_TOKEN = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_USUAL_PORTS = {"http": 80, "https": 443}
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

    def way(self, asked: Request, match: Match) -> RouteAction:
        if self.redirect is not None:
            refusal = DirectResponse(self.redirect.get("statusCode") or 302, "redirect", self._location(asked, match))
            return RouteAction(None, refusal, asked.authority, asked.url)
        choice = self._choose()
        backend = self.backend_of(choice.target) if choice is not None and choice.target is not None else None
        host = self.rewrite.get("hostname", "").encode() or asked.authority
        url = _with_query(_new_path(self.rewrite.get("path"), asked, match), asked) or asked.url
        own = choice or WeightedBackend(0, None)
        request = self.request + own.request
        response = self.response + own.response
        # _make bypasses the constructor, which minik8s.compat wraps; this runs for every request.
        return RouteAction._make((backend, _NO_BACKEND, host, url, request, response, self.timeout, DEFAULT_PROXYING))

    def _choose(self) -> WeightedBackend | None:
        if len(self.choices) == 1 and self.choices[0].weight:
            return self.choices[0]
        weights = [choice.weight for choice in self.choices]
        return current_world().random.choices(self.choices, weights)[0] if any(weights) else None

    def _location(self, asked: Request, match: Match) -> bytes:
        assert self.redirect is not None
        scheme = self.redirect.get("scheme") or self.scheme
        # A port that is not said is the new scheme's, or the listener's.
        port = self.redirect.get("port") or (_USUAL_PORTS.get(scheme) if self.redirect.get("scheme") else self.port)
        host = self.redirect.get("hostname") or asked.host.decode("latin-1")
        where = "" if port == _USUAL_PORTS.get(scheme) else f":{port}"
        path = _with_query(_new_path(self.redirect.get("path"), asked, match), asked) or asked.url
        return f"{scheme}://{host}{where}".encode("latin-1") + path


def _new_path(change: Object | None, asked: Request, match: Match) -> bytes:
    """Return the request path after applying a path modifier, or empty bytes if there is none."""
    if not change:
        return b""
    if change.get("type") == "ReplaceFullPath":
        return quote(change.get("replaceFullPath") or "/").encode()
    rest = asked.path[len(match.path) :]
    new = quote((change.get("replacePrefixMatch") or "").rstrip("/")).encode() + quote(rest).encode()
    return new if new.startswith(b"/") else b"/" + new


def _with_query(path: bytes, asked: Request) -> bytes:
    return b"%b?%b" % (path, asked.query) if path and asked.query else path


# --- from objects ---------------------------------------------------------------------------------------------------


def read_filters(filters: Sequence[Object], rule: Rule) -> None:
    """Parse HTTPRoute filters, and store their effects in ``rule``. Raises :class:`Unsupported` for an unknown filter
    type, because ignoring it would let requests bypass it.
    """
    for one in filters:
        kind = one.get("type")
        if kind == "RequestHeaderModifier":
            rule.request += (read_changes(one["requestHeaderModifier"]),)
        elif kind == "ResponseHeaderModifier":
            rule.response += (read_changes(one["responseHeaderModifier"]),)
        elif kind == "RequestRedirect":
            rule.redirect = one["requestRedirect"]
        elif kind == "URLRewrite":
            rule.rewrite = one["urlRewrite"]
        else:
            raise Unsupported(f"filter {kind}")


def read_timeout(timeouts: Object) -> float | None:
    """Return the shorter of the ``request`` and ``backendRequest`` timeouts in seconds: 0 for unlimited, None if
    neither is set.
    """
    limits = [duration(timeouts[name]) for name in ("request", "backendRequest") if timeouts.get(name)]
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
