"""Configures links, addresses and routes for node and pod networks over rtnetlink, without the ``ip`` command.

pyroute2 is not used because importing it costs every kubelet 0.3 s and 12 MB, and its sockets do not open on uvloop.
Each request is one datagram with one answer and takes tens of microseconds, so the calls are synchronous. Layouts:
linux/rtnetlink.h, linux/if_link.h, linux/veth.h; man 7 rtnetlink.
"""

import contextlib
import errno
import os
import socket
import struct
from dataclasses import dataclass
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv4Network,
    IPv6Address,
    IPv6Interface,
    IPv6Network,
    ip_address,
    ip_interface,
    ip_network,
)

from minik8s.util.linux.netlink import CREATE, DUMP, EXCL, NESTED, REPLACE, Netlink, attribute, attributes

type Address = IPv4Address | IPv6Address
type Interface = IPv4Interface | IPv6Interface
type Network = IPv4Network | IPv6Network

_FAMILIES = {4: socket.AF_INET, 6: socket.AF_INET6}
_NEWLINK = 16
_DELLINK = 17
_GETLINK = 18
_SETLINK = 19
_NEWADDR = 20
_DELADDR = 21
_GETADDR = 22
_NEWROUTE = 24
_DELROUTE = 25
_GETROUTE = 26
_NEWRULE = 32

_IFLA_ADDRESS = 1
_IFLA_IFNAME = 3
_IFLA_MTU = 4
_IFLA_MASTER = 10
_IFLA_LINKINFO = 18
_IFLA_NET_NS_FD = 28
_IFLA_INFO_KIND = 1
_IFLA_INFO_DATA = 2
_VETH_INFO_PEER = 1
_IFLA_PROTINFO = 12
_IFLA_BRPORT_MODE = 4
_IFLA_IFALIAS = 20
_IFLA_BR_FORWARD_DELAY = 1
_IFA_ADDRESS = 1
_IFA_LOCAL = 2
_RTA_DST = 1
_RTA_OIF = 4
_RTA_GATEWAY = 5
_RTA_PRIORITY = 6
_RTA_PREFSRC = 7
_RTA_MULTIPATH = 9
_RTA_TABLE = 15
_FRA_IIFNAME = 3
_FRA_PRIORITY = 6
_FRA_FWMARK = 10
_FRA_TABLE = 15
_FRA_IP_PROTO = 22
_FRA_DPORT_RANGE = 24
_FR_ACT_TO_TBL = 1
_IFF_UP = 1
#: Skip duplicate address detection: it would make an IPv6 address unusable for a second, and we assign the addresses.
_IFA_F_NODAD = 2
_RT_TABLE_MAIN = 254
_SCOPE_UNIVERSE = 0
_SCOPE_LINK = 253
_SCOPE_HOST = 254
_SCOPE_ANY = 255
#: Route types, and the protocol that ``ip route add`` sets.
UNICAST = 1
LOCAL = 2
UNREACHABLE = 7
BOOT = 3
_RT_TABLE_LOCAL = 255
_RTNH_F_ONLINK = 4

#: ``ifinfomsg``: family, type, index, flags, and the mask of the flags to change.
_LINK = struct.Struct("=BxHiII")
#: ``ifaddrmsg``: family, prefix length, flags, scope, link index.
_ADDRESS = struct.Struct("=BBBBi")
#: ``rtmsg``: family, destination and source prefix lengths, TOS, table, protocol, scope, type, flags.
_ROUTE = struct.Struct("=BBBBBBBBI")
#: ``rtnexthop``: length, flags, weight, link index.
_NEXT_HOP = struct.Struct("=HBBi")


@dataclass(slots=True)
class Link:
    index: int
    name: str
    mtu: int = 0
    master: int = 0
    up: bool = False
    alias: str = ""


@dataclass(slots=True, frozen=True)
class Route:
    """A routing table entry. ``protocol`` identifies its creator (``proto`` in ``ip route``), so that other programs'
    routes are left alone.
    """

    network: Network
    gateway: Address | None
    index: int
    protocol: int
    kind: int = UNICAST
    #: Equal-cost next hops, in place of ``gateway``.
    hops: tuple[Address, ...] = ()
    table: int = _RT_TABLE_MAIN
    #: Of several routes to one network, the lowest metric wins. It is written, but not read back.
    metric: int = 0
    #: The source address for sockets that have chosen none. It is written, but not read back.
    source: Address | None = None


def _number(value: int) -> bytes:
    return struct.pack("=I", value)


def _link_header(index: int = 0, *, flags: int = 0, change: int = 0, family: int = socket.AF_UNSPEC) -> bytes:
    return _LINK.pack(family, 0, index, flags, change)


def _link_name(name: str) -> bytes:
    return attribute(_IFLA_IFNAME, name.encode() + b"\0")


def _scope(route: Route) -> int:
    if route.kind == LOCAL:
        return _SCOPE_HOST
    is_direct = route.kind == UNICAST and not (route.gateway or route.hops)
    return _SCOPE_LINK if is_direct else _SCOPE_UNIVERSE


class Rtnetlink(Netlink):
    """A netlink client for the links, addresses and routes of the network namespace in which it was opened."""

    def __init__(self) -> None:
        super().__init__(socket.NETLINK_ROUTE)

    # Links

    @staticmethod
    def _link(data: bytes) -> Link:
        _family, _type, index, flags, _change = _LINK.unpack_from(data)
        values = attributes(data[_LINK.size :])
        name = values[_IFLA_IFNAME].rstrip(b"\0").decode()
        mtu = int.from_bytes(values.get(_IFLA_MTU, b""), "little")
        master = int.from_bytes(values.get(_IFLA_MASTER, b""), "little")
        alias = os.fsdecode(values.get(_IFLA_IFALIAS, b"").rstrip(b"\0"))
        return Link(index, name, mtu, master, bool(flags & _IFF_UP), alias)

    def link(self, name: str) -> Link | None:
        body = _link_header() + _link_name(name)
        try:
            [(_kind, reply), *_] = self._request(_GETLINK, 0, body, f"look up link {name}")
        except OSError as error:
            if error.errno == errno.ENODEV:
                return None
            raise
        return self._link(reply)

    def links(self) -> list[Link]:
        replies = self._request(_GETLINK, DUMP, _link_header(), "list links")
        return [self._link(body) for _kind, body in replies]

    def add_bridge(self, name: str) -> Link:
        no_delay = attribute(_IFLA_INFO_DATA, attribute(_IFLA_BR_FORWARD_DELAY, _number(0)))
        return self._add_link(name, "bridge", no_delay)

    def add_dummy(self, name: str) -> Link:
        return self._add_link(name, "dummy")

    def _add_link(self, name: str, kind: str, data: bytes = b"") -> Link:
        """Create a link unless it exists, and return it."""
        info = attribute(_IFLA_INFO_KIND, kind.encode()) + data
        body = _link_header() + _link_name(name) + attribute(_IFLA_LINKINFO, info)
        try:
            self._request(_NEWLINK, CREATE | EXCL, body, f"add {kind} {name}")
        except FileExistsError:
            pass
        link = self.link(name)
        assert link is not None
        return link

    def add_veth(self, name: str, peer: str, peer_namespace: int, *, mtu: int, master: int) -> None:
        """Create a veth pair. The end ``name`` stays in this network namespace, up and attached to the bridge with
        index ``master``. The end ``peer`` goes into the namespace whose file descriptor is ``peer_namespace``.
        """
        mtu_attribute = attribute(_IFLA_MTU, _number(mtu))
        peer_attributes = _link_header() + _link_name(peer) + mtu_attribute
        peer_attributes += attribute(_IFLA_NET_NS_FD, _number(peer_namespace))
        info = attribute(_IFLA_INFO_KIND, b"veth")
        info += attribute(_IFLA_INFO_DATA, attribute(_VETH_INFO_PEER, peer_attributes))
        body = _link_header(flags=_IFF_UP, change=_IFF_UP) + _link_name(name) + mtu_attribute
        body += attribute(_IFLA_MASTER, _number(master)) + attribute(_IFLA_LINKINFO, info)
        self._request(_NEWLINK, CREATE | EXCL, body, f"add veth pair {name}")

    def send_back(self, index: int) -> None:
        """Enable hairpin mode on a bridge port, so that frames may leave by the port they arrived on."""
        mode = attribute(_IFLA_PROTINFO | NESTED, attribute(_IFLA_BRPORT_MODE, b"\1"))
        self._request(_SETLINK, 0, _link_header(index, family=socket.AF_BRIDGE) + mode, f"set the mode of port {index}")

    def set_up(self, index: int, *, mtu: int = 0, address: bytes = b"", master: int = 0) -> None:
        body = _link_header(index, flags=_IFF_UP, change=_IFF_UP)
        if master:
            body += attribute(_IFLA_MASTER, _number(master))
        if mtu:
            body += attribute(_IFLA_MTU, _number(mtu))
        if address:
            body += attribute(_IFLA_ADDRESS, address)
        self._request(_NEWLINK, 0, body, f"set link {index} up")

    def set_down(self, index: int) -> None:
        """Take a link down. The other end of a veth pair loses its carrier, but keeps its addresses and routes."""
        self._request(_NEWLINK, 0, _link_header(index, change=_IFF_UP), f"set link {index} down")

    def set_alias(self, index: int, alias: str) -> None:
        body = _link_header(index) + attribute(_IFLA_IFALIAS, os.fsencode(alias))
        self._request(_NEWLINK, 0, body, f"set the alias of link {index}")

    def delete_link(self, name: str) -> bool:
        """Delete a link by name; return whether it existed."""
        body = _link_header() + _link_name(name)
        try:
            self._request(_DELLINK, 0, body, f"delete link {name}")
        except OSError as error:
            if error.errno == errno.ENODEV:
                return False
            raise
        return True

    # Addresses

    def addresses(self, version: int = 4) -> list[tuple[int, Interface]]:
        """List ``(link index, address with prefix)`` for all addresses of an IP version."""
        addresses = []
        body = _ADDRESS.pack(_FAMILIES[version], 0, 0, 0, 0)
        for _kind, data in self._request(_GETADDR, DUMP, body, "list addresses"):
            family, prefix, _flags, _scope, index = _ADDRESS.unpack_from(data)
            values = attributes(data[_ADDRESS.size :])
            local = values.get(_IFA_LOCAL) or values.get(_IFA_ADDRESS)
            if family == _FAMILIES[version] and local:
                addresses.append((index, ip_interface((local, prefix))))
        return addresses

    def add_address(self, index: int, address: Interface) -> bool:
        """Add an address to a link; return False if it was there already."""
        body = self._address(index, address)
        try:
            self._request(_NEWADDR, CREATE | EXCL, body, f"add address {address}")
        except FileExistsError:
            return False
        return True

    def delete_address(self, index: int, address: Interface) -> None:
        self._request(_DELADDR, 0, self._address(index, address), f"delete address {address}")

    @staticmethod
    def _address(index: int, address: Interface) -> bytes:
        flags = _IFA_F_NODAD if address.version == 6 else 0
        body = _ADDRESS.pack(_FAMILIES[address.version], address.network.prefixlen, flags, 0, index)
        return body + attribute(_IFA_LOCAL, address.ip.packed) + attribute(_IFA_ADDRESS, address.ip.packed)

    # Routes

    def routes(self, version: int = 4, *, all_kinds: bool = False) -> list[Route]:
        """List the main table's routes of an IP version: only unicast routes, unless ``all_kinds`` is set."""
        routes = []
        unspecified = bytes(4 if version == 4 else 16)
        body = _ROUTE.pack(_FAMILIES[version], 0, 0, 0, 0, 0, 0, 0, 0)
        for _kind, data in self._request(_GETROUTE, DUMP, body, "list routes"):
            family, prefix, _src, _tos, table, protocol, _scope, kind, _flags = _ROUTE.unpack_from(data)
            values = attributes(data[_ROUTE.size :])
            table = int.from_bytes(values.get(_RTA_TABLE, bytes([table])), "little")
            if family != _FAMILIES[version] or table != _RT_TABLE_MAIN or not (all_kinds or kind == UNICAST):
                continue
            network = ip_network((values.get(_RTA_DST, unspecified), prefix))
            gateway = ip_address(values[_RTA_GATEWAY]) if _RTA_GATEWAY in values else None
            index = int.from_bytes(values.get(_RTA_OIF, b""), "little")
            routes.append(Route(network, gateway, index, protocol, kind))
        return routes

    def put_route(self, route: Route) -> None:
        """Add a route, replacing any route to the same network."""
        action = f"route to {route.network} via {route.gateway or f'link {route.index}'}"
        self._request(_NEWROUTE, CREATE | REPLACE, self._route(route), action)

    def delete_route(self, route: Route) -> None:
        try:
            self._request(_DELROUTE, 0, self._route(route), f"delete the route to {route.network}")
        except ProcessLookupError:  # ESRCH: gone
            pass

    def flush_routes(self, network: Network) -> None:
        """Delete every route to exactly ``network`` from the main table, whatever its type and next hops."""
        body = _ROUTE.pack(_FAMILIES[network.version], network.prefixlen, 0, 0, _RT_TABLE_MAIN, 0, _SCOPE_ANY, 0, 0)
        body += attribute(_RTA_DST, network.network_address.packed)
        with contextlib.suppress(ProcessLookupError):  # ESRCH: none is left
            while True:
                self._request(_DELROUTE, 0, body, f"delete the routes to {network}")

    def add_output_rule(self, table: int, priority: int, protocol: int, port: int = 0) -> None:
        """Route locally generated IPv4 packets of an IP ``protocol`` (and destination ``port``) by ``table``."""
        body = _ROUTE.pack(socket.AF_INET, 0, 0, 0, table, 0, 0, _FR_ACT_TO_TBL, 0)  # fib_rule_hdr has the same layout
        body += attribute(_FRA_IIFNAME, b"lo\0") + attribute(_FRA_PRIORITY, _number(priority))
        body += attribute(_FRA_IP_PROTO, bytes([protocol]))
        if port:
            body += attribute(_FRA_DPORT_RANGE, struct.pack("=HH", port, port))
        self._request(_NEWRULE, CREATE | EXCL, body, f"add routing rule {priority}")

    def add_protocol_rule(self, table: int, priority: int, protocol: int) -> None:
        """Route all IPv4 packets of an IP ``protocol`` by ``table``."""
        body = _ROUTE.pack(socket.AF_INET, 0, 0, 0, table, 0, 0, _FR_ACT_TO_TBL, 0)
        body += attribute(_FRA_PRIORITY, _number(priority)) + attribute(_FRA_IP_PROTO, bytes([protocol]))
        self._request(_NEWRULE, CREATE | EXCL, body, f"add routing rule {priority}")

    def add_mark_rule(self, version: int, mark: int, table: int, priority: int) -> None:
        """Route the packets of an IP version that have a firewall ``mark`` by ``table``."""
        body = _ROUTE.pack(_FAMILIES[version], 0, 0, 0, 0, 0, 0, _FR_ACT_TO_TBL, 0)
        body += attribute(_FRA_FWMARK, _number(mark)) + attribute(_FRA_TABLE, _number(table))
        body += attribute(_FRA_PRIORITY, _number(priority))
        self._request(_NEWRULE, CREATE | EXCL, body, f"add routing rule {priority}")

    @staticmethod
    def _route(route: Route) -> bytes:
        scope = _scope(route)
        table = _RT_TABLE_LOCAL if route.kind == LOCAL and route.table == _RT_TABLE_MAIN else route.table
        flags = _RTNH_F_ONLINK if route.gateway and route.index else 0
        family = _FAMILIES[route.network.version]
        bits = route.network.prefixlen
        body = _ROUTE.pack(family, bits, 0, 0, 0, route.protocol, scope, route.kind, flags)
        body += attribute(_RTA_TABLE, _number(table))  # the header has room for only the first 255
        if route.hops:
            gateways = [attribute(_RTA_GATEWAY, hop.packed) for hop in route.hops]
            hops = (_NEXT_HOP.pack(_NEXT_HOP.size + len(gateway), 0, 0, 0) + gateway for gateway in gateways)
            body += attribute(_RTA_MULTIPATH, b"".join(hops))
        if route.network.prefixlen:
            body += attribute(_RTA_DST, route.network.network_address.packed)
        if route.gateway:
            body += attribute(_RTA_GATEWAY, route.gateway.packed)
        if route.index:
            body += attribute(_RTA_OIF, _number(route.index))
        if route.source:
            body += attribute(_RTA_PREFSRC, route.source.packed)
        if route.metric:
            body += attribute(_RTA_PRIORITY, _number(route.metric))
        return body
