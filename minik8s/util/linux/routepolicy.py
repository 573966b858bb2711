"""Reads policy routing over rtnetlink: the rules, the tables that they select, and the kernel's choice for an address.

VPNs keep their routes in tables of their own, which ``ip route`` does not list. Layouts: linux/fib_rules.h.
"""

import socket
import struct
import sys
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from minik8s.util.linux.netlink import DUMP, Netlink, attribute, attributes
from minik8s.util.linux.rtnetlink import LOCAL, UNICAST, UNREACHABLE, Network, Route

MAIN_TABLE = 254
LOCAL_TABLE = 255

_FAMILIES = {4: socket.AF_INET, 6: socket.AF_INET6}
_GETROUTE = 26
_GETRULE = 34
#: ``rtmsg`` and ``fib_rule_hdr``: family, prefix lengths, TOS, table, protocol, scope, type or action, flags.
_HEADER = struct.Struct("=BBBBBBBBI")
#: Rules have the same numbers for a destination and a table.
_RTA_DST = 1
_RTA_OIF = 4
_RTA_TABLE = 15
_RTM_F_LOOKUP_TABLE = 0x1000
_FIB_RULE_INVERT = 2
_FR_ACT_TO_TBL = 1
#: The actions ``blackhole``, ``unreachable`` and ``prohibit``.
_REFUSALS = (6, 7, 8)
#: A route of this type sends the lookup on to the next rule.
_THROW = 9


class _Entry(NamedTuple):
    route: Route
    flags: int


class RoutePolicy(Netlink):
    """A netlink client for the network namespace in which it was opened. It needs no privileges."""

    def __init__(self) -> None:
        super().__init__(socket.NETLINK_ROUTE)

    def routes(self, version: int) -> list[Route]:
        """List the routes of every table that a rule selects, without their gateways; of ``local``, the addresses.

        A rule that refuses a destination, or sends it to a table of its own, counts as a route too.
        """
        try:
            rules = self._dump(_GETRULE, version)
        except OSError:  # a kernel without policy routing
            rules = []
        tables = {MAIN_TABLE, LOCAL_TABLE} | {rule.table for rule, _ in rules if rule.kind == _FR_ACT_TO_TBL}
        routes = [
            route
            for route, _ in self._dump(_GETROUTE, version)
            if route.table in tables and route.kind != _THROW and (route.table != LOCAL_TABLE or route.kind == LOCAL)
        ]
        for rule, flags in rules:
            if flags & _FIB_RULE_INVERT or not rule.network.prefixlen:
                continue
            if rule.kind in _REFUSALS:
                routes.append(Route(rule.network, None, 0, 0, UNREACHABLE))
            elif rule.kind == _FR_ACT_TO_TBL and rule.table not in (MAIN_TABLE, LOCAL_TABLE):
                routes.append(Route(rule.network, None, 0, 0, UNICAST, table=rule.table))
        return routes

    def lookup(self, address: str) -> Route:
        """Return the route that a packet to ``address`` takes, as ``ip route get`` does. Raises OSError if none."""
        target = ip_address(address)
        body = _HEADER.pack(_FAMILIES[target.version], target.max_prefixlen, 0, 0, 0, 0, 0, 0, _RTM_F_LOOKUP_TABLE)
        [(_, reply)] = self._request(_GETROUTE, 0, body + attribute(_RTA_DST, target.packed), f"route to {address}")
        return _parse(reply, target.version).route

    def _dump(self, request: int, version: int) -> list[_Entry]:
        family = _FAMILIES[version]
        replies = self._request(request, DUMP, _HEADER.pack(family, 0, 0, 0, 0, 0, 0, 0, 0), "list routes and rules")
        return [_parse(reply, version) for _, reply in replies if reply[0] == family]


def _parse(data: bytes, version: int) -> _Entry:
    _family, prefix, _source, _tos, table, protocol, _scope, kind, flags = _HEADER.unpack_from(data)
    values = attributes(data[_HEADER.size :])
    destination = values.get(_RTA_DST, bytes(4 if version == 4 else 16))
    network: Network = ip_network((destination, prefix), strict=False)
    index = int.from_bytes(values.get(_RTA_OIF, b""), sys.byteorder)
    table = int.from_bytes(values.get(_RTA_TABLE, bytes([table])), sys.byteorder)
    return _Entry(Route(network, None, index, protocol, kind, table=table), flags)
