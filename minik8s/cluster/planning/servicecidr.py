"""Parses the Service ranges that a user asks for, with kubeadm's limits."""

from ipaddress import ip_network

#: By IP version. The DNS address is the tenth of the IPv4 range.
_PREFIX_LENGTHS = {4: range(12, 29), 6: range(108, 125)}


def parse(text: str) -> dict[int, str]:
    """Return the normalized ranges of ``CIDR`` or ``CIDR,CIDR`` by IP version. Raises ValueError."""
    ranges: dict[int, str] = {}
    for part in text.split(","):
        try:
            network = ip_network(part.strip(), strict=False)
        except ValueError:
            raise ValueError(f"{part!r} is not a range such as 10.112.0.0/16") from None
        lengths = _PREFIX_LENGTHS[network.version]
        if network.version in ranges:
            raise ValueError("give at most one range of each IP family")
        if network.prefixlen not in lengths:
            raise ValueError(f"{network} needs a prefix length from {lengths[0]} to {lengths[-1]}")
        is_special = network.is_loopback or network.is_multicast or network.is_link_local or network.is_reserved
        if is_special or not network.network_address.packed[0]:
            raise ValueError(f"{network} has no addresses that Services can use")
        ranges[network.version] = str(network)
    return ranges
