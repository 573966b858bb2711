"""Recognizes the addresses of hollow nodes and their pods. Nothing answers there, so no component may send to one."""

from collections.abc import Mapping
from ipaddress import ip_address
from typing import Any

#: 240.0.0.0/8 and fd00:240::/32 hold the pods; 241.0.0.0/16 and fd00:241::/32 the nodes.
_PREFIXES = ("240.", "241.0.", "fd00:240:", "fd00:241:")


def is_hollow_address(host: str) -> bool:
    """Return whether ``host``, a name or an IP address in canonical form, is the address of a hollow node or pod."""
    if not host.startswith(_PREFIXES):
        return False
    try:
        ip_address(host)
    except ValueError:  # a name such as 240.example.com
        return False
    return True


def is_hollow_endpoint(endpoint: Mapping[str, Any], address: str) -> bool:
    """Return whether an EndpointSlice's endpoint at ``address`` is a hollow pod, and not a server in that range."""
    return str(endpoint.get("nodeName")).startswith("hollow-") and is_hollow_address(address)
