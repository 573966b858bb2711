"""Addresses in API objects are text that somebody wrote. What is to stand in a rule, a route or a file is parsed here first."""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network


def ipv4(text: object) -> IPv4Address | None:
    """The address if it is one, and nothing else; None for whatever else it is, IPv6 too."""
    try:
        return IPv4Address(text) if isinstance(text, str) else None
    except ValueError:
        return None


def address(text: object, family: int) -> IPv4Address | IPv6Address | None:
    """The address if it is one of that family, 4 or 6. One with a zone (``%`` and any text) names a link, and is none for us."""
    if family == 4:
        return ipv4(text)
    try:
        found = ip_address(text) if isinstance(text, str) else None
    except ValueError:
        return None
    return found if isinstance(found, IPv6Address) and not (found.scope_id or found.ipv4_mapped) else None


def network(text: object, family: int) -> IPv4Network | IPv6Network | None:
    """As :func:`address`, for ``address/length`` with no bit set behind the length."""
    try:
        found = ip_network(text) if isinstance(text, str) else None
    except ValueError:
        return None
    return found if found is not None and found.version == family else None


def by_family(texts: str) -> dict[int, str]:
    """``{4: ..., 6: ...}`` of the addresses or networks in a flag, with commas between."""
    return {6 if ":" in text else 4: text for text in reversed(texts.split(",")) if text}


def ipv4_network(text: object) -> IPv4Network | None:
    """As :func:`ipv4`, for ``address/length`` with no bit set behind the length."""
    try:
        return IPv4Network(text) if isinstance(text, str) else None
    except ValueError:
        return None
