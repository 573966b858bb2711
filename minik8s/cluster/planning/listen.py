"""Validates the names and addresses by which other hosts reach the API server."""

from collections.abc import Iterable

from minik8s.apimachinery import names as naming
from minik8s.apimachinery.addresses import ipv4
from minik8s.cluster import ClusterError
from minik8s.componentbase.options import outgoing_address


def names(given: Iterable[str]) -> list[str]:
    """Validate and deduplicate ``--listen`` names and addresses. ``0.0.0.0`` becomes this host's outgoing address."""
    hosts = []
    for text in given:
        is_name = not text.replace(".", "").isdecimal() and not naming.dns1123_subdomain(text)
        if not is_name and not ipv4(text):
            raise ClusterError(f"{text!r} is neither a name nor an IPv4 address by which other machines know this one")
        hosts.append(outgoing_address() if text == "0.0.0.0" else text)
    return list(dict.fromkeys(hosts))
