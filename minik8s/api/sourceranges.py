"""The clients that a LoadBalancer Service admits. Upstream: ``GetLoadBalancerSourceRanges`` in pkg/api/v1/service."""

import contextlib
from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import ReadOnlyObject

ANNOTATION = "service.beta.kubernetes.io/load-balancer-source-ranges"

type Network = IPv4Network | IPv6Network


def written(service: ReadOnlyObject) -> list[str]:
    """Return ``spec.loadBalancerSourceRanges``, or else the annotation's entries. If empty, all are admitted."""
    texts = service["spec"].get("loadBalancerSourceRanges") or meta.annotations(service).get(ANNOTATION, "").split(",")
    return [text.strip() for text in texts if text.strip()]


def of_family(service: ReadOnlyObject, version: int) -> tuple[Network, ...]:
    """Return the valid ranges of one IP version."""
    networks = []
    for text in written(service):
        with contextlib.suppress(ValueError):
            networks.append(ip_network(text, strict=False))
    return tuple(network for network in networks if network.version == version)


def serves_family(service: ReadOnlyObject, version: int) -> bool:
    """Return whether any client of an IP version is admitted. A proxy admits all of a version that has no range."""
    return not written(service) or bool(of_family(service, version))


def admit(ranges: Iterable[Network | str], client: str) -> bool:
    """Return whether a client's address is in one of the ranges, or there are none."""
    networks = [ip_network(each) for each in ranges]
    return not networks or any(ip_address(client) in network for network in networks)
