"""Lists and deletes the kernel's conntrack entries of UDP flows, for Services and for hostPorts.

The two netlink requests are encoded by hand. Layouts: linux/netfilter/nfnetlink_conntrack.h.
"""

import os
import socket
import struct
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

_NETLINK_NETFILTER = 12
_CTNETLINK = 1 << 8
_NEW = _CTNETLINK | 0
_GET = _CTNETLINK | 1
_DELETE = _CTNETLINK | 2
_REQUEST = 0x1
_ACK = 0x4
_DUMP = 0x300
_ERROR = 2
_DONE = 3
_ORIGINAL = 1
_REPLY = 2
_IP = 1
_PROTO = 2
_UDP = 17
_NOT_FOUND = 2
_NESTED = 0x3FFF

_HEADER = struct.Struct("=IHHII")
_FAMILY = struct.Struct("=BBH")
_ATTRIBUTE = struct.Struct("=HH")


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


class Conntrack:
    """A netlink client for this network namespace's conntrack table, for one IP family (4 or 6). Needs root."""

    def __init__(self, family: int = 4) -> None:
        self._family = _FAMILY.pack(socket.AF_INET if family == 4 else socket.AF_INET6, 0, 0)
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
        self._socket.settimeout(5)

    def __enter__(self) -> "Conntrack":
        return self

    def __exit__(self, *exc: object) -> None:
        self._socket.close()

    def udp_flows(self) -> list[Flow]:
        return [
            flow
            for body in self._request(_GET, _DUMP, self._family)
            if (flow := _flow(body[_FAMILY.size :])) is not None
        ]

    def forget(self, flow: Flow) -> None:
        """Delete a flow's conntrack entry; an entry that is already gone is not an error."""
        body = self._family + flow.key
        try:
            for _ in self._request(_DELETE, _ACK, body):
                pass
        except OSError as error:
            if error.errno != _NOT_FOUND:
                raise

    def _request(self, kind: int, flags: int, body: bytes) -> Iterator[bytes]:
        """Send a netlink request and yield the body of each reply message."""
        self._socket.send(_HEADER.pack(_HEADER.size + len(body), kind, _REQUEST | flags, 1, 0) + body)
        while True:
            data = self._socket.recv(1 << 20)
            while data:
                length, answer, _, _, _ = _HEADER.unpack_from(data)
                content = data[_HEADER.size : length]
                if answer == _DONE:
                    return
                if answer == _ERROR:
                    code = -int(struct.unpack_from("=i", content)[0])
                    if code:
                        raise OSError(code, f"conntrack: {os.strerror(code)}")
                    return
                yield content
                data = data[(length + 3) & ~3 :]


def _attributes(data: bytes) -> dict[int, bytes]:
    found = {}
    while len(data) >= _ATTRIBUTE.size:
        length, kind = _ATTRIBUTE.unpack_from(data)
        found[kind & _NESTED] = data[_ATTRIBUTE.size : length]
        data = data[(length + 3) & ~3 :]
    return found


def _address(tuple_: Mapping[int, bytes], *, source: bool) -> str:
    """Return a conntrack tuple's source or destination IP (attributes 1 and 2 for IPv4, 3 and 4 for IPv6)."""
    four = 1 if source else 2
    return socket.inet_ntoa(tuple_[four]) if four in tuple_ else socket.inet_ntop(socket.AF_INET6, tuple_[four + 2])


def _flow(body: bytes) -> Flow | None:
    attributes = _attributes(body)
    original = _attributes(attributes[_ORIGINAL])
    reply = _attributes(attributes[_REPLY])
    proto = _attributes(original[_PROTO])
    reply_proto = _attributes(reply[_PROTO])
    if proto[1] != bytes((_UDP,)):
        return None
    raw = attributes[_ORIGINAL]
    # The kernel requires NLA_F_NESTED in requests.
    key = _ATTRIBUTE.pack(_ATTRIBUTE.size + len(raw), _ORIGINAL | 0x8000) + raw
    return Flow(
        destination=_address(_attributes(original[_IP]), source=False),
        port=int.from_bytes(proto[3], "big"),
        answered_from=_address(_attributes(reply[_IP]), source=True),
        answered_port=int.from_bytes(reply_proto[2], "big"),
        key=key,
    )
