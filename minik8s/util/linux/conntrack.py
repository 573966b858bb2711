"""Reads and deletes the kernel's conntrack entries, for Services, hostPorts and rootless egress.

The netlink requests are encoded by hand. Layouts: linux/netfilter/nfnetlink_conntrack.h.
"""

import contextlib
import socket
import struct
from collections.abc import Mapping
from dataclasses import dataclass

from minik8s.util.linux.netlink import DUMP, NESTED, Netlink, attribute, attribute_list, attributes

_NETLINK_NETFILTER = 12
_CTNETLINK = 1 << 8

_GET = _CTNETLINK | 1
_DELETE = _CTNETLINK | 2

_CTA_TUPLE_ORIG = 1
_CTA_TUPLE_REPLY = 2
_CTA_TUPLE_IP = 1
_CTA_TUPLE_PROTO = 2
_CTA_IP_V4_SRC = 1
_CTA_IP_V4_DST = 2
_CTA_IP_V6_SRC = 3
_CTA_IP_V6_DST = 4
_CTA_PROTO_NUM = 1
_CTA_PROTO_SRC_PORT = 2
_CTA_PROTO_DST_PORT = 3

_TIMEOUT = 5

_FAMILY = struct.Struct("=BBH")

type _Address = tuple[str, int]


@dataclass(frozen=True, slots=True)
class Flow:
    """A UDP conntrack entry.

    ``destination`` and ``port`` are where the client sent its packets. ``answered_from`` and ``answered_port`` are
    the source of the replies: after DNAT, the endpoint. ``key`` is the encoded tuple by which the kernel deletes the
    entry.
    """

    destination: str
    port: int
    answered_from: str
    answered_port: int
    key: bytes


class Conntrack(Netlink):
    """A netlink client for this network namespace's conntrack table, for one IP family (4 or 6). Needs root."""

    def __init__(self, family: int = 4) -> None:
        super().__init__(_NETLINK_NETFILTER)
        self._family = _FAMILY.pack(socket.AF_INET if family == 4 else socket.AF_INET6, 0, 0)
        self._socket.settimeout(_TIMEOUT)

    def original_udp_addresses(self, client: _Address, server: _Address) -> tuple[_Address, _Address]:
        return self.original_addresses(socket.IPPROTO_UDP, client, server)

    def original_addresses(self, ip_protocol: int, client: _Address, server: _Address) -> tuple[_Address, _Address]:
        """Return the source and the destination that an IPv4 flow had before NAT, given those that the server sees.

        Raises FileNotFoundError if there is no such flow.
        """
        addresses = attribute(_CTA_IP_V4_SRC, socket.inet_aton(server[0]))
        addresses += attribute(_CTA_IP_V4_DST, socket.inet_aton(client[0]))
        protocol = attribute(_CTA_PROTO_NUM, bytes([ip_protocol]))
        protocol += attribute(_CTA_PROTO_SRC_PORT, server[1].to_bytes(2))
        protocol += attribute(_CTA_PROTO_DST_PORT, client[1].to_bytes(2))
        reply = attribute(_CTA_TUPLE_IP | NESTED, addresses) + attribute(_CTA_TUPLE_PROTO | NESTED, protocol)
        [(_, entry)] = self._request(_GET, 0, self._family + attribute(_CTA_TUPLE_REPLY | NESTED, reply), "conntrack")
        original = next(value for kind, value in attribute_list(entry[_FAMILY.size :]) if kind == _CTA_TUPLE_ORIG)
        parts = attributes(original)
        ips = attributes(parts[_CTA_TUPLE_IP])
        ports = attributes(parts[_CTA_TUPLE_PROTO])
        source = (socket.inet_ntoa(ips[_CTA_IP_V4_SRC]), int.from_bytes(ports[_CTA_PROTO_SRC_PORT]))
        return source, (socket.inet_ntoa(ips[_CTA_IP_V4_DST]), int.from_bytes(ports[_CTA_PROTO_DST_PORT]))

    def udp_flows(self) -> list[Flow]:
        flows = (_flow(body[_FAMILY.size :]) for _, body in self._request(_GET, DUMP, self._family, "conntrack"))
        return [flow for flow in flows if flow is not None]

    def forget(self, flow: Flow) -> None:
        """Delete a flow's conntrack entry; an entry that is already gone is not an error."""
        with contextlib.suppress(FileNotFoundError):
            self._request(_DELETE, 0, self._family + flow.key, "conntrack")


def _address(addresses: Mapping[int, bytes], ipv4_kind: int, ipv6_kind: int) -> str:
    if ipv4_kind in addresses:
        return socket.inet_ntoa(addresses[ipv4_kind])
    return socket.inet_ntop(socket.AF_INET6, addresses[ipv6_kind])


def _flow(body: bytes) -> Flow | None:
    """Decode a conntrack entry; return None unless it is UDP."""
    entry = attributes(body)
    original = attributes(entry[_CTA_TUPLE_ORIG])
    original_protocol = attributes(original[_CTA_TUPLE_PROTO])
    if original_protocol[_CTA_PROTO_NUM] != bytes([socket.IPPROTO_UDP]):
        return None
    reply = attributes(entry[_CTA_TUPLE_REPLY])
    reply_protocol = attributes(reply[_CTA_TUPLE_PROTO])
    return Flow(
        destination=_address(attributes(original[_CTA_TUPLE_IP]), _CTA_IP_V4_DST, _CTA_IP_V6_DST),
        port=int.from_bytes(original_protocol[_CTA_PROTO_DST_PORT], "big"),
        answered_from=_address(attributes(reply[_CTA_TUPLE_IP]), _CTA_IP_V4_SRC, _CTA_IP_V6_SRC),
        answered_port=int.from_bytes(reply_protocol[_CTA_PROTO_SRC_PORT], "big"),
        key=attribute(_CTA_TUPLE_ORIG | NESTED, entry[_CTA_TUPLE_ORIG]),
    )
