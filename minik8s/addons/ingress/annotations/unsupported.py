"""Judges the annotations that the built-in controller does not honour. Pure.

An Ingress is not served without one that may keep clients out, nor without one by which the controller that it names
would answer differently. The others tune that controller, or are unknown to it, and only get a warning.
"""

import re
from collections.abc import Mapping

from minik8s.util.strconv import parse_bool

NGINX = "nginx.ingress.kubernetes.io/"
#: Traefik's prefixes, with those of its version 1.
TRAEFIK = ("traefik.ingress.kubernetes.io/", "traefik.frontend.", "traefik.backend.")
#: Also the prefix that both controllers once read, and those of NGINX Inc.'s controller, whose class is nginx too.
_PREFIXES = (NGINX, *TRAEFIK, "ingress.kubernetes.io/", "nginx.org/", "nginx.com/")

#: Annotations by their name without a prefix.
_CLIENT_CERTIFICATES = ("auth-tls-secret", "auth-tls-verify-client", "auth-tls-match-cn")
_ACCESS_CONTROL = frozenset(
    (
        *("auth-type", "auth-url", "auth-snippet", *_CLIENT_CERTIFICATES),
        *("whitelist-source-range", "allowlist-source-range", "denylist-source-range", "allowed-hosts"),
        *("enable-modsecurity", "enable-owasp-core-rules", "modsecurity-snippet"),
        # What a Middleware or a TLSOption does is in a custom resource that exists only with Traefik.
        *("router.middlewares", "service.middlewares", "router.tls.options"),
        *("basic-auth-secret", "jwt-key", "policies"),
    )
)
_SNIPPETS = ("configuration-snippet", "server-snippet", "location-snippets", "server-snippets")
_ENTRY_POINTS = ("router.entrypoints", "frontend-entry-points")
_SCHEME_BY_ENTRY_POINT = {"web": "http", "http": "http", "websecure": "https", "https": "https"}
#: These protect every path of a host, whichever Ingress defines it.
_HOST_WIDE = (*_CLIENT_CERTIFICATES, "server-snippet", "server-snippets", "router.tls.options")

#: ingress-nginx's annotations that change an answer, or which backend gives it.
_NGINX_CHANGES = re.compile(
    re.escape(NGINX) + r"(app-root|canary|custom-headers|custom-http-errors|default-backend|from-to-www-redirect"
    r"|(configuration|server|stream)-snippet|(permanent|temporal)-redirect"
    r"|mirror-target|proxy-cookie-(domain|path)|proxy-redirect-(from|to)|proxy-ssl-secret"
    r"|server-alias|ssl-ciphers|ssl-passthrough|upstream-hash-by|use-port-in-redirects|x-forwarded-prefix)"
)
#: Traefik's annotations that do so with any value but an empty or zero one.
_TRAEFIK_CHANGES = re.compile(r"router\.(priority|tls\..+|respondingtimeouts\..+)|service\.servers(transport|scheme)")
_ZERO = re.compile(r"|0[a-z]*|false|off", re.IGNORECASE)
#: Traefik's switches, with their defaults.
_TRAEFIK_SWITCHES = {"service.passhostheader": True, "service.nativelb": False, "service.nodeportlb": False}
_STICKY_COOKIE = "service.sticky.cookie"
#: ingress-nginx's annotations that change an answer unless they have the words of their default.
_NGINX_DEFAULTS = {
    NGINX + "proxy-http-version": {"1.1"},
    NGINX + "proxy-next-upstream": {"error", "timeout"},
    NGINX + "proxy-next-upstream-timeout": {"0"},
    NGINX + "proxy-next-upstream-tries": {"3"},
}

_TOKEN = re.compile(r""""(?:[^"\\]|\\.)*+"|'(?:[^'\\]|\\.)*+'|#[^\n]*|[;{}]|(?:\$\{\w+\}|[^\s;{}])++""", re.DOTALL)
_HARMLESS_DIRECTIVE = re.compile(
    r"add_header|more_(set|clear)_headers|proxy_(set|hide|pass)_header|expires|charset|rewrite|access_log"
    r"|(gzip|sub_filter|proxy_buffer|proxy_cookie_|client_body_)\w*|proxy_(connect|read|send)_timeout"
    r"|proxy_(http_version|redirect|request_buffering)|client_max_body_size"
)


def is_foreign(name: str) -> bool:
    """Return whether an annotation is meant for a controller whose class we stand in for."""
    return name.startswith(_PREFIXES)


def is_host_wide(name: str) -> bool:
    return _short(name) in _HOST_WIDE


def controls_access(name: str, annotations: Mapping[str, str]) -> bool:
    """Return whether the foreign annotation ``name``, one of an object's ``annotations``, may keep clients out."""
    short = _short(name)
    value = annotations[name].strip()
    if value.lower() in ("", "false"):
        return False
    if short in _SNIPPETS:
        return not _is_harmless(value)
    if short in _ENTRY_POINTS:
        return not schemes_of(value)
    if short in _CLIENT_CERTIFICATES and annotations.get(NGINX + "auth-tls-verify-client") == "off":
        return False
    return short in _ACCESS_CONTROL


def is_misplaced(name: str, *, on_service: bool) -> bool:
    """Return whether Traefik reads an annotation only from the other kind: routers from Ingresses, or the reverse."""
    return name.lower().startswith(TRAEFIK[0] + ("router." if on_service else "service."))


def changes_answers(name: str, annotations: Mapping[str, str], stand_in: str) -> bool:
    """Return whether the controller of the class ``stand_in`` would answer differently because of an annotation."""
    if stand_in == "traefik":
        return name.startswith(TRAEFIK[0]) and _changes_traefik(name, annotations)
    value = annotations[name].strip().lower()
    if stand_in != "nginx" or not value:
        return False
    if name in _NGINX_DEFAULTS:
        return set(value.split()) != _NGINX_DEFAULTS[name]
    return value not in ("0", "false", "off") and bool(_NGINX_CHANGES.fullmatch(name))


def _changes_traefik(name: str, annotations: Mapping[str, str]) -> bool:
    short = _short(name)
    value = annotations[name].strip()
    if short in _TRAEFIK_SWITCHES:
        return bool(value) and parse_bool(value) is not _TRAEFIK_SWITCHES[short]
    if short == "router.pathmatcher":
        return value not in ("", "PathPrefix")
    if f"{short}.".startswith(f"{_STICKY_COOKIE}."):
        # Any option switches the cookie on, unless a section above it has a value other than true.
        sections = (text for key, text in annotations.items() if _short(key) in ("service.sticky", _STICKY_COOKIE))
        return all(text.lower() in ("", "true") for text in sections)
    return not _ZERO.fullmatch(value) and bool(_TRAEFIK_CHANGES.fullmatch(short))


def _short(name: str) -> str:
    return name.rpartition("/")[2].lower()  # Traefik ignores case


def schemes_of(entry_points: str) -> frozenset[str]:
    """Return the schemes that Traefik's public entry points in a comma-separated list serve."""
    named = {name.strip().lower() for name in entry_points.split(",")}
    return frozenset(scheme for name, scheme in _SCHEME_BY_ENTRY_POINT.items() if name in named)


def _is_harmless(snippet: str) -> bool:
    """Return whether nginx configuration has no block, and only directives that are known to let everybody in."""
    is_directive = True
    for token in _TOKEN.findall(snippet):
        if token.startswith("#"):
            continue
        if token in ("{", "}") or (is_directive and not _HARMLESS_DIRECTIVE.fullmatch(token)):
            return False
        is_directive = token == ";"
    return True
