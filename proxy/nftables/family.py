"""The keywords that differ between the IPv4 and IPv6 tables, ``ip kube-proxy`` and ``ip6 kube-proxy``."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Family:
    """The nftables keywords of one IP family. ``name`` is the prefix of matches such as ``ip daddr``."""

    name: str
    loopback: str
    everywhere: str


FAMILIES = {
    4: Family("ip", "127.0.0.0/8", "0.0.0.0/0"),
    6: Family("ip6", "::1/128", "::/0"),
}
