"""Parse IP addresses and CIDRs from API objects. They are user input: parse them before use in a rule or file."""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network


def ipv4(text: object) -> IPv4Address | None:
    """Parse an IPv4 address. Return None for anything else, including IPv6."""
    try:
        return IPv4Address(text) if isinstance(text, str) else None
    except ValueError:
        return None


def address(text: object, family: int) -> IPv4Address | IPv6Address | None:
    """Parse an address of the given IP family (4 or 6). Return None if it is invalid, IPv4-mapped or has a zone
    (``%eth0``).
    """
    if family == 4:
        return ipv4(text)
    try:
        parsed = ip_address(text) if isinstance(text, str) else None
    except ValueError:
        return None
    return parsed if isinstance(parsed, IPv6Address) and not (parsed.scope_id or parsed.ipv4_mapped) else None


def network(text: object, family: int) -> IPv4Network | IPv6Network | None:
    """Parse a CIDR of the given IP family (4 or 6). Return None if it is invalid or has host bits set."""
    try:
        parsed = ip_network(text) if isinstance(text, str) else None
    except ValueError:
        return None
    return parsed if parsed is not None and parsed.version == family else None


def by_family(texts: str) -> dict[int, str]:
    """Split a comma-separated list of addresses or CIDRs, as in a dual-stack flag. Return the first one of each IP
    family, keyed by 4 or 6.
    """
    return {6 if ":" in text else 4: text for text in reversed(texts.split(",")) if text}


def ipv4_network(text: object) -> IPv4Network | None:
    """Parse an IPv4 CIDR. Return None if it is invalid or has host bits set."""
    try:
        return IPv4Network(text) if isinstance(text, str) else None
    except ValueError:
        return None
