"""Reads the nameservers from a ``resolv.conf``, and detects loopback ones, which other network namespaces cannot reach."""

import socket
import sys
from pathlib import Path

PATH = Path("/etc/resolv.conf")
#: systemd-resolved's stub listener, and the file that lists the servers behind it.
STUB = "127.0.0.53"
BEHIND_STUB = Path("/run/systemd/resolve/resolv.conf")
#: Docker's embedded server listens on a random port, to which a NAT rule leads.
_DOCKER = "127.0.0.11"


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
    return (server.startswith("127.") and server.replace(".", "").isdecimal()) or server in ("::1", "0.0.0.0")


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
    words = (int.from_bytes(packed[at : at + 4], sys.byteorder) for at in range(0, len(packed), 4))
    wanted = {f"{address}:0035" for address in ("".join(f"{word:08X}" for word in words), "0" * 8, "0" * 32)}
    tables = (table.read_text() for name in ("udp", "udp6") if (table := Path("/proc/thread-self/net", name)).exists())
    return any(line.split()[1] in wanted for table in tables for line in table.splitlines()[1:])
