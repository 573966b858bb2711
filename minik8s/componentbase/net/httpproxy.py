"""Chooses the proxy for a URL from the environment, like Go's ``golang.org/x/net/http/httpproxy`` plus curl's
``ALL_PROXY``.

It is used only for traffic that leaves the cluster: image pulls and manifests fetched by URL. Traffic between
components never uses these proxies.
"""

import ipaddress
import os
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import urlsplit

_SCHEMES = ("http", "https", "socks5", "socks5h")
_Address = ipaddress.IPv4Address | ipaddress.IPv6Address


class InvalidProxy(ValueError):
    """A proxy variable cannot be used. The message names the variable and never shows a password."""


@dataclass(frozen=True, slots=True)
class Proxy:
    """A proxy's ``url``, which may hold credentials, and the environment ``variable`` that set it."""

    url: str
    variable: str

    def __str__(self) -> str:
        scheme, _, rest = self.url.partition("://")
        return f"proxy {scheme}://{rest.rpartition('@')[2].rstrip('/')} ({self.variable})"


def proxy_for(scheme: str, host: str, port: int | None = None, environ: Mapping[str, str] = os.environ) -> Proxy | None:
    """Return the proxy for a request, or None to connect directly. Raises :class:`InvalidProxy`."""
    variable = _first_set(environ, f"{scheme.upper()}_PROXY", "ALL_PROXY")
    exempt = environ.get(_first_set(environ, "NO_PROXY"), "")
    if not variable or bypasses(exempt, host, port or (443 if scheme == "https" else 80)):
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
    return next((each for name in names for each in (name, name.lower()) if environ.get(each, "").strip()), "")


def bypasses(no_proxy: str, host: str, port: int) -> bool:
    """Whether ``host`` is loopback or matches an entry of ``no_proxy``. Names are not resolved; bad entries are ignored."""
    host = host.strip("[]").lower()
    address = _address(host)
    if host == "localhost" or (address is not None and address.is_loopback):
        return True
    return any(_matches(entry.strip(), host, address, port) for entry in no_proxy.lower().split(","))


def _matches(entry: str, host: str, address: _Address | None, port: int) -> bool:
    if entry == "*":
        return True
    if "/" in entry:
        try:
            return address is not None and address in ipaddress.ip_network(entry, strict=False)
        except ValueError:
            return False
    name, colon, wanted_port = entry.rpartition(":")
    if not colon or entry.endswith("]") or _address(entry) is not None:
        name = entry
    elif wanted_port != str(port):
        return False
    name = name.strip("[]")
    if not name:
        return False
    if (wanted := _address(name)) is not None or address is not None:
        return wanted == address
    if name.startswith((".", "*.")):
        return host.endswith(name.removeprefix("*"))
    return host == name or host.endswith(f".{name}")


def _address(text: str) -> _Address | None:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
