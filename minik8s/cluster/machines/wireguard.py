"""Encrypted ways between machines, by WireGuard, once ``mk8s token create --wireguard`` has asked for them.

    first machine, UDP 8483 <─────────── second machine, which may be behind address translation
      wg-mk8s0 10.64.0.1                   wg-mk8s0 10.64.130.1
      what is for 10.64.130.0/24 ──>       <── what is for 10.64.0.0/16

Who has joined dials, and the first machine answers to wherever that came from. Its neighbours also dial each other; between others that
joined, packets pass the first one.

A node behind somebody's router has an address that means nothing elsewhere, so it is known by one of the cluster's: the first of its
pods' network. Each machine makes its own key and keeps it. The public half of one that joined is an annotation of its Node, which
no other node may write; in whose name it may send, and what it gets, is what was granted to that Node.

The kernel does it, or where it cannot, Debian's wireguard-go: a process that ends with its link.
"""

import json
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
from minik8s.cluster.home import Home, write
from minik8s.cluster.networking import network
from minik8s.cluster.spec import Spec

#: On a Node: its machine's public key, and where its neighbours reach it.
KEY, ADDRESS = "minik8s.io/wireguard-key", "minik8s.io/wireguard-address"
_FORM = re.compile(r"[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=")
#: Each cluster of a machine has the next one.
_PORT = 8483
#: As :data:`ways._PROTOCOL`, a number of our own.
_PROTOCOL = "96"
#: Seconds between packets that keep a router on the way from forgetting us.
_KEEPALIVE = 25
#: Seconds for an answer of the first machine.
_PROBE_TIMEOUT = 3.0
_NO_CIDRS: Mapping[str, IPv4Network] = MappingProxyType({})


@dataclass(frozen=True)
class WireGuardInterface:
    """Ours. ``peers``: public key -> networks that are there; the smaller one counts. ``dial``: address and port of those that we call."""

    address: str
    peers: Mapping[str, frozenset[str]]
    dial: Mapping[str, str] = field(default_factory=dict)


def device(spec: Spec) -> str:
    """Not called like a bridge of a cluster, to which nobody else's packets go."""
    return f"wg-mk8s{spec.slot}"


def port(spec: Spec) -> int:
    return _PORT + spec.slot


def require() -> None:
    """ClusterError when this machine has no WireGuard."""
    if shutil.which("wg") is None:
        raise ClusterError("WireGuard needs the command wg, which is missing (Debian package wireguard-tools)")
    trial = f"wg-{os.getpid()}"
    _make(trial)
    network.run(["ip", "link", "del", trial])


def public_key(home: Home) -> str:
    """Of this machine; the private one is made at the first call."""
    file = home.pki / "wireguard.key"
    if not file.exists():
        write(file, network.run(["wg", "genkey"]).encode())
    return network.run(["wg", "pubkey"], file.read_text()).strip()


def node_annotations(home: Home, first: str) -> dict[str, str | None]:
    """What a machine that joined says on its Node. Behind a router its address is nobody's business."""
    [route] = json.loads(network.run(["ip", "-json", "-4", "route", "get", first]))
    return {KEY: public_key(home), ADDRESS: None if "gateway" in route else route["prefsrc"]}


def _annotation(node: dict[str, Any], what: str) -> str:
    return str((node["metadata"].get("annotations") or {}).get(what, ""))


def keys(spec: Spec, nodes: Iterable[dict[str, Any]]) -> dict[str, str]:
    """Of the nodes on other machines that have one."""
    said = {node["metadata"]["name"]: _annotation(node, KEY) for node in nodes}
    return {name: key for name, key in said.items() if name not in spec.node_names and _FORM.fullmatch(key)}


def hub_interface(spec: Spec, keys: dict[str, str], granted: dict[str, IPv4Network]) -> WireGuardInterface:
    """The first machine's. Who claims another's key gives its own packets away, and takes none."""
    peers: dict[str, frozenset[str]] = {}
    for name, key in keys.items():
        if name in granted:
            peers[key] = peers.get(key, frozenset()) | {str(granted[name])}
    return WireGuardInterface(spec.host_address, peers)


def rules(spec: Spec, end: WireGuardInterface, plain: list[str]) -> list[str]:
    """What the first machine forwards for them, without the chain's name. ``plain``: where others are, who have no key.

    In the tunnel everybody sends in his own name. Outside of it a source proves nothing, so it lets nobody in.
    """
    link, refused = device(spec), "REJECT --reject-with icmp-admin-prohibited"
    sources = [f"-i {link}", f"-i {spec.bridge} -s {spec.subnet}", *(f"-s {source}" for source in plain)]
    found = [f"-i {link} -o {spec.bridge} -j ACCEPT"]
    for there in sorted({there for networks in end.peers.values() for there in networks}):
        found += [*(f"{source} -d {there} -j ACCEPT" for source in sources), f"-d {there} -j {refused}"]
    return found


def spoke_interface(
    spec: Spec, nodes: Collection[dict[str, Any]] = (), granted: Mapping[str, IPv4Network] = _NO_CIDRS
) -> WireGuardInterface:
    """That of a machine that joined."""
    [node], here = spec.node_names, spec.settings["joined"]
    first = here["wireguard"]
    peers, dial = {first["key"]: frozenset({spec.subnet})}, {first["key"]: f"{here['first']}:{first['port']}"}
    near = _neighbours(nodes, first["key"])
    for name in near.keys() & granted.keys() - {node} if node in near else ():
        key, address = near[name]
        peers[key], dial[key] = frozenset({str(granted[name])}), f"{address}:{port(spec)}"
    return WireGuardInterface(first["address"], peers, dial)


def _neighbours(nodes: Iterable[dict[str, Any]], first: str) -> dict[str, tuple[str, str]]:
    """Node -> key and address of those that reach each other without the first machine.

    Both ends have to agree on it, for nobody listens to a stranger who dials. So all judge by the same Nodes, and of themselves by the same
    rule. A key that two claim is for the first machine to sort out.
    """
    said = [(node["metadata"]["name"], _annotation(node, KEY), ipv4(_annotation(node, ADDRESS))) for node in nodes]
    claimed = Counter([first, *(key for _, key, _ in said)])
    return {name: (key, str(ip)) for name, key, ip in said if ip and _FORM.fullmatch(key) and claimed[key] == 1}


def parse_hub(said: Mapping[str, Any]) -> dict[str, Any]:
    """What a machine that joins keeps of the first one's ``key port``."""
    key, _, number = str(said["wireguard"]).partition(" ")
    if not _FORM.fullmatch(key) or not number.isdecimal():
        raise ClusterError("the cluster says nothing sensible of its WireGuard")
    return {"key": key, "port": int(number)}


def ensure(spec: Spec, home: Home, end: WireGuardInterface) -> None:
    """Make our end, and what leads from it to the others; what is so already is left alone."""
    name = device(spec)
    made = name not in network.all_links()
    if made:
        _make(name)
    if end.dial and not made and not _hub_responds(spec):  # to be told again is to dial again
        network.run(["wg", "set", name, "peer", spec.settings["joined"]["wireguard"]["key"], "remove"])
    if made or _configured_peers(name) != end.peers:
        network.run(["wg", "syncconf", name, "/dev/stdin"], _configuration(spec, home, end))
    network.run(["ip", "addr", "replace", f"{end.address}/32", "dev", name])
    network.run(["ip", "link", "set", name, "up"])
    _route(spec, {there for networks in end.peers.values() for there in networks})


def _make(name: str) -> None:
    try:
        network.run(["ip", "link", "add", name, "type", "wireguard"])
    except ClusterError:
        if shutil.which("wireguard-go") is None or not Path("/dev/net/tun").exists():
            raise ClusterError(
                "this machine's kernel has no WireGuard, and there is no wireguard-go in its place (Debian package wireguard-go)"
            ) from None
        network.run(["wireguard-go", name])


def _hub_responds(spec: Spec) -> bool:
    """Whether the first machine still knows us: one that was off does not, and by itself WireGuard notices after minutes."""
    inside, port = str(IPv4Network(spec.subnet)[1]), urlsplit(spec.settings["joined"]["server"]).port
    try:
        socket.create_connection((inside, port), timeout=_PROBE_TIMEOUT).close()
    except ConnectionRefusedError:
        return True
    except OSError:
        return False
    return True


def _configured_peers(name: str) -> dict[str, frozenset[str]]:
    lines = (line.split() for line in network.run(["wg", "show", name, "allowed-ips"]).splitlines())
    return {key: frozenset(networks) - {"(none)"} for key, *networks in lines}


def _configuration(spec: Spec, home: Home, end: WireGuardInterface) -> str:
    lines = ["[Interface]", f"PrivateKey = {(home.pki / 'wireguard.key').read_text().strip()}"]
    lines.append(f"ListenPort = {port(spec)}")
    for key, networks in end.peers.items():
        lines += ["[Peer]", f"PublicKey = {key}", f"AllowedIPs = {', '.join(sorted(networks))}"]
        lines += [f"Endpoint = {end.dial[key]}", f"PersistentKeepalive = {_KEEPALIVE}"] if key in end.dial else []
    return "\n".join([*lines, ""])


def _route(spec: Spec, wanted: set[str]) -> None:
    """A second route to each network leads nowhere: while the link is gone nothing travels in the open."""
    shown = json.loads(
        network.run(["ip", "-json", "-4", "route", "show", "root", spec.subnet, "proto", _PROTOCOL]) or "[]"
    )
    found = {(route["dst"], route.get("type") == "unreachable") for route in shown}
    for there, nowhere in found:
        if there not in wanted:
            network.run(["ip", "route", "del", *(["unreachable"] if nowhere else []), there, "proto", _PROTOCOL])
    for there in wanted:
        if (there, True) not in found:
            network.run(["ip", "route", "replace", "unreachable", there, "metric", "9999", "proto", _PROTOCOL])
        if (there, False) not in found:
            network.run(["ip", "route", "replace", there, "dev", device(spec), "proto", _PROTOCOL])


def remove(spec: Spec) -> None:
    _route(spec, set())
    if device(spec) in network.all_links():
        network.run(["ip", "link", "del", device(spec)])
