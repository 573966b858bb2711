"""What a joined host knows about the other machines, beyond their Nodes."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from minik8s.apimachinery.addresses import ipv4

#: A Node's annotation with its machine's own address. Until it has that, the others reach it through the origin.
MACHINE_ADDRESS = "minik8s.io/machine-address"


@dataclass(frozen=True)
class Topology:
    """The roles of the other machines.

    - ``origin`` is the address of the machine that created the cluster, whose nodes are behind it; empty once it has
      been removed.
    - ``holder`` is the node of the joined control plane that holds the gateway, and relays between machines that
      cannot reach each other. It is empty while the origin does that.
    - ``handshakes`` are the public keys of the WireGuard peers that this host has a session with.
    """

    origin: str
    holder: str = ""
    handshakes: frozenset[str] = frozenset()


def annotation(node: dict[str, Any], name: str) -> str:
    return str((node["metadata"].get("annotations") or {}).get(name, ""))


def meshed(nodes: Iterable[dict[str, Any]]) -> dict[str, str]:
    """Return the machine's address by node name, for the nodes that exchange traffic with all others directly."""
    addresses = {node["metadata"]["name"]: ipv4(annotation(node, MACHINE_ADDRESS)) for node in nodes}
    return {name: str(address) for name, address in addresses.items() if address}
