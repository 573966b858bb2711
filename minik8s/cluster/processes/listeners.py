"""Sockets that a component finds open when it starts, as systemd hands them over (sd_listen_fds(3)).

There are two kinds: on an address of a network in which the component does not run, and those of the process whose place it takes.
The latter are never closed in between, so whoever connects meanwhile waits a moment and is not refused.
"""

import fcntl
import os
import socket
import sys

from minik8s.componentbase import syscalls
from minik8s.componentbase.connection import listen

#: Descriptors from here on are out of the way of those that are handed over.
ABOVE = 100
#: Who looks for sockets that were handed over. All others open their own.
_SOCKET_ACTIVATED = ("minik8s.apiserver",)


def hand_over(module: str, address: str, predecessor: int) -> None:
    """In the component's process, with all other descriptors closed: from 3 on it has its sockets."""
    found = inherit(predecessor) if predecessor and module in _SOCKET_ACTIVATED else 0
    if not found and address:
        host, _, port = address.rpartition(":")
        number = listen(host, int(port)).detach()
        assert number == 3, "all descriptors were closed, so it is the first"
        found = 1
    if found:
        os.environ |= {"LISTEN_FDS": str(found), "LISTEN_PID": str(os.getpid())}


def inherit(pid: int) -> int:
    """Have the TCP sockets on which that process listens, too, and say how many. None where the kernel does not let us look into it:
    then the port is closed for a moment."""
    try:
        numbers = sorted(map(int, os.listdir(f"/proc/{pid}/fd")))
        pidfd = syscalls.pidfd_open(pid)
    except OSError as error:
        print(f"cannot take over the sockets of {pid}: {error}", file=sys.stderr)
        return 0
    high = fcntl.fcntl(pidfd, fcntl.F_DUPFD_CLOEXEC, ABOVE)
    os.close(pidfd)
    found = 0
    for number in numbers:
        try:
            copy = syscalls.pidfd_getfd(high, number)
        except OSError:
            continue
        if _listens(copy):
            found += 1
        else:
            os.close(copy)
    os.close(high)
    if not found:
        print(f"the kernel keeps the sockets of {pid} from us: its port is closed until it has ended", file=sys.stderr)
    return found


def _listens(descriptor: int) -> bool:
    try:
        found = socket.socket(fileno=descriptor)
    except OSError:
        return False  # a file
    try:
        tcp = found.family in (socket.AF_INET, socket.AF_INET6) and found.type == socket.SOCK_STREAM
        return tcp and bool(found.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
    finally:
        found.detach()
