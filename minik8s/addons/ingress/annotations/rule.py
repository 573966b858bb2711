"""Applies an Ingress's settings to a request that matched one of its paths, in the order of nginx's phases."""

from collections.abc import Callable, Container
from dataclasses import dataclass
from ipaddress import ip_address

from minik8s.addons.ingress.actions import TOO_LARGE, DirectResponse, HeaderChanges, Proxying, RouteAction
from minik8s.addons.ingress.annotations.htpasswd import Passwords
from minik8s.addons.ingress.annotations.patterns import Rewrite
from minik8s.addons.ingress.annotations.settings import Settings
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
    """What all rules share: the backends, the hosts that have TLS (``*.`` for a wildcard), and the proxy's ports."""

    backend_of: Callable[[Target], Backend]
    tls_hosts: Container[bytes] = ()
    http_port: int = 80
    https_port: int = 443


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
        if cors and method == b"OPTIONS":
            return RouteAction(None, _PREFLIGHT, host, url, response=cors)
        if (direct := self._direct_response(request, head)) is not None:
            return RouteAction(None, direct, host, url, response=cors)
        refusal = _NOT_SERVED
        changes: tuple[HeaderChanges, ...] = ()
        authentication = None
        if self.passwords:
            refusal = self._challenge()
            changes = _WITHOUT_CREDENTIALS
            verdict = self.passwords.check(request.headers.get(b"authorization", b""))
            if verdict is False:
                return RouteAction(None, refusal, host, url, response=cors)
            authentication = None if verdict is True else verdict
        tls = settings.backend_protocol == "HTTPS" or (settings.backend_protocol == "AUTO_HTTP" and head.secure)
        proxying = Proxying(settings.max_body, settings.timeouts, tls, authentication)
        url = self.rewrite.url(request) if self.rewrite else url
        host = settings.upstream_vhost.encode() or host
        backend = self.site.backend_of(self.target)
        set_cookie: tuple[HeaderChanges, ...] = ()
        if settings.session_cookie:
            cookies = request.headers.get(b"cookie", b"")
            backend, set_cookie = settings.session_cookie.session(backend, cookies, self.cookie_path, https=head.secure)
        return RouteAction(backend, refusal, host, url, changes, cors + set_cookie, None, proxying)

    def _direct_response(self, request: Request, head: Head) -> DirectResponse | None:
        """Return the redirect or error that the request gets before authentication, if any."""
        if 0 < self.settings.max_body < int(head.length or 0):
            return TOO_LARGE
        if self.rewrite and self.rewrite.redirects:
            return DirectResponse(302, "redirect", self.rewrite.url(request))
        if not (head.secure or head.forwarded_https) and self._wants_https(request):
            return DirectResponse(308, "use HTTPS", self._https_url(request))
        return None if self._admits(head.client) else _FORBIDDEN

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
        address = ip_address(client)
        if any(address in network for network in denied):
            return False
        return not allowed or any(address in network for network in allowed)

    def _challenge(self) -> DirectResponse:
        """Return the 401 response that asks for credentials."""
        assert self.settings.auth is not None
        realm = self.settings.auth.realm.replace("\\", "\\\\").replace('"', '\\"')
        header = f'WWW-Authenticate: Basic realm="{realm}"'.encode()
        return DirectResponse(401, "a user name and password are required", headers=(header,))
