"""Reads the nameservers from a ``resolv.conf``, and detects loopback ones, which pods' namespaces cannot reach."""

import socket
import sys
from pathlib import Path

PATH = Path("/etc/resolv.conf")
#: systemd-resolved's stub listener, and the file that lists the servers behind it.
STUB = "127.0.0.53"
BEHIND_STUB = Path("/run/systemd/resolve/resolv.conf")
#: Docker's embedded server listens on a random port, to which a NAT rule leads.
_DOCKER = "127.0.0.11"
_DNS_PORT = 53
#: 0.0.0.0 and ::, packed.
_WILDCARDS = (bytes(4), bytes(16))


def parse(text: str) -> list[str]:
    """Return the nameserver addresses in the text of a ``resolv.conf``, or ``["127.0.0.1"]`` if it lists none, as
    resolv.conf(5) specifies.
    """
    lines = (line.split() for line in text.splitlines())
    return [words[1] for words in lines if words[:1] == ["nameserver"] and len(words) > 1] or ["127.0.0.1"]


def nameservers(path: Path) -> list[str]:
    """Read the nameservers from a file. As in the C library, an unreadable file counts as empty."""
    try:
        return parse(path.read_text(errors="replace"))
    except OSError:
        return parse("")


def is_loopback(server: str) -> bool:
    is_ipv4_loopback = server.startswith("127.") and server.replace(".", "").isdecimal()
    return is_ipv4_loopback or server in ("::1", "0.0.0.0")


def is_listening(server: str) -> bool:
    """Return whether a UDP socket in this network namespace is bound to port 53 on the loopback address ``server``.
    This reads ``/proc`` and sends no packet. Docker's embedded DNS server always counts as listening.
    """
    if server == _DOCKER:
        return True
    try:
        packed = socket.inet_pton(socket.AF_INET6 if ":" in server else socket.AF_INET, server)
    except OSError:
        return False
    bound = _bound_udp_addresses()
    return any(_proc_format(address) in bound for address in (packed, *_WILDCARDS))


def _proc_format(packed: bytes) -> str:
    """Format an address with the DNS port as ``/proc/net/udp`` does: in hex, as 32-bit words in host byte order."""
    words = (int.from_bytes(packed[start : start + 4], sys.byteorder) for start in range(0, len(packed), 4))
    return "".join(f"{word:08X}" for word in words) + f":{_DNS_PORT:04X}"


def _bound_udp_addresses() -> set[str]:
    addresses = set()
    for name in ("udp", "udp6"):
        table = Path("/proc/thread-self/net", name)
        if table.exists():
            for row in table.read_text().splitlines()[1:]:
                _slot, local_address, *_ = row.split()
                addresses.add(local_address)
    return addresses
