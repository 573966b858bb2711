"""Chooses the proxy for a URL from the environment, like Go's ``golang.org/x/net/http/httpproxy`` plus curl's
``ALL_PROXY``.

It is used only for traffic that leaves the cluster: image pulls and manifests fetched by URL. Traffic between
components never uses these proxies.
"""

import ipaddress
import os
from collections.abc import Mapping
from dataclasses import dataclass
from typing import override
from urllib.parse import urlsplit

_SCHEMES = ("http", "https", "socks5", "socks5h")
type _Address = ipaddress.IPv4Address | ipaddress.IPv6Address


class InvalidProxy(ValueError):
    """A proxy variable cannot be used. The message names the variable and never shows a password."""


@dataclass(frozen=True, slots=True)
class Proxy:
    """A proxy's ``url``, which may hold credentials, and the environment ``variable`` that set it."""

    url: str
    variable: str

    @override
    def __str__(self) -> str:
        scheme, _, rest = self.url.partition("://")
        return f"proxy {scheme}://{rest.rpartition('@')[2].rstrip('/')} ({self.variable})"


def proxy_for(scheme: str, host: str, port: int | None = None, environ: Mapping[str, str] = os.environ) -> Proxy | None:
    """Return the proxy for a request, or None to connect directly. Raises :class:`InvalidProxy`."""
    variable = _first_set(environ, f"{scheme.upper()}_PROXY", "ALL_PROXY")
    no_proxy = environ.get(_first_set(environ, "NO_PROXY"), "")
    if not variable or bypasses(no_proxy, host, port or (443 if scheme == "https" else 80)):
        return None
    url = environ[variable].strip()
    proxy = Proxy(url if "://" in url else f"http://{url}", variable)
    try:
        parts = urlsplit(proxy.url)
        usable = parts.scheme in _SCHEMES and parts.hostname and parts.port != 0
    except ValueError:
        usable = False
    if not usable:
        raise InvalidProxy(f"invalid {proxy}: want SCHEME://HOST:PORT with a scheme of {', '.join(_SCHEMES)}")
    return proxy


def _first_set(environ: Mapping[str, str], *names: str) -> str:
    """Return the name of the first variable that is set, in upper or lower case; empty if none is."""
    for name in names:
        for spelling in (name, name.lower()):
            if environ.get(spelling, "").strip():
                return spelling
    return ""


def bypasses(no_proxy: str, host: str, port: int) -> bool:
    """Return whether ``host`` is loopback or matches ``no_proxy``. Names are not resolved; bad entries are ignored."""
    host = host.strip("[]").lower()
    address = _address(host)
    if host == "localhost" or (address is not None and address.is_loopback):
        return True
    return any(_matches(entry.strip(), host, address, port) for entry in no_proxy.lower().split(","))


def _matches(entry: str, host: str, address: _Address | None, port: int) -> bool:
    """Return whether one entry of NO_PROXY covers a host. ``address`` is None if the host is a name."""
    if entry == "*":
        return True
    if "/" in entry:
        try:
            return address is not None and address in ipaddress.ip_network(entry, strict=False)
        except ValueError:
            return False
    name, colon, wanted_port = entry.rpartition(":")
    is_bare_ipv6 = entry.endswith("]") or _address(entry) is not None
    if not colon or is_bare_ipv6:
        name = entry
    elif wanted_port != str(port):
        return False
    name = name.strip("[]")
    if not name:
        return False
    entry_address = _address(name)
    if entry_address is not None or address is not None:
        return entry_address == address
    if name.startswith((".", "*.")):
        return host.endswith(name.removeprefix("*"))
    return host == name or host.endswith(f".{name}")


def _address(text: str) -> _Address | None:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
