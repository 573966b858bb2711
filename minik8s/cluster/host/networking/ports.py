"""Allocates free TCP ports, and finds out why a port cannot be had."""

import errno
import os
import socket
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from minik8s.cluster.host import remedies
from minik8s.util.host import system

#: Columns of ``/proc/net/tcp`` and ``/proc/net/udp``, and the state of a listening socket in each.
_LOCAL_ADDRESS = 1
_STATE = 3
_INODE = 9
_LISTEN = {"tcp": "0A", "udp": "07"}
#: The ports that replace a busy one.
_FIRST_SPARE = 20000
_SPARE_END = 30000
_LOWEST_PORT = "net.ipv4.ip_unprivileged_port_start"


class Obstacle(NamedTuple):
    """Why a port cannot be had. ``cause`` continues "port 80 ...", and ``remedy`` is an imperative."""

    cause: str
    remedy: str


def is_free(port: int) -> bool:
    """Return whether a TCP port can be bound on both the wildcard and the loopback address."""
    return _bind_error(port) is None


def is_in_use(port: int) -> bool:
    """Return whether a process has a TCP port. Unlike :func:`is_free`, this does not depend on who asks."""
    error = _bind_error(port)
    return error is not None and (error.errno == errno.EADDRINUSE or bool(_listening_inodes(port)))


def obstacle(port: int, address: str = "", protocol: str = "tcp") -> Obstacle | None:
    """Try to bind a port on an IPv4 address, by default as :func:`is_free` does. Return None if that works."""
    error = _bind_error(port, address, protocol)
    if error is None:
        return None
    if error.errno == errno.EADDRINUSE:
        return Obstacle(f"is in use by {holder(port, protocol)}", "free it")
    if error.errno == errno.EADDRNOTAVAIL:
        return Obstacle(f"is on {address or '127.0.0.1'}, which this machine does not have", "correct the address")
    if error.errno == errno.EACCES and port < (lowest := int(remedies.sysctl(_LOWEST_PORT) or 0)):
        allow = remedies.shown(remedies.setting(_LOWEST_PORT, port))
        return Obstacle(f"needs root, as all ports below {lowest} do", f"open it to all users with `{allow}`")
    return Obstacle(f"cannot be opened ({str(error.strerror).lower()})", "have this machine allow that")


def why_unclaimed(port: int) -> Obstacle:
    """Explain why :func:`claim` has failed."""
    return obstacle(port) or Obstacle("is in use by another cluster", "free it")


def _bind_error(port: int, address: str = "", protocol: str = "tcp") -> OSError | None:
    for host in [address] if address else ["0.0.0.0", "127.0.0.1"]:
        with socket.socket(type=socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM) as probe:
            if protocol == "tcp":
                # Like our servers, so that an earlier process's connections in TIME_WAIT do not make it look in use.
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((host, port))
            except OSError as error:
                return error
    return None


#: One socket per claimed port: an abstract Unix socket, or on systems without those the UDP port of the same number.
#: Both are visible to all users of the host, and vanish when we exit.
_held: dict[int, socket.socket] = {}


def claim(port: int) -> bool:
    """Claim a free port against concurrent ``up`` commands on this host, until :func:`release`. Return whether it
    succeeded.
    """
    return is_free(port) and _mark(port)


def hold(own: Iterable[int]) -> None:
    """Claim the ports of a cluster that is about to restart, so that no other takes them while nothing listens."""
    for port in own:
        _mark(port)


def _mark(port: int) -> bool:
    if port not in _held:
        marker = socket.socket(socket.AF_UNIX) if system.LINUX else socket.socket(type=socket.SOCK_DGRAM)
        try:
            marker.bind(f"\0mk8s-port-{port}" if system.LINUX else ("127.0.0.1", port))
        except OSError:
            marker.close()
            return False
        _held[port] = marker
    return True


def release() -> None:
    """Release all claimed ports. Call once our processes are listening, or have failed."""
    while _held:
        _, marker = _held.popitem()
        marker.close()


def choose(preferred: int, taken: Iterable[int]) -> int:
    """Claim ``preferred`` if it is free, else a port below the NodePort and ephemeral ranges. Return the port."""
    taken = set(taken)
    if preferred not in taken and claim(preferred):
        return preferred
    for port in range(_FIRST_SPARE + preferred % 1000, _SPARE_END):
        if port not in taken and claim(port):
            return port
    raise OSError(f"no free port between {_FIRST_SPARE} and {_SPARE_END}")


def holder(port: int, protocol: str = "tcp") -> str:
    """Describe the process that listens on a port, such as ``nginx (pid 123)``; ``another process`` if it is not
    visible to us.
    """
    if not system.LINUX and protocol == "tcp" and (process := system.listener(port)):
        name, pid = process
        return f"{name} (pid {pid})"
    inodes = _listening_inodes(port, protocol=protocol)
    if inodes:
        for entry in Path("/proc").iterdir():
            if entry.name.isdigit() and inodes & _socket_inodes(entry):
                return f"{_command(entry)} (pid {entry.name})"
    return "another process"


def is_held_by(address: str, port: int, pids: list[int]) -> bool:
    """Return whether one of these processes listens where a connection to the IPv4 ``address`` arrives."""
    if not system.LINUX:
        process = system.listener(port)
        return process is not None and process[1] in pids
    inodes = _listening_inodes(port, address) or _listening_inodes(port, "0.0.0.0")
    return any(inodes & _socket_inodes(Path(f"/proc/{pid}")) for pid in pids)


def _listening_inodes(port: int, address: str = "", protocol: str = "tcp") -> set[str]:
    """Return the sockets that listen on a port; with ``address``, only those that are bound to exactly that."""
    wanted = int.from_bytes(socket.inet_aton(address), sys.byteorder) if address else None
    inodes = set()
    for table in (f"/proc/net/{protocol}", f"/proc/net/{protocol}6"):
        try:
            lines = Path(table).read_text().splitlines()[1:]
        except OSError:
            continue
        for line in lines:
            fields = line.split()
            hex_address, _, hex_port = fields[_LOCAL_ADDRESS].rpartition(":")
            is_listening = fields[_STATE] == _LISTEN[protocol]
            if is_listening and int(hex_port, 16) == port and wanted in (None, int(hex_address, 16)):
                inodes.add(fields[_INODE])
    return inodes


def _socket_inodes(process: Path) -> set[str]:
    inodes = set()
    with suppress(OSError):  # the process has exited, or belongs to another user
        for number in os.listdir(process / "fd"):
            with suppress(FileNotFoundError):  # closed meanwhile
                target = os.readlink(process / "fd" / number)
                if target.startswith("socket:["):
                    inodes.add(target.removeprefix("socket:[").removesuffix("]"))
    return inodes


def _command(process: Path) -> str:
    try:
        return (process / "comm").read_text().strip()
    except OSError:
        return "a process"
