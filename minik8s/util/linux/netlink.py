"""Netlink framing (man 7 netlink), shared by :mod:`.rtnetlink` and :mod:`.nftables`."""

import contextlib
import errno
import os
import socket
import struct
from collections.abc import Iterator, Sequence
from typing import Self

REQUEST = 0x1
ACK = 0x4
DUMP = 0x300
REPLACE = 0x100
EXCL = 0x200
CREATE = 0x400
APPEND = 0x800
NESTED = 0x8000
#: The bits of an attribute's type that are not flags.
_TYPE_MASK = 0x3FFF
_RECEIVE_BYTES = 1 << 17
_ERROR = 2
_DONE = 3
#: A reply's flag: what is being dumped has changed meanwhile, so entries may be missing or repeated.
_DUMP_INTERRUPTED = 0x10
_MAX_DUMPS = 50
_HEADER = struct.Struct("=IHHII")
_ATTRIBUTE = struct.Struct("=HH")


def attribute(kind: int, value: bytes) -> bytes:
    """Encode one attribute, padded to a multiple of four bytes."""
    length = _ATTRIBUTE.size + len(value)
    return _ATTRIBUTE.pack(length, kind) + value + b"\0" * (-length % 4)


def attribute_list(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield ``(type, value)`` of each attribute; a type may repeat."""
    offset = 0
    while offset + _ATTRIBUTE.size <= len(data):
        length, kind = _ATTRIBUTE.unpack_from(data, offset)
        if length < _ATTRIBUTE.size:
            break
        yield kind & _TYPE_MASK, data[offset + _ATTRIBUTE.size : offset + length]
        offset += length + (-length % 4)


def attributes(data: bytes) -> dict[int, bytes]:
    return dict(attribute_list(data))


class _InterruptedDump(Exception):
    """A dump was read to its end, and is inconsistent."""


class Netlink:
    """A netlink socket, bound to the network namespace it was opened in. Errors are ``OSError`` naming the request."""

    def __init__(self, protocol: int) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol)
        self._socket.bind((0, 0))
        self._sequence = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._socket.close()

    def _message(self, kind: int, flags: int, body: bytes) -> bytes:
        """Encode a request with the next sequence number."""
        self._sequence += 1
        return _HEADER.pack(_HEADER.size + len(body), kind, flags | REQUEST, self._sequence, 0) + body

    def _request(self, kind: int, flags: int, body: bytes, action: str) -> list[tuple[int, bytes]]:
        """Send one request and return the ``(type, body)`` of its replies. Blocks for microseconds.

        ``action`` describes the request in an error. A dump that a change interrupts is repeated.
        """
        if flags & DUMP != DUMP:  # a dump has an end marker of its own
            flags |= ACK
        for _ in range(_MAX_DUMPS):
            self._socket.send(self._message(kind, flags, body))
            with contextlib.suppress(_InterruptedDump):
                return self._replies([action])
        raise OSError(errno.EBUSY, f"{action}: changes kept interrupting the listing; try again")

    def _replies(self, actions: Sequence[str]) -> list[tuple[int, bytes]]:
        """Read the replies to the last messages, which ``actions`` describe, up to an acknowledgement or an error."""
        first = self._sequence + 1 - len(actions)
        replies: list[tuple[int, bytes]] = []
        is_interrupted = False
        while True:
            data = self._socket.recv(_RECEIVE_BYTES)
            offset = 0
            while offset < len(data):
                length, kind, flags, sequence, _pid = _HEADER.unpack_from(data, offset)
                body = data[offset + _HEADER.size : offset + length]
                offset += length + (-length % 4)
                if sequence < first:
                    continue
                is_interrupted |= bool(flags & _DUMP_INTERRUPTED)
                if kind not in (_DONE, _ERROR):
                    replies.append((kind, body))
                    continue
                number = -struct.unpack_from("=i", body)[0]  # 0 is an acknowledgement, or a dump's regular end
                if number > 0:
                    raise OSError(number, f"{actions[sequence - first]}: {os.strerror(number)}")
                if is_interrupted:
                    raise _InterruptedDump
                return replies

    def _discard_replies(self) -> None:
        """Empty the receive buffer. Once it has overflowed, the kernel drops every reply until then."""
        with contextlib.suppress(BlockingIOError):
            while True:
                self._socket.recv(1, socket.MSG_DONTWAIT)
