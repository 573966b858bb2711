"""VXLAN tunnels between hosts on different networks. Hosts on one link need none.

A router between two hosts has no routes for pod addresses, so those packets are encapsulated. Each host has one
VXLAN device with a cluster address and static entries for its peers. Learning is off, and packets from other sources
are dropped.
"""

from dataclasses import dataclass, field
from ipaddress import IPv4Address
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.machines import iproute
from minik8s.cluster.state.spec import Spec

#: Not one of the standard VXLAN ports, which another program may use.
PORT = 8482
#: Bytes that a tunnel adds to each packet.
_OVERHEAD = 50
#: The first host's MAC address. The others' derive from their IPs, so none need to be exchanged.
FIRST = "0a:58:00:00:00:01"


@dataclass(frozen=True)
class VxlanEndpoint:
    """This host's end of the VXLAN tunnels.

    - ``link`` is the MAC address of its VXLAN device.
    - ``address`` is the device's IP address.
    - ``others`` maps each peer host's IP address to the MAC address of its device.
    """

    link: str
    address: str
    others: dict[str, str] = field(default_factory=dict)


def link_address(machine: IPv4Address) -> str:
    """Return the MAC address of a joined host's VXLAN device: a locally administered prefix, then its IP address."""
    return ":".join(f"{byte:02x}" for byte in (0x0A, 0x59, *machine.packed))


def device(spec: Spec) -> str:
    """Return the VXLAN device's name. It must not start with ``mk8s``, which the filter rules for cluster bridges
    match.
    """
    return f"tunnel-mk8s{spec.slot}"


def is_routed(machine: str) -> bool:
    """Return whether the route to a host goes through a gateway. Raises ClusterError if the address is local or not
    unicast.
    """
    route = iproute.route_to(machine)
    if route.get("type", "unicast") != "unicast":
        raise ClusterError(f"{machine} is not another machine's address: its route is {route['type']}")
    return "gateway" in route


def ensure(spec: Spec, end: VxlanEndpoint, far: list[str]) -> None:
    """Create the VXLAN device with entries for the hosts in ``far``, or delete it if there are none."""
    name = device(spec)
    exists = name in network.all_links()
    if not far:
        if exists:
            network.run(["ip", "link", "del", name])
        return
    if not exists:
        vxlan_options = ["type", "vxlan", "id", str(spec.slot + 1), "dstport", str(PORT), "nolearning"]
        network.run(["ip", "link", "add", name, "address", end.link, "mtu", str(_tunnel_mtu(far[0])), *vxlan_options])
        # Reverse-path filtering, so that a peer cannot spoof source addresses.
        Path(f"/proc/sys/net/ipv4/conf/{name}/rp_filter").write_text("1")
    network.run(["ip", "addr", "replace", f"{end.address}/32", "dev", name])
    network.run(["ip", "link", "set", name, "up"])
    for machine in far:
        link = end.others[machine]
        network.run(["ip", "neigh", "replace", machine, "lladdr", link, "dev", name, "nud", "permanent"])
        network.run(["bridge", "fdb", "replace", link, "dev", name, "dst", machine])


def _tunnel_mtu(machine: str) -> int:
    """Return the MTU for a tunnel to a host: the outgoing link's, less the VXLAN overhead."""
    uplink = iproute.route_to(machine)["dev"]
    return int(network.all_links()[uplink]["mtu"]) - _OVERHEAD


def input_rules(far: list[str]) -> list[str]:
    """Return iptables rules that admit VXLAN packets only from the hosts in ``far``."""
    return [*(f"-s {machine}/32 -j RETURN" for machine in far), "-j DROP"]
