"""Sends and receives the messages between the kubelet, the spawner and the container monitors: one dict per packet,
with optional file descriptors.

The sockets are unix ``SOCK_SEQPACKET``, which preserve message boundaries and pass descriptors. Messages are encoded
with ``marshal`` (format 2, which every Python reads) because it is built in: ``json`` would cost each monitor a
megabyte. Unmarshalling is safe here, since only processes of the same user can connect. A message too big for a
packet is passed in a memfd.
"""

import _socket
import marshal
import posix
import sys

from . import syscalls

TYPE_CHECKING = False
if TYPE_CHECKING:  # `typing` itself would cost every monitor memory
    from typing import Any

_MAX_INLINE_BYTES = 60_000
_MAX_FDS = 8
# A packet's first byte says where the message is.
_IN_PACKET = b"i"
_IN_MEMFD = b"m"


def send(sock: Any, message: dict[str, Any], fds: tuple[int, ...] = ()) -> None:
    """Send one packet; raises ``OSError`` when the other side is gone (``BlockingIOError`` when it does not read)."""
    data = marshal.dumps(message, 2)
    if len(data) <= _MAX_INLINE_BYTES:
        _send(sock, _IN_PACKET + data, fds)
        return
    memfd = syscalls.memfd_create("message")
    try:
        view = memoryview(data)
        while view:
            view = view[posix.write(memfd, view) :]
        _send(sock, _IN_MEMFD, (memfd, *fds))
    finally:
        posix.close(memfd)


def _send(sock: Any, data: bytes, fds: tuple[int, ...]) -> None:
    ancillary = []
    if fds:
        packed = b"".join(fd.to_bytes(4, sys.byteorder) for fd in fds)
        ancillary = [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, packed)]
    sock.sendmsg([data], ancillary, _socket.MSG_NOSIGNAL)


def _read_and_close(memfd: int) -> bytes:
    try:
        size = posix.fstat(memfd).st_size
        data = b""
        while len(data) < size:
            data += posix.pread(memfd, size - len(data), len(data))
        return data
    finally:
        posix.close(memfd)


def receive(sock: Any) -> tuple[dict[str, Any], list[int]] | None:
    """Return the next message and its descriptors (close-on-exec), or None at the end of the connection."""
    space = _socket.CMSG_SPACE(4 * _MAX_FDS)
    data, ancillary, _flags, _address = sock.recvmsg(_MAX_INLINE_BYTES + 16, space, _socket.MSG_CMSG_CLOEXEC)
    fds: list[int] = []
    for level, kind, packed in ancillary:
        if level == _socket.SOL_SOCKET and kind == _socket.SCM_RIGHTS:
            fds += [int.from_bytes(packed[i : i + 4], sys.byteorder) for i in range(0, len(packed) - 3, 4)]
    if not data:
        for fd in fds:
            posix.close(fd)
        return None
    payload = _read_and_close(fds.pop(0)) if data[:1] == _IN_MEMFD else data[1:]
    return marshal.loads(payload), fds
