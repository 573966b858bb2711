"""Decide which pod CIDRs of Nodes to trust.

A kubelet can write its own Node, so a node must not be able to attract other nodes' traffic by claiming their CIDR.
A pod CIDR is accepted if it is inside the cluster CIDR and overlaps no earlier one.
"""

from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network
from typing import Any, overload

from minik8s.apimachinery.addresses import network as parse_network
from minik8s.apimachinery.meta import Object, ReadOnlyObject

type Network = IPv4Network | IPv6Network
#: The ClusterRoleBinding by which 0.2.0 let kubelets read all Nodes with their own.
FORMER_BINDING = "minik8s:node-routes"


def is_default_binding(binding: Object) -> bool:
    """Return whether a binding is as 0.2.0 created it: nobody has added a subject, or turned its auto-update off."""
    annotations = binding["metadata"].get("annotations") or {}
    subjects = [(subject["kind"], subject["name"]) for subject in binding.get("subjects") or ()]
    is_updated = annotations.get("rbac.authorization.kubernetes.io/autoupdate") == "true"
    return is_updated and subjects == [("Group", "system:nodes")]


@overload
def claimed(node: ReadOnlyObject) -> IPv4Network | None: ...
@overload
def claimed(node: ReadOnlyObject, family: int) -> Network | None: ...
def claimed(node: ReadOnlyObject, family: int = 4) -> Network | None:
    """Return the Node's pod CIDR of the given IP family (4 or 6), or None."""
    spec = node.get("spec") or {}
    networks = (parse_network(cidr, family) for cidr in spec.get("podCIDRs") or [spec.get("podCIDR")])
    return next((network for network in networks if network is not None), None)


@overload
def granted(
    nodes: Iterable[ReadOnlyObject], cluster: IPv4Network | None, first: str = ""
) -> dict[str, IPv4Network]: ...
@overload
def granted(
    nodes: Iterable[ReadOnlyObject], cluster: Network | None, first: str = "", *, family: int
) -> dict[str, Network]: ...
def granted(
    nodes: Iterable[ReadOnlyObject], cluster: Network | None, first: str = "", family: int = 4
) -> dict[str, Any]:
    """Return the accepted pod CIDR of each node, by name. If two overlap, the older Node wins.

    ``cluster`` is the cluster CIDR of the same ``family``, or None to allow any. The Node named ``first`` takes
    precedence over all others.
    """

    def seniority(node: ReadOnlyObject) -> tuple[bool, str, str]:
        meta = node.get("metadata") or {}
        return meta.get("name") != first, meta.get("creationTimestamp") or "", meta.get("name") or ""

    accepted: dict[str, Network] = {}
    taken: set[tuple[int, int]] = set()
    supernets: set[tuple[int, int]] = set()
    for node in sorted(nodes, key=seniority):
        network = claimed(node, family)
        if network is None or (cluster is not None and not _within(network, cluster)):
            continue
        prefixes = _prefixes(network)
        contains_accepted = prefixes[-1] in supernets
        is_inside_accepted = not taken.isdisjoint(prefixes)
        if contains_accepted or is_inside_accepted:
            continue
        taken.add(prefixes[-1])
        supernets.update(prefixes)
        accepted[(node.get("metadata") or {}).get("name") or ""] = network
    return accepted


def _within(network: Network, supernet: Network) -> bool:
    return network.network_address in supernet and network.prefixlen >= supernet.prefixlen


def _prefixes(network: Network) -> list[tuple[int, int]]:
    """Return ``(length, prefix bits)`` for each supernet of the network, ending with the network itself."""
    address = int(network.network_address)
    return [(length, address >> (network.max_prefixlen - length)) for length in range(network.prefixlen + 1)]
