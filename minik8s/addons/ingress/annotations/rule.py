"""Applies an Ingress's settings to a request that matched one of its paths, in the order of nginx's phases."""

from collections.abc import Callable, Container
from dataclasses import dataclass, field
from functools import partial
from ipaddress import ip_address

from minik8s.addons.ingress.actions import (
    TOO_LARGE,
    Admission,
    Authentication,
    DirectResponse,
    HeaderChanges,
    Proxying,
    RouteAction,
)
from minik8s.addons.ingress.annotations.htpasswd import Passwords
from minik8s.addons.ingress.annotations.patterns import Rewrite
from minik8s.addons.ingress.annotations.ratelimit import Limiter
from minik8s.addons.ingress.annotations.settings import Networks, Settings
from minik8s.addons.ingress.backends import Backend
from minik8s.addons.ingress.gatewayapi.matching import Request
from minik8s.addons.ingress.heads import Head
from minik8s.addons.ingress.routes import Target

_NOT_SERVED = DirectResponse(503, "the Ingress for this path is not served; its events say why")
_PREFLIGHT = DirectResponse(204, "")
_FORBIDDEN = DirectResponse(403, "this address is not allowed")
_WITHOUT_CREDENTIALS = (HeaderChanges(gone=frozenset((b"authorization",))),)
#: A certificate authority must reach this over HTTP, before there is a certificate.
_ACME = b"/.well-known/acme-challenge/"


@dataclass(frozen=True)
class Site:
    """What all rules share: backends, the hosts that have TLS (``*.`` for a wildcard), ports and request counts."""

    backend_of: Callable[[Target], Backend]
    tls_hosts: Container[bytes] = ()
    http_port: int = 80
    https_port: int = 443
    limiter: Limiter = field(default_factory=Limiter)


@dataclass(frozen=True)
class IngressRule:
    """One path of an Ingress, or its default backend. ``passwords`` are those of ``settings.auth``, once known."""

    target: Target
    settings: Settings
    site: Site
    rewrite: Rewrite | None = None
    passwords: Passwords | None = None
    cookie_path: str = "/"

    def action(self, method: bytes, host: bytes, url: bytes, head: Head) -> RouteAction:
        """Decide how to handle a request. Raises :class:`routes.BadPath`."""
        settings = self.settings
        if settings.refusals or (settings.auth and not self.passwords):
            return RouteAction(None, _NOT_SERVED, host, url)
        request = Request(method, host, url, head)
        cors = settings.cors_policy.changes(request.headers.get(b"origin", b"").strip()) if settings.cors_policy else ()
        response = settings.headers.replaced + cors + settings.headers.added
        if cors and method == b"OPTIONS":
            return RouteAction(None, _PREFLIGHT, host, url, response=response)
        if (direct := self._direct_response(request, head)) is not None:
            return RouteAction(None, direct, host, url, response=response)

        admission = self._admission(head.client)
        refusal = _FORBIDDEN
        verdict: bool | Authentication = self._admits(head.client)
        if self.passwords and self._depends_on_password(head.client):
            verdict = self.passwords.check(request.headers.get(b"authorization", b""))
            refusal = self._challenge()
        if verdict is False:
            return RouteAction(None, refusal, host, url, response=response, proxying=Proxying(admission=admission))

        authentication = None if verdict is True else verdict
        proxying = Proxying(settings.max_body, settings.timeouts, self._uses_tls(head), authentication, admission)
        changes = (_WITHOUT_CREDENTIALS if self.passwords else ()) + settings.headers.request
        url = self.rewrite.url(request) if self.rewrite else url
        host = settings.upstream_vhost.encode() or host
        backend = self.site.backend_of(self.target)
        set_cookie: tuple[HeaderChanges, ...] = ()
        if settings.session_cookie:
            cookies = request.headers.get(b"cookie", b"")
            backend, set_cookie = settings.session_cookie.session(backend, cookies, self.cookie_path, https=head.secure)
        response = settings.headers.hidden + set_cookie + response
        return RouteAction(backend, refusal, host, url, changes, response, None, proxying)

    def _uses_tls(self, head: Head) -> bool:
        if (self.target.service, self.target.port) in self.settings.https_ports:
            return True
        protocol = self.settings.backend_protocol
        return protocol == "HTTPS" or (protocol == "AUTO_HTTP" and head.secure)

    def _admission(self, client: str) -> Admission | None:
        limits = self.settings.limits
        if limits is None or _is_in(client, self.settings.unlimited):
            return None
        return partial(self.site.limiter.admit, limits, client)

    def _direct_response(self, request: Request, head: Head) -> DirectResponse | None:
        """Return the redirect or error that the request gets before limits and access control, if any."""
        if 0 < self.settings.max_body < int(head.length or 0):
            return TOO_LARGE
        if self.rewrite and self.rewrite.redirects:
            return DirectResponse(302, "redirect", self.rewrite.url(request))
        if not (head.secure or head.forwarded_https) and self._wants_https(request):
            return DirectResponse(308, "use HTTPS", self._https_url(request))
        return None

    def _wants_https(self, request: Request) -> bool:
        if request.path.startswith(_ACME):
            return False
        names = (request.host, b"*." + request.host.partition(b".")[2])
        has_tls = any(name in self.site.tls_hosts for name in names)
        return self.settings.force_ssl_redirect or (self.settings.ssl_redirect and has_tls)

    def _https_url(self, request: Request) -> bytes:
        """Return the URL on HTTPS. A client that names our HTTP port gets our HTTPS port; others get 443."""
        direct = request.authority.endswith(b":%d" % self.site.http_port) and self.site.https_port != 443
        port = b":%d" % self.site.https_port if direct else b""
        url = request.url if self.settings.preserve_trailing_slash else request.url.removesuffix(b"/")
        return b"https://%b%b%b" % (request.host, port, url)

    def _admits(self, client: str) -> bool:
        """Return whether the source ranges admit a client's address. The deny list takes precedence."""
        allowed = self.settings.allowed
        denied = self.settings.denied
        if not allowed and not denied:
            return True
        if not client:
            return False
        return not _is_in(client, denied) and (not allowed or _is_in(client, allowed))

    def _depends_on_password(self, client: str) -> bool:
        """Return whether the password decides. With ``satisfy: any``, being on the allow list is enough."""
        if self.settings.satisfy_any:
            return not (self.settings.allowed and self._admits(client))
        return self._admits(client)

    def _challenge(self) -> DirectResponse:
        """Return the 401 response that asks for credentials."""
        assert self.settings.auth is not None
        realm = self.settings.auth.realm.replace("\\", "\\\\").replace('"', '\\"')
        header = f'WWW-Authenticate: Basic realm="{realm}"'.encode()
        return DirectResponse(401, "a user name and password are required", headers=(header,))


def _is_in(client: str, networks: Networks) -> bool:
    if not (client and networks):
        return False
    address = ip_address(client)
    return any(address in network for network in networks)
