"""Which pod networks of Nodes are to be believed.

A kubelet writes its own Node, so what stands there is a claim: whoever makes routes from it must not hand a node the packets of
others. A claim counts when it lies in the cluster's range for pods and nobody had any part of it before.
"""

from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network
from typing import Any, overload

from minik8s.apimachinery.addresses import network as parsed
from minik8s.apimachinery.meta import Object

Network = IPv4Network | IPv6Network


@overload
def claimed(node: Object) -> IPv4Network | None: ...
@overload
def claimed(node: Object, family: int) -> Network | None: ...
def claimed(node: Object, family: int = 4) -> Network | None:
    """The podCIDR of a Node that is of this family, 4 or 6."""
    spec = node.get("spec") or {}
    networks = (parsed(cidr, family) for cidr in spec.get("podCIDRs") or [spec.get("podCIDR")])
    return next((network for network in networks if network is not None), None)


@overload
def granted(nodes: Iterable[Object], cluster: IPv4Network | None, first: str = "") -> dict[str, IPv4Network]: ...
@overload
def granted(
    nodes: Iterable[Object], cluster: Network | None, first: str = "", *, family: int
) -> dict[str, Network]: ...
def granted(nodes: Iterable[Object], cluster: Network | None, first: str = "", family: int = 4) -> dict[str, Any]:
    """``{node: its podCIDR}`` without the false claims; of two that overlap the Node that is older has it.

    ``cluster`` is the range for all pods (None: any), of the same ``family``. The Node named ``first`` is believed before all others.
    """

    def seniority(node: Object) -> tuple[bool, str, str]:
        meta = node.get("metadata") or {}
        return meta.get("name") != first, meta.get("creationTimestamp") or "", meta.get("name") or ""

    found: dict[str, Network] = {}
    taken: set[tuple[int, int]] = set()
    above: set[tuple[int, int]] = set()
    for node in sorted(nodes, key=seniority):
        network = claimed(node, family)
        if network is None or (cluster is not None and not _within(network, cluster)):
            continue
        prefixes = _prefixes(network)
        if prefixes[-1] in above or not taken.isdisjoint(prefixes):
            continue
        taken.add(prefixes[-1])
        above.update(prefixes)
        found[(node.get("metadata") or {}).get("name") or ""] = network
    return found


def _within(network: Network, whole: Network) -> bool:
    return network.network_address in whole and network.prefixlen >= whole.prefixlen


def _prefixes(network: Network) -> list[tuple[int, int]]:
    """``(length, leading bits)`` of every network that holds this one, itself last: two networks overlap only so."""
    address = int(network.network_address)
    return [(length, address >> (network.max_prefixlen - length)) for length in range(network.prefixlen + 1)]
