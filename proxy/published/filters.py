"""Socket filters in classic BPF, which decide what a socket receives. Layouts: linux/filter.h.

A filter on a TCP socket sees the TCP header first, and one on a raw socket the IP header.
"""

import contextlib
import ctypes
import socket
import struct

from minik8s.proxy.published.packets import ACK, FLAGS_OFFSET, RST, SYN

#: The packet mark of a SYN that the relay lets in. A mark does not cross network namespaces.
ADMITTED = 1 << 28

_SO_ATTACH_FILTER = 26
_SO_DETACH_FILTER = 27
#: ``IP_MINTTL`` and ``IPV6_MINHOPCOUNT``, with their levels.
_MIN_TTL = {socket.AF_INET: (socket.IPPROTO_IP, 21), socket.AF_INET6: (socket.IPPROTO_IPV6, 73)}
_MAX_TTL = 255

_LOAD_WORD = 0x20
_LOAD_BYTE = 0x30
_LOAD_PAYLOAD_HALF = 0x48
_LOAD_PAYLOAD_BYTE = 0x50
_FIND_PAYLOAD = 0xB1
_AND = 0x54
_IF_EQUAL = 0x15
_IF_ANY_BIT = 0x45
_RETURN = 0x06
#: ``SKF_AD_OFF + SKF_AD_MARK``
_MARK_OFFSET = 0xFFFFF000 + 20
_DESTINATION_PORT_OFFSET = 2

#: An operation, how many instructions to skip if its condition holds, how many if not, and the operand.
type _Instruction = tuple[int, int, int, int]
_PASS = (_RETURN, 0, 0, 0xFFFFFFFF)
_DROP = (_RETURN, 0, 0, 0)


def pass_waiting_syns(raw: socket.socket, port: int) -> None:
    """Let a raw socket receive only the SYNs to ``port`` that are not yet admitted."""
    _attach(
        raw,
        (_FIND_PAYLOAD, 0, 0, 0),
        (_LOAD_PAYLOAD_BYTE, 0, 0, FLAGS_OFFSET),
        (_AND, 0, 0, SYN | ACK | RST),
        (_IF_EQUAL, 0, 5, SYN),
        (_LOAD_PAYLOAD_HALF, 0, 0, _DESTINATION_PORT_OFFSET),
        (_IF_EQUAL, 0, 3, port),
        (_LOAD_WORD, 0, 0, _MARK_OFFSET),
        (_IF_EQUAL, 1, 0, ADMITTED),
        _PASS,
        _DROP,
    )


def drop_waiting_syns(listener: socket.socket) -> None:
    """Let a listener ignore the SYNs that are not yet admitted."""
    _attach(
        listener,
        (_LOAD_BYTE, 0, 0, FLAGS_OFFSET),
        (_IF_ANY_BIT, 0, 2, SYN),
        (_LOAD_WORD, 0, 0, _MARK_OFFSET),
        (_IF_EQUAL, 0, 1, ADMITTED),
        _PASS,
        _DROP,
    )


def mute(sock: socket.socket) -> None:
    """Let a connection ignore its peer's packets, but for a reset if that is allowed."""
    try:
        _attach(sock, (_LOAD_BYTE, 0, 0, FLAGS_OFFSET), (_IF_ANY_BIT, 0, 1, RST), _PASS, _DROP)
    except PermissionError:  # recent kernels want CAP_NET_ADMIN. Anyone may demand a TTL that no peer has (RFC 5082).
        sock.setsockopt(*_MIN_TTL[sock.family], _MAX_TTL)


def unmute(sock: socket.socket) -> None:
    sock.setsockopt(*_MIN_TTL[sock.family], 0)
    with contextlib.suppress(FileNotFoundError):  # it has no filter
        sock.setsockopt(socket.SOL_SOCKET, _SO_DETACH_FILTER, 0)


def _attach(sock: socket.socket, *program: _Instruction) -> None:
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in program))
    sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(program), ctypes.addressof(code)))
