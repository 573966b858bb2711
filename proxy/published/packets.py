"""The few packets that the relay writes itself: a SYN's copy, its refusal, and ICMP's errors and echo replies."""

import contextlib
import errno
import functools
import socket
import struct
from dataclasses import dataclass
from typing import Self

from minik8s.proxy.userspace.relay import Address
from minik8s.proxy.userspace.wildcard import IP_PKTINFO, PKTINFO

SYN = 0x02
RST = 0x04
ACK = 0x10
FLAGS_OFFSET = 13
SEQUENCE_NUMBER = slice(4, 8)
ECHO_REQUEST = 8

_TCP_CHECKSUM_OFFSET = 16
_IP_CHECKSUM_OFFSET = 10
_ICMP_CHECKSUM_OFFSET = 2
_IP_HEADER_BYTES = 20
_VERSION_AND_LENGTH = 0x45
_TTL = 64
_SHORTEST_TCP_HEADER = 5 << 4
_ICMP_HEADER_BYTES = 8
_ECHO_REPLY = 0
_ICMP_UNREACHABLE = 3
#: The ICMP code that gives a client each error. A firewall's refusal is "administratively prohibited".
_ICMP_CODES = {
    errno.ENETUNREACH: 0,
    errno.EHOSTUNREACH: 1,
    errno.ENOPROTOOPT: 2,
    errno.ECONNREFUSED: 3,
    errno.EHOSTDOWN: 7,
    errno.EACCES: 13,
    errno.EPERM: 13,
}
#: The socket option that names the ICMP types which a raw socket does not receive.
_SOL_RAW = 255
_ICMP_FILTER = 1

type Ancillary = list[tuple[int, int, bytes]]


def addresses_of(packet: bytes) -> tuple[str, str]:
    """Return an IPv4 packet's source and destination."""
    return socket.inet_ntoa(packet[12:16]), socket.inet_ntoa(packet[16:20])


def parse_tcp(packet: bytes) -> tuple[Address, Address, bytes]:
    """Return an IPv4 packet's source, its destination, and its TCP segment."""
    segment = packet[(packet[0] & 0xF) * 4 :]
    source_port, destination_port = struct.unpack_from("!HH", segment)
    return (socket.inet_ntoa(packet[12:16]), source_port), (socket.inet_ntoa(packet[16:20]), destination_port), segment


def tcp_packet(source: Address, destination: Address, segment: bytes) -> bytes:
    """Return an IPv4 packet with the TCP ``segment``, whose ports and checksum are replaced."""
    addresses = socket.inet_aton(source[0]) + socket.inet_aton(destination[0])
    pseudo_header = addresses + struct.pack("!HH", socket.IPPROTO_TCP, len(segment))
    head = struct.pack("!HH", source[1], destination[1]) + segment[4:_TCP_CHECKSUM_OFFSET]
    tail = segment[_TCP_CHECKSUM_OFFSET + 2 :]
    checksum = _checksum(pseudo_header + head + tail)
    return _ip_header(socket.IPPROTO_TCP, addresses, len(segment)) + head + checksum + tail


def refusal(syn: bytes) -> bytes:
    """Return the segment with which a closed port answers the segment ``syn``, without its ports."""
    acknowledged = (int.from_bytes(syn[SEQUENCE_NUMBER]) + 1) % (1 << 32)
    return struct.pack("!8xIBB6x", acknowledged, _SHORTEST_TCP_HEADER, RST | ACK)


@functools.lru_cache(maxsize=256)
def sent_from(address: str) -> Ancillary:
    """Return the ancillary data that sets a packet's source, by which conntrack recognizes a reply."""
    return [(socket.SOL_IP, IP_PKTINFO, PKTINFO.pack(0, socket.inet_aton(address), bytes(4)))]


def icmp_socket(*types: int) -> socket.socket:
    """Return a raw ICMP socket that receives only messages of these types, among the first 32."""
    sock = socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMP)
    sock.setsockopt(_SOL_RAW, _ICMP_FILTER, ~sum(1 << number for number in types))
    return sock


@dataclass(frozen=True, slots=True)
class EchoRequest:
    """A ping: its IPv4 header, and its ICMP message."""

    header: bytes
    message: bytes

    @classmethod
    def parse(cls, packet: bytes) -> Self | None:
        """Return the echo request in an IPv4 packet of ICMP, or None if it holds something else."""
        length = (packet[0] & 0xF) * 4
        message = packet[length:]
        is_request = len(message) >= _ICMP_HEADER_BYTES and message[0] == ECHO_REQUEST
        return cls(packet[:length], message) if is_request else None

    @property
    def source(self) -> str:
        return socket.inet_ntoa(self.header[12:16])

    @property
    def destination(self) -> str:
        return socket.inet_ntoa(self.header[16:20])

    def reply(self, received: bytes) -> bytes:
        """Return the reply ``received`` with this request's identifier, which the machine's socket had replaced."""
        message = struct.pack("!B3x", _ECHO_REPLY) + self.message[4:6] + received[6:]
        return _with_checksum(message, _ICMP_CHECKSUM_OFFSET)

    def unreachable(self, error: int | None) -> bytes | None:
        """Return the message that gives the sender the errno ``error``, or None if ICMP has none."""
        if error not in _ICMP_CODES:
            return None
        return _unreachable(_ICMP_CODES[error], self.header + self.message[:_ICMP_HEADER_BYTES])


class IcmpSender:
    """Tells clients in this network namespace that their destination is unreachable (RFC 792)."""

    def __init__(self) -> None:
        self._socket = icmp_socket()

    def close(self) -> None:
        self._socket.close()

    def report(self, error: int | None, protocol: int, client: Address, relay: Address, rest: bytes) -> None:
        """Give a client the errno ``error``, if ICMP has it. ``rest`` is the four bytes after its packet's ports."""
        if error not in _ICMP_CODES:
            return
        quoted = struct.pack("!HH", client[1], relay[1]) + rest
        header = _ip_header(protocol, socket.inet_aton(client[0]) + socket.inet_aton(relay[0]), len(quoted))
        quoted = _with_checksum(header, _IP_CHECKSUM_OFFSET) + quoted
        with contextlib.suppress(OSError):  # the client's next packet has another chance
            self._socket.sendmsg([_unreachable(_ICMP_CODES[error], quoted)], sent_from(relay[0]), 0, client)


def protocol_unreachable(packet: bytes) -> bytes:
    """Return the ICMP message that tells an IPv4 packet's sender that its protocol is not spoken."""
    return _unreachable(_ICMP_CODES[errno.ENOPROTOOPT], packet)


def _unreachable(code: int, quoted: bytes) -> bytes:
    return _with_checksum(struct.pack("!BB6x", _ICMP_UNREACHABLE, code) + quoted, _ICMP_CHECKSUM_OFFSET)


def _ip_header(protocol: int, addresses: bytes, payload_bytes: int) -> bytes:
    """Return an IPv4 header without its checksum, which the kernel adds to a packet that it sends."""
    return struct.pack("!BxH4xBB2x", _VERSION_AND_LENGTH, _IP_HEADER_BYTES + payload_bytes, _TTL, protocol) + addresses


def _with_checksum(packet: bytes, offset: int) -> bytes:
    return packet[:offset] + _checksum(packet) + packet[offset + 2 :]


def _checksum(data: bytes) -> bytes:
    """Return the Internet checksum. The one's complement sum of 16-bit words is the value modulo 65535."""
    return (-int.from_bytes(data + bytes(len(data) % 2)) % 0xFFFF).to_bytes(2)
