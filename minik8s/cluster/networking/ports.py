"""Allocates free TCP ports, and finds the process that holds a busy one."""

import os
import socket
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from minik8s.componentbase.host import system

_LISTEN = "0A"


def is_free(port: int) -> bool:
    """Return whether a TCP port can be bound on both the wildcard and the loopback address."""
    for host in ("0.0.0.0", "127.0.0.1"):
        with socket.socket() as probe:
            # Like our servers, so that an earlier process's connections in TIME_WAIT do not make the port look in use.
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((host, port))
            except OSError:
                return False
    return True


#: One socket per claimed port: an abstract Unix socket, or on systems without those the UDP port of the same number.
#: Both are visible to all users of the host, and vanish when we exit.
_held: dict[int, socket.socket] = {}


def claim(port: int) -> bool:
    """Claim a free port against concurrent ``up`` commands on this host, until :func:`release`. Return whether it
    succeeded.
    """
    if not is_free(port):
        return False
    if port not in _held:
        name = socket.socket(socket.AF_UNIX) if system.LINUX else socket.socket(type=socket.SOCK_DGRAM)
        try:
            name.bind(f"\0mk8s-port-{port}" if system.LINUX else ("127.0.0.1", port))
        except OSError:
            name.close()
            return False
        _held[port] = name
    return True


def release() -> None:
    """Release all claimed ports. Call once our processes are listening, or have failed."""
    while _held:
        _held.popitem()[1].close()


def choose(preferred: int, taken: Iterable[int]) -> int:
    """Claim ``preferred`` if it is free, else a port below the NodePort and ephemeral ranges. Return the port."""
    taken = set(taken)
    if preferred not in taken and claim(preferred):
        return preferred
    for port in range(20000 + preferred % 1000, 30000):
        if port not in taken and claim(port):
            return port
    raise OSError("no free port between 20000 and 30000")


def holder(port: int) -> str:
    """Describe the process that listens on a port, such as ``nginx (pid 123)``; ``another process`` if it is not
    visible to us.
    """
    if not system.LINUX and (process := system.listener(port)):
        name, pid = process
        return f"{name} (pid {pid})"
    inodes = _listening_inodes(port)
    if inodes:
        for entry in Path("/proc").iterdir():
            if entry.name.isdigit() and inodes & _socket_inodes(entry):
                return f"{_command(entry)} (pid {entry.name})"
    return "another process"


def _listening_inodes(port: int) -> set[str]:
    found = set()
    for table in ("/proc/net/tcp", "/proc/net/tcp6"):
        try:
            lines = Path(table).read_text().splitlines()[1:]
        except OSError:
            continue
        for line in lines:
            fields = line.split()
            if fields[3] == _LISTEN and int(fields[1].rpartition(":")[2], 16) == port:
                found.add(fields[9])
    return found


def _socket_inodes(process: Path) -> set[str]:
    found = set()
    with suppress(OSError):  # the process has exited, or belongs to another user
        for number in os.listdir(process / "fd"):
            with suppress(FileNotFoundError):  # closed meanwhile
                target = os.readlink(process / "fd" / number)
                if target.startswith("socket:["):
                    found.add(target[8:-1])
    return found


def _command(process: Path) -> str:
    try:
        return (process / "comm").read_text().strip()
    except OSError:
        return "a process"
