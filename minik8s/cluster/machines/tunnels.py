"""Tunnels (vxlan) between the first machine and those that joined from another network; neighbours need none.

A router between two machines knows nothing of pods' addresses, so packets between them travel in others that it understands. Each
machine has one end, with an address of the cluster, and entries for the other ends. Nothing is learned from what arrives, and who
is no machine of the cluster is not heard.
"""

import json
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.networking import network
from minik8s.cluster.spec import Spec

#: Not the usual ports, which may be another program's.
PORT = 8482
#: Bytes that a tunnel adds to each packet.
_OVERHEAD = 50
#: Link addresses need no exchange: that of the first machine is this, the others' follow from their IPs.
FIRST = "0a:58:00:00:00:01"


@dataclass(frozen=True)
class VxlanEndpoint:
    """Ours: link address and IP. ``others``: IP of a machine -> link address of its end."""

    link: str
    address: str
    others: dict[str, str] = field(default_factory=dict)


def link_address(machine: IPv4Address) -> str:
    return ":".join(f"{byte:02x}" for byte in (0x0A, 0x59, *machine.packed))


def device(spec: Spec) -> str:
    """Not called like a bridge of a cluster, to which nobody else's packets go."""
    return f"tunnel-mk8s{spec.slot}"


def is_routed(machine: str) -> bool:
    """Whether packets to that machine pass a router. ClusterError when it is nobody's address, or our own."""
    [route] = json.loads(network.run(["ip", "-json", "-4", "route", "get", machine]))
    if route.get("type", "unicast") != "unicast":
        raise ClusterError(f"{machine} is no other machine's address, but {route['type']}")
    return "gateway" in route


def ensure(spec: Spec, end: VxlanEndpoint, far: list[str]) -> None:
    """Make our end, and what leads from it to the machines in ``far``; with none of them, remove it."""
    name = device(spec)
    there = name in network.all_links()
    if not far:
        if there:
            network.run(["ip", "link", "del", name])
        return
    if not there:
        kind = ["type", "vxlan", "id", str(spec.slot + 1), "dstport", str(PORT), "nolearning"]
        network.run(["ip", "link", "add", name, "address", end.link, "mtu", str(_tunnel_mtu(far[0])), *kind])
        # Who is in the tunnel sends in his own name only: what he says has to come from where answers go.
        Path(f"/proc/sys/net/ipv4/conf/{name}/rp_filter").write_text("1")
    network.run(["ip", "addr", "replace", f"{end.address}/32", "dev", name])
    network.run(["ip", "link", "set", name, "up"])
    for machine in far:
        link = end.others[machine]
        network.run(["ip", "neigh", "replace", machine, "lladdr", link, "dev", name, "nud", "permanent"])
        network.run(["bridge", "fdb", "replace", link, "dev", name, "dst", machine])


def _tunnel_mtu(machine: str) -> int:
    """How large a packet in the tunnel may be."""
    [route] = json.loads(network.run(["ip", "-json", "-4", "route", "get", machine]))
    return int(network.all_links()[route["dev"]]["mtu"]) - _OVERHEAD


def input_rules(far: list[str]) -> list[str]:
    """Rules for what arrives at the tunnels' port."""
    return [*(f"-s {machine}/32 -j RETURN" for machine in far), "-j DROP"]
