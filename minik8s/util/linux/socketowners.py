"""Asks the kernel which user owns a TCP socket of this network (man 7 sock_diag).

The kernel gives the id that the user has in the user namespace where the asking socket was opened. A rootless
cluster's namespace has no id for root or for any other account, so all of them would look alike there. The command
that enters it therefore opens the socket first (:func:`keep`), and the supervisor inherits that (:func:`kept`).
"""

import contextlib
import errno
import os
import socket
import struct
from pathlib import Path

from minik8s.util.linux.netlink import Netlink

type Endpoint = tuple[str, int]

_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY = 20
_ALL = 0xFFFFFFFF  # as a mask of states, as "no cookie", and as the number of ids in the machine's own namespace
#: ``inet_diag_req_v2``: family, protocol, states, the two ports and addresses, interface and cookie.
_REQUEST = struct.Struct("=BBxxI4s16s16sIII")
#: Of ``inet_diag_msg``: the two ports, the user and the inode.
_REPLY = struct.Struct("=4x4s56xII")
_VARIABLE = "MK8S_SOCK_DIAG_FD"


def keep() -> None:
    """Open the socket for :func:`kept`, before entering a user namespace. Only :class:`SocketOwners` reports errors."""
    with contextlib.suppress(OSError):
        _require_distinct_id()
        os.environ[_VARIABLE] = str(socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG).detach())


def kept() -> list[int]:
    """Return the descriptor that :func:`keep` has opened, if this process has it. Most inherit only its number."""
    try:
        sock = socket.socket(fileno=int(os.environ[_VARIABLE]))
    except KeyError, OSError:
        return []
    is_kept = (sock.family, sock.proto) == (socket.AF_NETLINK, _NETLINK_SOCK_DIAG)
    descriptor = sock.detach()
    return [descriptor] if is_kept else []


def _require_distinct_id() -> None:
    """Raise OSError if this user has the id that stands for all whom its user namespace does not map."""
    is_overflow_id = os.geteuid() == int(Path("/proc/sys/kernel/overflowuid").read_text())
    if is_overflow_id and Path("/proc/self/uid_map").read_text().split() != ["0", "0", str(_ALL)]:
        raise OSError(errno.EOVERFLOW, "in this user namespace, other accounts have the same id as yours")


class SocketOwners(Netlink):
    """Looks up the owners of sockets. ``own`` is this process's user among them. Raises OSError if it cannot."""

    def __init__(self) -> None:
        super().__init__(_NETLINK_SOCK_DIAG)
        try:
            self._use_kept_socket()
            with socket.create_server(("127.0.0.1", 0)) as probe:
                own = self.owner(probe.getsockname(), ("0.0.0.0", 0))
            if own is None:
                raise OSError(errno.ENOSYS, "the kernel does not list its TCP sockets (module tcp_diag)")
        except OSError:
            self.close()
            raise
        self.own = own

    def _use_kept_socket(self) -> None:
        if descriptors := kept():
            os.dup2(descriptors[0], self._socket.fileno(), inheritable=False)
            self._discard_replies()  # to a predecessor that was killed
        else:
            _require_distinct_id()

    def owner(self, local: Endpoint, remote: Endpoint) -> int | None:
        """Return the user of the socket with these IPv4 ends; None if there is none, or its process has closed it."""
        ports = struct.pack("!HH", local[1], remote[1])
        addresses = (socket.inet_aton(local[0]), socket.inet_aton(remote[0]))
        request = _REQUEST.pack(socket.AF_INET, socket.IPPROTO_TCP, _ALL, ports, *addresses, 0, _ALL, _ALL)
        try:
            [(_, reply)] = self._request(_SOCK_DIAG_BY_FAMILY, 0, request, "look up a socket")
        except FileNotFoundError:
            return None
        found_ports, user, inode = _REPLY.unpack_from(reply)
        # In place of a missing socket the kernel returns one that listens at its port. A closed one is shown as root's.
        return int(user) if found_ports == ports and inode else None
