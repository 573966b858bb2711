"""Passes open listening sockets to a starting component, by systemd's socket activation protocol (sd_listen_fds(3)).

A socket is either bound in another network namespace or inherited from the process being replaced. An inherited
socket never closes, so clients that connect during the handover wait instead of being refused.
"""

import fcntl
import os
import socket
import sys

from minik8s.componentbase.linux import syscalls
from minik8s.componentbase.net.connection import listen

#: Descriptors from this number up do not collide with the passed sockets.
ABOVE = 100
#: Components that accept passed sockets. All others open their own.
_SOCKET_ACTIVATED = ("minik8s.apiserver",)


def hand_over(module: str, address: str, predecessor: int) -> None:
    """Give this process its listening sockets as descriptors 3 and up: the predecessor's, or a new one on ``address``.

    Call in the forked child, after closing all other descriptors.
    """
    found = inherit(predecessor) if predecessor and module in _SOCKET_ACTIVATED else 0
    if not found and address:
        host, _, port = address.rpartition(":")
        number = listen(host, int(port)).detach()
        assert number == 3, "all descriptors were closed, so it is the first"
        found = 1
    if found:
        os.environ |= {"LISTEN_FDS": str(found), "LISTEN_PID": str(os.getpid())}


def inherit(pid: int) -> int:
    """Duplicate another process's listening TCP sockets and return their count.

    Returns 0 if the kernel denies access; the port is then briefly closed during the handover.
    """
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
        print(f"cannot inherit the sockets of process {pid}: its port will close briefly", file=sys.stderr)
    return found


def _listens(descriptor: int) -> bool:
    try:
        found = socket.socket(fileno=descriptor)
    except OSError:
        return False  # not a socket
    try:
        tcp = found.family in (socket.AF_INET, socket.AF_INET6) and found.type == socket.SOCK_STREAM
        return tcp and bool(found.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
    finally:
        found.detach()
