"""WireGuard encryption between hosts, enabled by ``mk8s token create --wireguard``.

    origin, UDP 8483 <────────────────── joined host, which may be behind NAT
    wg-mk8s0 10.64.0.1                   wg-mk8s0 10.64.130.1
    traffic for 10.64.130.0/24 ──>       <── traffic for 10.64.0.0/16

The *hub* is the host that created the cluster, and the *spokes* are the hosts that joined. Spokes connect to the hub,
and it replies to their source address. Spokes also dial each other, and exchange traffic directly once a handshake has
succeeded, which both sides see. Other traffic is relayed by the control plane that holds the gateway: the hub while it
lives. Both ends must use the same relay, because WireGuard accepts a source address from only one peer.

An address behind NAT is useless to others, so a node's address is the first one of its pod CIDR. Each host generates
its own key. A spoke publishes the public key in an annotation of its Node, which no other node may write. Its
allowed IPs are that Node's pod CIDR.

A spoke's ``spec.role.wireguard``, a :class:`WireGuardSettings`, holds the hub's ``key`` and ``port``, and the spoke's
own ``address`` in the tunnel.

Without kernel support, wireguard-go is used; it exits when its device is deleted.
"""

import contextlib
import os
import re
import shutil
import socket
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Network
from pathlib import Path
from types import MappingProxyType
from typing import Any, NamedTuple

from minik8s.apimachinery.addresses import ipv4
from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import gateway, network
from minik8s.cluster.machines import iproute
from minik8s.cluster.machines.topology import Topology, annotation, meshed
from minik8s.cluster.planning.addons import WIREGUARD_PORT
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import WireGuardSettings
from minik8s.util.host import statefile

#: Node annotations: the host's public key, and its address for direct peers.
KEY = "minik8s.io/wireguard-key"
ADDRESS = "minik8s.io/wireguard-address"
#: A Node's annotation that says that its machine has the command ``wg``.
TOOLS = "minik8s.io/wireguard-tools"
#: The network ConfigMap's key that makes the hosts without WireGuard switch to it. An upgrade never sets it.
FOR_ALL = "wireguard-for-all"
_KEY_FORMAT = re.compile(r"[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=")
#: The routing protocol number that marks our routes.
_PROTOCOL = "96"
_FALLBACK_METRIC = "9999"
#: Seconds between the keepalives that hold NAT mappings open.
_KEEPALIVE = 25
#: WireGuard renews a session after two minutes, and gives it up after three.
_SESSION_SECONDS = 180
_DISCARD_PORT = 9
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
    return WIREGUARD_PORT + spec.slot


def require() -> None:
    """Raise ClusterError unless this host can create a WireGuard interface."""
    if shutil.which("wg") is None:
        raise ClusterError("WireGuard needs the command wg, which is missing (Debian package wireguard-tools)")
    trial = f"wg-{os.getpid()}"
    _create_device(trial)
    _delete_device(trial)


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

    ``first`` is the hub's IP address. Without a hub, or if a router is before it, the published address is None.
    """
    route = iproute.route_to(first) if first else {}
    return {KEY: public_key(home), ADDRESS: None if "gateway" in route else route.get("prefsrc")}


def keys(spec: Spec, nodes: Iterable[dict[str, Any]]) -> dict[str, str]:
    """Return the valid WireGuard public keys of nodes on other hosts, by node name."""
    published = {node["metadata"]["name"]: annotation(node, KEY) for node in nodes}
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
    spec: Spec,
    nodes: Collection[dict[str, Any]] = (),
    granted: Mapping[str, IPv4Network] = _NO_CIDRS,
    topology: Topology | None = None,
) -> WireGuardInterface:
    """Return a spoke's WireGuard configuration. ``granted`` maps node names to pod CIDRs."""
    [own_name] = spec.node_names
    tunnel = spec.joined.tunnel
    topology = topology or Topology(spec.joined.seed_address)
    hub_key = tunnel["key"]
    peers = defaultdict[str, frozenset[str]](frozenset)
    dial = {}
    if topology.origin:
        peers[hub_key] = frozenset({spec.subnet})
        dial[hub_key] = f"{topology.origin}:{tunnel['port']}"

    spokes = {name: key for name, key in keys(spec, nodes).items() if name in granted and key != hub_key}
    claims = Counter(annotation(node, KEY) for node in nodes)
    addresses = meshed(nodes)
    neighbours = _neighbours(nodes, hub_key)
    relayed = set(gateway.destinations(spec))
    for name, key in spokes.items():
        cidr = str(granted[name])
        if own_name in neighbours and name in neighbours:
            peers[key] |= {cidr}
            dial[key] = f"{neighbours[name][1]}:{port(spec)}"
        elif name in addresses:  # it has its own routes by now
            is_unique = claims[key] == 1
            has_session = key in topology.handshakes
            if topology.holder in (own_name, name) or (is_unique and has_session):
                peers[key] |= {cidr}
            else:
                relayed.add(cidr)
            # A session keeps the endpoint that it learned, which differs behind NAT.
            if (is_unique or name == topology.holder) and not has_session:
                peers[key] |= set()
                dial[key] = f"{addresses[name]}:{port(spec)}"
    if topology.holder in spokes and spokes[topology.holder] in peers:
        peers[spokes[topology.holder]] |= relayed
    return WireGuardInterface(tunnel["address"], dict(peers), dial)


def _neighbours(nodes: Collection[dict[str, Any]], hub_key: str) -> dict[str, tuple[str, str]]:
    """Return ``(public key, address)`` by node name for the spokes on the hub's link, which always peer directly.

    These are the Nodes that publish an address and a key which no other Node has, nor the hub. WireGuard ignores
    unknown peers, so both sides must agree: every host computes this from the same Nodes, its own included.
    """
    claims = Counter([hub_key, *(annotation(node, KEY) for node in nodes)])
    neighbours = {}
    for node in nodes:
        key = annotation(node, KEY)
        address = ipv4(annotation(node, ADDRESS))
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


def spoke_settings(config: Mapping[str, Any], pod_cidr: IPv4Network) -> WireGuardSettings:
    """Return a spoke's settings from the network ConfigMap's data. Until a hub has listed its key, that is empty."""
    hub: dict[str, Any] = parse_hub(config) if "wireguard" in config else {"key": "", "port": 0}
    return {"key": hub["key"], "port": hub["port"], "network": str(pod_cidr), "address": str(pod_cidr[1])}


def ensure(spec: Spec, home: Home, end: WireGuardInterface) -> None:
    """Create and configure the WireGuard device and its routes. Idempotent.

    ``end`` is this host's end of the tunnels, from :func:`hub_interface` or :func:`spoke_interface`.
    """
    device_name = device(spec)
    is_new = device_name not in network.all_links()
    if is_new:
        _create_device(device_name)
    current = _peers(device_name)
    has_peers = {key: peer.allowed_ips for key, peer in current.items()} == end.peers
    if is_new or not has_peers or any(current[key].endpoint != endpoint for key, endpoint in end.dial.items()):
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


def _delete_device(device_name: str) -> None:
    """Delete a device. wireguard-go leaves its socket behind if that happens while it starts."""
    network.run(["ip", "link", "del", device_name])
    Path(f"/run/wireguard/{device_name}.sock").unlink(missing_ok=True)


def start(spec: Spec, home: Home) -> None:
    """Create a spoke's device if it is missing, for the kubelet to listen on. The host agent adds its peers."""
    if device(spec) not in network.all_links():
        ensure(spec, home, WireGuardInterface(spec.joined.tunnel["address"], {}))


def check_sessions(spec: Spec) -> frozenset[str]:
    """Return the public keys of the peers with a live session, and send a datagram to each.

    If data stays unanswered for 15 s, WireGuard starts a new handshake. With only keepalives, it would take minutes to
    notice that a peer has rebooted, and the peer cannot call a host behind NAT.
    """
    if device(spec) not in network.all_links():
        return frozenset()
    peers = _peers(device(spec))
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        for peer in peers.values():
            for cidr in map(IPv4Network, peer.allowed_ips):
                with contextlib.suppress(OSError):
                    sender.sendto(b"", socket.MSG_DONTWAIT, (str(cidr.network_address + 1), _DISCARD_PORT))
    return frozenset(key for key, peer in peers.items() if time.time() - peer.handshake < _SESSION_SECONDS)


class _Peer(NamedTuple):
    endpoint: str
    allowed_ips: frozenset[str]
    handshake: int


def _peers(device_name: str) -> dict[str, _Peer]:
    """Return the peers that the device has now, by public key."""
    _interface, *lines = network.run(["wg", "show", device_name, "dump"]).splitlines()
    peers = {}
    for line in lines:
        key, _preshared_key, endpoint, allowed_ips, handshake, *_ = line.split("\t")
        peers[key] = _Peer(endpoint, frozenset(allowed_ips.split(",")) - {"(none)"}, int(handshake))
    return peers


def _configuration(spec: Spec, home: Home, interface: WireGuardInterface) -> str:
    """Render the configuration file that ``wg syncconf`` reads."""
    lines = ["[Interface]", f"PrivateKey = {_private_key(home)}", f"ListenPort = {port(spec)}"]
    for key, networks in interface.peers.items():
        lines += ["[Peer]", f"PublicKey = {key}", *(f"AllowedIPs = {cidr}" for cidr in sorted(networks))]
        if key in interface.dial:
            lines.append(f"Endpoint = {interface.dial[key]}")
        lines.append(f"PersistentKeepalive = {_KEEPALIVE}")
    return "\n".join([*lines, ""])


def _sync_routes(spec: Spec, cidrs: set[str]) -> None:
    """Route exactly ``cidrs`` through WireGuard.

    Each also gets an unreachable fallback route, so that nothing is sent unencrypted if the device is gone.
    """
    routes = iproute.routes_within(spec.subnet, _PROTOCOL)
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
        _delete_device(device(spec))
