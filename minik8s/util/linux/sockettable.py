"""Parses the kernel's tables of sockets: ``/proc/net/tcp``, ``tcp6``, ``udp`` and ``udp6``."""

import ipaddress
import struct
from collections.abc import Iterator

#: States. A UDP socket that is bound and not connected is in TCP_CLOSE.
SYN_SENT = "02"
CLOSE = "07"
LISTEN = "0A"


def _endpoint(text: str) -> tuple[str, int]:
    """Decode ``ADDRESS:PORT``, in which the address is hexadecimal 32-bit words in the machine's byte order."""
    words, _, port = text.partition(":")
    packed = b"".join(struct.pack("=I", int(words[start : start + 8], 16)) for start in range(0, len(words), 8))
    address = ipaddress.ip_address(packed)
    return str(getattr(address, "ipv4_mapped", None) or address), int(port, 16)


def endpoints(table: str, state: str) -> Iterator[tuple[str, int]]:
    """Yield the address and port of a table's sockets in a state: the remote end if connecting, else the local."""
    for line in table.splitlines()[1:]:
        _, local, remote, socket_state, *_ = line.split()
        if socket_state == state:
            yield _endpoint(remote if state == SYN_SENT else local)


def connections(table: str) -> Iterator[tuple[tuple[tuple[str, int], tuple[str, int]], int]]:
    """Yield the local and the remote end of a TCP table's connected sockets, and each one's inode."""
    for line in table.splitlines()[1:]:
        _, local, remote, state, _, _, _, _, _, inode, *_ = line.split()
        if state not in (SYN_SENT, LISTEN):
            yield (_endpoint(local), _endpoint(remote)), int(inode)
