"""Parses an Ingress's annotations into its :class:`Settings`, with ingress-nginx's meanings and defaults. Pure."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import NamedTuple

from minik8s.addons.ingress.actions import Timeouts
from minik8s.addons.ingress.annotations import affinity, cors, patterns, snippet, unsupported
from minik8s.addons.ingress.annotations.ratelimit import Limits, Rate
from minik8s.addons.ingress.annotations.unsupported import NGINX, TRAEFIK
from minik8s.apimachinery import meta, names
from minik8s.apimachinery.meta import Object
from minik8s.util.strconv import parse_bool

IGNORED = "AnnotationIgnored"
INVALID = "AnnotationInvalid"
_REMEDY = "remove it, or install the controller that it is for"
#: ingress-nginx would accept these with its variables, so they are not simply invalid.
_TAKE_VARIABLES = ("rewrite-target", "upstream-vhost")
_VARIABLE = re.compile(r"\$\{?[A-Za-z_]")
_SIZE = re.compile(r"([0-9]{1,18})([kmg]?)")
_UNITS = {"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30}
_BURST_MULTIPLIER = 5
_CORS_METHODS = "GET, PUT, POST, DELETE, PATCH, OPTIONS"
_CORS_MAX_AGE = 20 * 24 * 3600
_CORS_HEADERS = (
    "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization"
)
#: Annotations that are honoured only together with another, by how their names begin.
_NEEDS = {
    "cors-": 'enable-cors: "true"',
    "auth-secret": "auth-type: basic",
    "auth-realm": "auth-type: basic",
    "session-cookie-": "affinity: cookie",
    "affinity-mode": "affinity: cookie",
}

type Networks = tuple[IPv4Network | IPv6Network, ...]


class BasicAuth(NamedTuple):
    """``secret`` is a ``namespace/name``; with ``as_map`` it has a key for each user."""

    secret: str
    as_map: bool
    realm: str


@dataclass
class Settings:
    """What an Ingress's annotations ask for. The defaults here are those of the built-in controller's own class.

    ``warnings`` holds (event reason, message). With any ``refusals``, the Ingress must not be served; with
    ``closes_hosts``, neither may the other paths of its hosts. ``https_ports`` holds the Services' names with the ports
    that speak HTTPS, whatever ``backend_protocol`` says. The clients in ``unlimited`` are exempt from ``limits``.
    """

    schemes: frozenset[str] = frozenset(("http", "https"))
    use_regex: bool = False
    rewrite_target: str = ""
    ssl_redirect: bool = False
    force_ssl_redirect: bool = False
    preserve_trailing_slash: bool = False
    max_body: int = 0
    timeouts: Timeouts | None = None
    backend_protocol: str = "HTTP"
    cors_policy: cors.Cors | None = None
    session_cookie: affinity.Affinity | None = None
    upstream_vhost: str = ""
    auth: BasicAuth | None = None
    allowed: Networks = ()
    denied: Networks = ()
    satisfy_any: bool = False
    limits: Limits | None = None
    unlimited: Networks = ()
    headers: snippet.Snippet = field(default_factory=snippet.Snippet)
    service_upstream: bool = False
    https_ports: frozenset[tuple[str, int | str]] = frozenset()
    warnings: list[tuple[str, str]] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)
    closes_hosts: bool = False

    @property
    def is_plain(self) -> bool:
        """Whether requests are forwarded as if there were no annotations."""
        return self == Settings(schemes=self.schemes, service_upstream=self.service_upstream, warnings=self.warnings)

    def add_unsupported(
        self, annotations: Mapping[str, str], unread: list[str], stand_in: str, service: str = ""
    ) -> None:
        """Add a warning or a refusal for each of the ``unread`` annotations. They are on ``service``, if given."""
        where = f" on Service {service}" if service else ""
        for name in unread:
            if unsupported.controls_access(name, annotations):
                self.refusals.append(f"{name}{where} may control access, and the built-in controller cannot enforce it")
                self.closes_hosts |= unsupported.is_host_wide(name)
                continue
            if stand_in == "traefik" and unsupported.is_misplaced(name, on_service=bool(service)):
                kind = "an Ingress" if service else "a Service"
                self.warnings.append((IGNORED, f"{name}{where} has no effect: Traefik reads it only from {kind}"))
                continue
            if unsupported.changes_answers(name, annotations, stand_in):
                self.refusals.append(f"the built-in controller cannot apply {name}{where}: {_REMEDY}")
                continue
            needs = next((other for start, other in _NEEDS.items() if name.startswith(NGINX + start)), "")
            why = f"it is unknown, or needs {needs}" if needs else "the built-in controller does not support it"
            self.warnings.append((IGNORED, f"{name}{where} has no effect: {why}"))


class _Reader:
    """Reads ingress-nginx's annotations by their short names, and remembers which are still ``unread``."""

    def __init__(self, annotations: Mapping[str, str], settings: Settings, stand_in: str) -> None:
        self._annotations = annotations
        self._stand_in = stand_in
        self._settings = settings
        self.unread = {name for name in annotations if unsupported.is_foreign(name)}

    def text(self, name: str) -> str | None:
        self.unread.discard(NGINX + name)
        value = self._annotations.get(NGINX + name)
        return None if value is None else value.strip()

    def get[T](self, name: str, parse: Callable[[str], T], default: T) -> T:
        """Return a parsed value or, as upstream, the default. ``parse`` raises ValueError with what it expects."""
        text = self.text(name)
        try:
            return default if text is None else parse(text)
        except ValueError as error:
            if name in _TAKE_VARIABLES and _VARIABLE.search(text or ""):
                self.refuse(name, text or "", f"has a variable, which only nginx knows: {_REMEDY}")
            else:
                self.warn(name, text or "", f"must be {error}; the annotation is ignored")
            return default

    def get_limit[T](self, name: str, parse: Callable[[str], T], default: T) -> T:
        """Like ``get``, for a value without which ingress-nginx does not serve the Ingress either."""
        text = self.text(name)
        try:
            return parse(text) if text else default
        except ValueError as error:
            self.cannot_apply(name, f"must be {error}")
            return default

    def cannot_apply(self, name: str, complaint: str) -> None:
        """Refuse the Ingress if an annotation is meant for its class or may control access, and otherwise warn."""
        text = self._annotations[NGINX + name]
        if self._stand_in == "nginx" or unsupported.controls_access(NGINX + name, self._annotations):
            self.refuse(name, text, complaint)
        else:
            self.warn(name, text, f"{complaint}; the annotation is ignored")

    def warn(self, name: str, text: str, complaint: str) -> None:
        self._settings.warnings.append((INVALID, f"{NGINX}{name}: {text[:100]!r} {complaint}"))

    def refuse(self, name: str, text: str, complaint: str) -> None:
        self._settings.refusals.append(f"{NGINX}{name}: {text[:100]!r} {complaint}")


def read(ingress: Object, *, stand_in: str) -> Settings:
    """Parse an Ingress's annotations. ``stand_in`` is its class, if that is another controller's, and else empty."""
    nginx_defaults = stand_in == "nginx"  # what ingress-nginx does without being asked
    annotations = ingress["metadata"].get("annotations") or {}
    settings = Settings()
    reader = _Reader(annotations, settings, stand_in)
    settings.use_regex = reader.get("use-regex", _boolean, False)
    settings.rewrite_target = reader.get("rewrite-target", patterns.parse_target, "")
    settings.ssl_redirect = reader.get("ssl-redirect", _boolean, nginx_defaults)
    settings.force_ssl_redirect = reader.get("force-ssl-redirect", _boolean, False)
    settings.preserve_trailing_slash = reader.get("preserve-trailing-slash", _boolean, False)
    settings.max_body = reader.get("proxy-body-size", _size, _UNITS["m"] if nginx_defaults else 0)
    settings.backend_protocol = reader.get("backend-protocol", _protocol, "HTTP")
    protocol = reader.text("backend-protocol") or ""
    if protocol.upper() in ("GRPC", "GRPCS", "FCGI") and stand_in != "traefik":  # which ignores the annotation
        reader.refuse("backend-protocol", protocol, f"is not spoken by the built-in controller: {_REMEDY}")
    timeouts = {name: reader.get(f"proxy-{name}-timeout", _timeout, 0) for name in Timeouts._fields}
    if nginx_defaults or any(timeouts.values()):
        settings.timeouts = Timeouts(**{name: seconds for name, seconds in timeouts.items() if seconds})
    if reader.get("enable-cors", _boolean, False):
        settings.cors_policy = _cors(reader)
    if reader.get("affinity", _one_of("cookie"), ""):
        settings.session_cookie = _session_cookie(reader)
    settings.upstream_vhost = reader.get("upstream-vhost", _host, "")
    settings.auth = _basic_auth(reader, ingress["metadata"]["namespace"])
    whitelisted = _networks(reader, "whitelist-source-range")
    settings.allowed = _networks(reader, "allowlist-source-range") or whitelisted
    settings.denied = _networks(reader, "denylist-source-range")
    settings.satisfy_any = reader.get("satisfy", _is_any, False)
    settings.limits = _limits(reader, ingress)
    unlimited: Networks = reader.get_limit("limit-whitelist", _network_list, ())
    settings.unlimited = reader.get_limit("limit-allowlist", _network_list, unlimited)
    settings.service_upstream = reader.get("service-upstream", _boolean, False)
    try:
        settings.headers = snippet.parse(reader.text("configuration-snippet") or "")
    except ValueError as error:
        only = "the built-in controller only sets and clears headers, with fixed values"
        reader.cannot_apply("configuration-snippet", f"has {error}, but {only}: {_REMEDY}")
    if stand_in == "traefik":
        _read_traefik_schemes(annotations, reader.unread, settings)
    settings.add_unsupported(annotations, sorted(reader.unread), stand_in)
    return settings


def _read_traefik_schemes(annotations: Mapping[str, str], unread: set[str], settings: Settings) -> None:
    """Limit the schemes to those of the router's entry points. A router with TLS ignores plain requests."""
    for name in sorted(unread):
        value = annotations[name]
        if name.lower() == TRAEFIK[0] + "router.entrypoints" and (schemes := unsupported.schemes_of(value)):
            settings.schemes &= schemes
            unread.remove(name)
        elif name.lower() == TRAEFIK[0] + "router.tls" and value.lower() in ("", "true"):  # any other value is false
            settings.schemes -= {"http"}
            unread.remove(name)
        elif name.lower() == TRAEFIK[0] + "router.pathmatcher" and value == "PathPrefix":  # the default
            unread.remove(name)


def _limits(reader: _Reader, ingress: Object) -> Limits | None:
    multiplier = reader.get("limit-burst-multiplier", _multiplier, _BURST_MULTIPLIER)
    counts = {1: reader.get_limit("limit-rps", _count, 0), 60: reader.get_limit("limit-rpm", _count, 0)}
    rates = tuple(Rate(count, seconds, count * multiplier) for seconds, count in counts.items() if count)
    connections = reader.get_limit("limit-connections", _count, 0)
    zone = f"{meta.key(ingress)}/{ingress['metadata'].get('uid', '')}"
    return Limits(zone, rates, connections) if rates or connections else None


def _cors(reader: _Reader) -> cors.Cors:
    origins = [origin.strip() for origin in (reader.text("cors-allow-origin") or "*").split(",") if origin.strip()]
    if invalid := [origin for origin in origins if not cors.is_origin(origin)]:
        reader.warn("cors-allow-origin", ", ".join(invalid), "must be like https://example.com:8443, and is left out")
    headers = {
        "Access-Control-Allow-Credentials": "true" if reader.get("cors-allow-credentials", _boolean, True) else "",
        "Access-Control-Allow-Methods": reader.get("cors-allow-methods", cors.parse_names, "") or _CORS_METHODS,
        "Access-Control-Allow-Headers": reader.get("cors-allow-headers", cors.parse_names, "") or _CORS_HEADERS,
        "Access-Control-Expose-Headers": reader.get("cors-expose-headers", cors.parse_names, ""),
        "Access-Control-Max-Age": str(reader.get("cors-max-age", _seconds, _CORS_MAX_AGE)),
    }
    return cors.Cors([origin for origin in origins if cors.is_origin(origin)], headers)


def _session_cookie(reader: _Reader) -> affinity.Affinity:
    return affinity.Affinity(
        name=reader.get("session-cookie-name", affinity.parse_name, "INGRESSCOOKIE"),
        persistent=reader.get("affinity-mode", _one_of("balanced", "persistent"), "") == "persistent",
        path=reader.get("session-cookie-path", affinity.parse_attribute, ""),
        domain=reader.get("session-cookie-domain", affinity.parse_attribute, ""),
        same_site=reader.get("session-cookie-samesite", _one_of("None", "Lax", "Strict"), ""),
        secure=reader.get("session-cookie-secure", _boolean, False),
        max_age=reader.get("session-cookie-max-age", _timeout, 0),
        expires=reader.get("session-cookie-expires", _timeout, 0),
    )


def _basic_auth(reader: _Reader, namespace: str) -> BasicAuth | None:
    """Parse the ``auth-`` annotations. The Ingress is refused if they cannot be enforced."""
    kind = reader.text("auth-type")
    if not kind:
        return None
    secret = reader.text("auth-secret") or ""
    secret_type = reader.text("auth-secret-type") or "auth-file"
    realm = reader.get("auth-realm", _realm, "")
    name = secret.removeprefix(f"{namespace}/")
    if kind != "basic":
        reader.refuse("auth-type", kind, "cannot be enforced: only basic is supported")
    elif names.dns1123_subdomain(name):
        reader.refuse("auth-secret", secret, "must name a Secret in the Ingress's own namespace")
    elif secret_type not in ("auth-file", "auth-map"):
        reader.refuse("auth-secret-type", secret_type, "must be auth-file or auth-map")
    else:
        return BasicAuth(f"{namespace}/{name}", secret_type == "auth-map", realm)
    return None


def _networks(reader: _Reader, name: str) -> Networks:
    text = reader.text(name)
    try:
        return () if text is None else _network_list(text)
    except ValueError as error:
        reader.refuse(name, text or "", f"must be {error}")
        return ()


def _network_list(text: str) -> Networks:
    try:
        return tuple(ip_network(network.strip(), strict=False) for network in text.split(","))
    except ValueError:
        raise ValueError("a list of addresses and CIDRs, separated by commas") from None


def _is_any(text: str) -> bool:
    if text not in ("any", "all"):
        raise ValueError("any or all")
    return text == "any"


def _count(text: str) -> int:
    """Parse a limit. As upstream, one that is not positive means none."""
    if not re.fullmatch(r"[-+]?[0-9]{1,18}", text):
        raise ValueError("a whole number, without a unit")
    return max(0, int(text))


def _multiplier(text: str) -> int:
    if not (count := _count(text)):
        raise ValueError("at least 1")
    return count


def _boolean(text: str) -> bool:
    if (value := parse_bool(text)) is None:
        raise ValueError("true or false")
    return value


def _one_of(*choices: str) -> Callable[[str], str]:
    def parse(text: str) -> str:
        for choice in choices:
            if choice.lower() == text.lower():
                return choice
        raise ValueError(" or ".join(choices))

    return parse


def _host(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9_.-]{1,253}(:[0-9]{1,5})?", text):
        raise ValueError("a host name, with or without a port")
    return text


def _size(text: str) -> int:
    match = _SIZE.fullmatch(text.lower())
    if match is None:
        raise ValueError("a size such as 8m, with k, m, g or no unit, or 0 for no limit")
    return int(match[1]) * _UNITS[match[2]]


def _seconds(text: str) -> int:
    if not re.fullmatch(r"-?[0-9]{1,10}", text):
        raise ValueError("a number of seconds, without a unit")
    return int(text)


def _timeout(text: str) -> int:
    if (seconds := _seconds(text)) < 1:
        raise ValueError("at least 1")
    return seconds


def _protocol(text: str) -> str:
    if text.upper() not in ("HTTP", "HTTPS", "AUTO_HTTP"):
        hint = " (for gRPC, install Traefik: docs/user/ingress.md#serve-grpc)" if "GRPC" in text.upper() else ""
        raise ValueError(f"HTTP, HTTPS or AUTO_HTTP, since the built-in controller speaks only HTTP/1.1{hint}")
    return text.upper()


def _realm(text: str) -> str:
    if not text.isprintable() or len(text) > 1024:
        raise ValueError("one short line of text")
    return text
