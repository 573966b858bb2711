"""Passes open listening sockets to a starting component, by systemd's socket activation protocol (sd_listen_fds(3)).

A socket is either bound in another network namespace or inherited from the process being replaced. An inherited
socket never closes, so clients that connect during the handover wait instead of being refused. The relay inherits only
its mailbox, through which its predecessor sends connections too (``proxy/published/handover.py``).
"""

import fcntl
import os
import socket
import sys
from collections.abc import Callable

from minik8s.net.listeners import listen
from minik8s.util.host import system
from minik8s.util.linux import syscalls

#: Descriptors from this number up do not collide with the passed sockets.
ABOVE = 100
_FIRST_DESCRIPTOR = 3
#: Components that accept passed sockets. All others open their own.
_SOCKET_ACTIVATED = ("minik8s.apiserver", "minik8s.componentbase.loadbalancer")
_RELAY = "minik8s.proxy.published"


def hand_over(module: str, address: str, predecessor: int) -> None:
    """Give this process its listening sockets as descriptors 3 and up: the predecessor's, or a new one on ``address``.

    Call in the forked child, after closing all other descriptors.
    """
    count = 0
    if predecessor and module in _SOCKET_ACTIVATED:
        count = inherit(predecessor)
    elif predecessor and module == _RELAY and system.LINUX:
        count = _copy_sockets(predecessor, _is_mailbox)
    if not count and address:
        host, _, port = address.rpartition(":")
        descriptor = listen(host, int(port)).detach()
        assert descriptor == _FIRST_DESCRIPTOR, "all descriptors were closed, so it is the first"
        count = 1
    if count:
        os.environ |= {"LISTEN_FDS": str(count), "LISTEN_PID": str(os.getpid())}


def inherit(pid: int) -> int:
    """Duplicate another process's listening TCP sockets and return their count.

    Returns 0 if the kernel denies access; the port is then briefly closed during the handover.
    """
    return _copy_sockets(pid, _listens)


def _copy_sockets(pid: int, is_wanted: Callable[[socket.socket], bool]) -> int:
    try:
        descriptors = sorted(map(int, os.listdir(f"/proc/{pid}/fd")))
        pidfd = syscalls.pidfd_open(pid)
    except OSError as error:
        print(f"cannot take over the sockets of {pid}: {error}", file=sys.stderr)
        return 0
    # Out of the way, so that the copies get the lowest descriptors.
    moved_pidfd = fcntl.fcntl(pidfd, fcntl.F_DUPFD_CLOEXEC, ABOVE)
    os.close(pidfd)
    count = 0
    for descriptor in descriptors:
        try:
            copy = syscalls.pidfd_getfd(moved_pidfd, descriptor)
        except OSError:
            continue
        if _is_socket(copy, is_wanted):
            count += 1
        else:
            os.close(copy)
    os.close(moved_pidfd)
    if not count:
        print(f"cannot inherit the sockets of process {pid}: its port will close briefly", file=sys.stderr)
    return count


def _is_socket(descriptor: int, is_wanted: Callable[[socket.socket], bool]) -> bool:
    try:
        sock = socket.socket(fileno=descriptor)
    except OSError:
        return False  # not a socket
    try:
        return is_wanted(sock)
    finally:
        sock.detach()


def _listens(sock: socket.socket) -> bool:
    is_tcp = sock.family in (socket.AF_INET, socket.AF_INET6) and sock.type == socket.SOCK_STREAM
    return is_tcp and bool(sock.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))


def _is_mailbox(sock: socket.socket) -> bool:
    return sock.family == socket.AF_UNIX and sock.type == socket.SOCK_SEQPACKET
