"""WireGuard encryption between hosts, enabled by ``mk8s token create --wireguard``.

    hub, UDP 8483 <───────────────────── spoke, which may be behind NAT
    wg-mk8s0 10.64.0.1                   wg-mk8s0 10.64.130.1
    traffic for 10.64.130.0/24 ──>       <── traffic for 10.64.0.0/16

The *hub* is the host that created the cluster (``first`` in the settings), and the *spokes* are the hosts that joined.
Spokes connect to the hub, and it replies to their source address. Spokes on the hub's local network also peer with
each other directly; other traffic between spokes passes through the hub.

An address behind NAT is useless to others, so a node's address is the first one of its pod CIDR. Each host generates
its own key. A spoke publishes the public key in an annotation of its Node, which no other node may write. Its
allowed IPs are that Node's pod CIDR.

A spoke's ``spec.settings["joined"]`` is a :class:`JoinedSettings`. Its ``wireguard`` entry, a
:class:`WireGuardSettings`, holds the hub's ``key`` and ``port``, and the spoke's own ``address`` in the tunnel.

Without kernel support, wireguard-go is used; it exits when its device is deleted.
"""

import os
import re
import shutil
import socket
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Network
from pathlib import Path
from types import MappingProxyType
from typing import Any
from urllib.parse import urlsplit

from minik8s.apimachinery.addresses import ipv4
from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.machines import _iproute
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import JoinedSettings, Spec, WireGuardSettings
from minik8s.componentbase.host import statefile

#: Node annotations: the host's public key, and its address for direct peers.
KEY = "minik8s.io/wireguard-key"
ADDRESS = "minik8s.io/wireguard-address"
_KEY_FORMAT = re.compile(r"[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=")
#: The first cluster's port; each cluster adds its slot number.
_PORT = 8483
#: The routing protocol number that marks our routes.
_PROTOCOL = "96"
_FALLBACK_METRIC = "9999"
#: Seconds between the keepalives that hold NAT mappings open.
_KEEPALIVE = 25
#: Seconds to wait for the hub to accept a connection.
_PROBE_TIMEOUT = 3.0
_NO_CIDRS: Mapping[str, IPv4Network] = MappingProxyType({})


@dataclass(frozen=True)
class WireGuardInterface:
    """This host's WireGuard configuration.

    - ``address`` is the interface's IP address.
    - ``peers`` maps each peer's public key to its allowed IPs.
    - ``dial`` maps the public key of each peer that this host connects to, to its ``host:port`` endpoint. It is empty
      on the hub, which only answers.
    """

    address: str
    peers: Mapping[str, frozenset[str]]
    dial: Mapping[str, str] = field(default_factory=dict)


def device(spec: Spec) -> str:
    """Return the WireGuard device's name. It must not start with ``mk8s``, which the filter rules for cluster bridges
    match.
    """
    return f"wg-mk8s{spec.slot}"


def port(spec: Spec) -> int:
    """Return the UDP port on which this host's WireGuard device listens."""
    return _PORT + spec.slot


def require() -> None:
    """Raise ClusterError unless this host can create a WireGuard interface."""
    if shutil.which("wg") is None:
        raise ClusterError("WireGuard needs the command wg, which is missing (Debian package wireguard-tools)")
    trial = f"wg-{os.getpid()}"
    _create_device(trial)
    network.run(["ip", "link", "del", trial])


def public_key(home: Home) -> str:
    """Return this host's WireGuard public key, generating the private key on first use."""
    file = home.pki / "wireguard.key"
    if not file.exists():
        statefile.write(file, network.run(["wg", "genkey"]).encode())
    return network.run(["wg", "pubkey"], _private_key(home)).strip()


def _private_key(home: Home) -> str:
    file = home.pki / "wireguard.key"
    key = file.read_text(errors="replace").strip()
    if not _KEY_FORMAT.fullmatch(key):
        raise ClusterError(f"{file} is damaged: copy it from a backup, or remove it and join the machines again")
    return key


def node_annotations(home: Home, first: str) -> dict[str, str | None]:
    """Return the annotations that publish a spoke's WireGuard public key and address on its Node.

    ``first`` is the hub's IP address. If the route to it goes through a gateway, the published address is None.
    """
    route = _iproute.route_to(first)
    return {KEY: public_key(home), ADDRESS: None if "gateway" in route else route["prefsrc"]}


def _annotation(node: dict[str, Any], annotation: str) -> str:
    return str((node["metadata"].get("annotations") or {}).get(annotation, ""))


def keys(spec: Spec, nodes: Iterable[dict[str, Any]]) -> dict[str, str]:
    """Return the valid WireGuard public keys of nodes on other hosts, by node name."""
    published = {node["metadata"]["name"]: _annotation(node, KEY) for node in nodes}
    return {name: key for name, key in published.items() if name not in spec.node_names and _KEY_FORMAT.fullmatch(key)}


def hub_interface(spec: Spec, keys: dict[str, str], granted: dict[str, IPv4Network]) -> WireGuardInterface:
    """Return the WireGuard configuration of the hub, the host that created the cluster.

    ``keys`` and ``granted`` map node names to public keys and pod CIDRs, and each key is allowed its node's CIDR. So
    a node that publishes another node's key only loses its own traffic, and cannot receive the other's.
    """
    peers: dict[str, frozenset[str]] = {}
    for name, key in keys.items():
        if name in granted:
            peers[key] = peers.get(key, frozenset()) | {str(granted[name])}
    return WireGuardInterface(spec.host_address, peers)


def rules(spec: Spec, end: WireGuardInterface, plain: list[str]) -> list[str]:
    """Return the hub's iptables rules for forwarding to and from its WireGuard peers, without the leading ``-A CHAIN``.

    ``end`` is the hub's end of the tunnels, from :func:`hub_interface`. ``plain`` lists the networks of hosts that do
    not use WireGuard. A peer's source address is trusted only inside the tunnel.
    """
    device_name = device(spec)
    refused = "REJECT --reject-with icmp-admin-prohibited"
    sources = [f"-i {device_name}", f"-i {spec.bridge} -s {spec.subnet}", *(f"-s {source}" for source in plain)]
    forward_rules = [f"-i {device_name} -o {spec.bridge} -j ACCEPT"]
    for cidr in sorted(_allowed_ips(end)):
        forward_rules += [f"{source} -d {cidr} -j ACCEPT" for source in sources]
        forward_rules.append(f"-d {cidr} -j {refused}")
    return forward_rules


def _allowed_ips(interface: WireGuardInterface) -> set[str]:
    return set().union(*interface.peers.values())


def spoke_interface(
    spec: Spec, nodes: Collection[dict[str, Any]] = (), granted: Mapping[str, IPv4Network] = _NO_CIDRS
) -> WireGuardInterface:
    """Return a spoke's WireGuard configuration, whose peers are the hub and any spokes that it reaches directly.

    ``granted`` maps node names to pod CIDRs.
    """
    [own_name] = spec.node_names
    joined: JoinedSettings = spec.settings["joined"]
    tunnel: WireGuardSettings = joined["wireguard"]
    hub_key = tunnel["key"]
    hub_host = joined["first"]
    peers = {hub_key: frozenset({spec.subnet})}
    dial = {hub_key: f"{hub_host}:{tunnel['port']}"}

    neighbours = _neighbours(nodes, hub_key)
    if own_name in neighbours:
        for name, (key, address) in neighbours.items():
            if name != own_name and name in granted:
                peers[key] = frozenset({str(granted[name])})
                dial[key] = f"{address}:{port(spec)}"
    return WireGuardInterface(tunnel["address"], peers, dial)


def _neighbours(nodes: Collection[dict[str, Any]], hub_key: str) -> dict[str, tuple[str, str]]:
    """Return ``(public key, address)`` by node name for the spokes that peer directly instead of through the hub.

    These are the Nodes that publish an address and a key which no other Node has, nor the hub. WireGuard ignores
    unknown peers, so both sides must agree: every host computes this from the same Nodes, its own included.
    """
    claims = Counter([hub_key, *(_annotation(node, KEY) for node in nodes)])
    neighbours = {}
    for node in nodes:
        key = _annotation(node, KEY)
        address = ipv4(_annotation(node, ADDRESS))
        if address and _KEY_FORMAT.fullmatch(key) and claims[key] == 1:
            neighbours[node["metadata"]["name"]] = (key, str(address))
    return neighbours


def parse_hub(config: Mapping[str, Any]) -> dict[str, Any]:
    """Parse the ``wireguard`` entry of the network ConfigMap's data, and return the hub's public ``key`` and UDP
    ``port``.
    """
    key, _, number = str(config["wireguard"]).partition(" ")
    if not _KEY_FORMAT.fullmatch(key) or not number.isdecimal():
        raise ClusterError("the cluster's WireGuard configuration is invalid")
    return {"key": key, "port": int(number)}


def ensure(spec: Spec, home: Home, end: WireGuardInterface) -> None:
    """Create and configure the WireGuard device and its routes. Idempotent.

    ``end`` is this host's end of the tunnels, from :func:`hub_interface` or :func:`spoke_interface`.
    """
    device_name = device(spec)
    is_spoke = bool(end.dial)
    is_new = device_name not in network.all_links()
    if is_new:
        _create_device(device_name)
    elif is_spoke and not _hub_responds(spec):
        # Remove the hub as a peer: adding it again below forces a new handshake.
        hub_key = spec.settings["joined"]["wireguard"]["key"]
        network.run(["wg", "set", device_name, "peer", hub_key, "remove"])

    if is_new or _configured_peers(device_name) != end.peers:
        network.run(["wg", "syncconf", device_name, "/dev/stdin"], _configuration(spec, home, end))
    network.run(["ip", "addr", "replace", f"{end.address}/32", "dev", device_name])
    network.run(["ip", "link", "set", device_name, "up"])
    _sync_routes(spec, _allowed_ips(end))


def _create_device(device_name: str) -> None:
    """Create a WireGuard device in the kernel, or else with wireguard-go."""
    try:
        network.run(["ip", "link", "add", device_name, "type", "wireguard"])
    except ClusterError:
        if shutil.which("wireguard-go") is None or not Path("/dev/net/tun").exists():
            raise ClusterError(
                "this machine's kernel has no WireGuard, and there is no wireguard-go in its place "
                "(Debian package wireguard-go)"
            ) from None
        network.run(["wireguard-go", device_name])


def _hub_responds(spec: Spec) -> bool:
    """Return whether a TCP connection through the tunnel gets any response from the hub, even a refusal.

    This detects that the hub has rebooted, which WireGuard alone would take minutes to notice.
    """
    hub_address = str(IPv4Network(spec.subnet)[1])
    port = urlsplit(spec.settings["joined"]["server"]).port
    try:
        socket.create_connection((hub_address, port), timeout=_PROBE_TIMEOUT).close()
    except ConnectionRefusedError:
        return True
    except OSError:
        return False
    return True


def _configured_peers(device_name: str) -> dict[str, frozenset[str]]:
    """Return the allowed IPs that the device has now, by each peer's public key."""
    lines = (line.split() for line in network.run(["wg", "show", device_name, "allowed-ips"]).splitlines())
    return {key: frozenset(networks) - {"(none)"} for key, *networks in lines}


def _configuration(spec: Spec, home: Home, interface: WireGuardInterface) -> str:
    """Render the configuration file that ``wg syncconf`` reads."""
    lines = ["[Interface]", f"PrivateKey = {_private_key(home)}", f"ListenPort = {port(spec)}"]
    for key, networks in interface.peers.items():
        lines += ["[Peer]", f"PublicKey = {key}", f"AllowedIPs = {', '.join(sorted(networks))}"]
        if key in interface.dial:
            lines += [f"Endpoint = {interface.dial[key]}", f"PersistentKeepalive = {_KEEPALIVE}"]
    return "\n".join([*lines, ""])


def _sync_routes(spec: Spec, cidrs: set[str]) -> None:
    """Route exactly ``cidrs`` through WireGuard.

    Each also gets an unreachable fallback route, so that nothing is sent unencrypted if the device is gone.
    """
    routes = _iproute.routes_within(spec.subnet, _PROTOCOL)
    fallbacks = {route["dst"] for route in routes if route.get("type") == "unreachable"}
    tunnelled = {route["dst"] for route in routes if route.get("type") != "unreachable"}
    for cidr in tunnelled - cidrs:
        network.run(["ip", "route", "del", cidr, "proto", _PROTOCOL])
    for cidr in fallbacks - cidrs:
        network.run(["ip", "route", "del", "unreachable", cidr, "proto", _PROTOCOL])
    for cidr in cidrs - fallbacks:
        network.run(["ip", "route", "replace", "unreachable", cidr, "metric", _FALLBACK_METRIC, "proto", _PROTOCOL])
    for cidr in cidrs - tunnelled:
        network.run(["ip", "route", "replace", cidr, "dev", device(spec), "proto", _PROTOCOL])


def remove(spec: Spec) -> None:
    """Delete the WireGuard routes and device, if they exist."""
    _sync_routes(spec, set())
    if device(spec) in network.all_links():
        network.run(["ip", "link", "del", device(spec)])
