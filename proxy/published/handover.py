"""Passes the relay's sockets to the process that replaces it, so that connections outlive an upgrade.

Each relay has a mailbox: a pair of Unix sockets. Its successor copies the pair before the relay is stopped
(:mod:`minik8s.cluster.processes.listeners`). A relay that stops always sends its sockets there. If it has no successor,
they close with the mailbox.

The first message carries a file with the JSON list of ``[name, number of sockets, state]``. The sockets follow in that
order. Releases read each other's lists, so an entry's state may only gain keys.
"""

import contextlib
import itertools
import logging
import os
import socket
from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import islice
from typing import Any

import orjson

from minik8s.util.linux import syscalls

log = logging.getLogger(__name__)

#: ``SCM_MAX_FD``
_DESCRIPTORS_PER_MESSAGE = 253

#: Sockets, and what their owner must know about them.
type Entry = tuple[list[socket.socket], Any]


class Handover:
    """Holds what the predecessor has left in the mailbox ``inherited``, and collects what this process leaves."""

    def __init__(self, inherited: Iterable[socket.socket] = ()) -> None:
        self._received: defaultdict[str, list[Entry]] = defaultdict(list)
        self._index: list[tuple[str, int, Any]] = []
        self._unsent: list[int] = []
        self._mailbox: tuple[socket.socket, ...] = ()
        #: Until this is set, a socket that closes is meant to close.
        self.is_stopping = False
        for end in inherited:
            with end:
                self._receive(end)

    def open_mailbox(self) -> None:
        self._mailbox = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)

    def take(self, name: str) -> list[Entry]:
        return self._received.pop(name, [])

    def take_socket(self, name: str) -> socket.socket | None:
        return next((sockets[0] for sockets, _ in self.take(name)), None)

    def discard_rest(self) -> None:
        """Close the predecessor's sockets that nothing has taken."""
        for name in list(self._received):
            for sockets, _ in self.take(name):
                for sock in sockets:
                    sock.close()

    def leave(self, name: str, sockets: Sequence[socket.socket], state: object = None) -> None:
        """Keep copies of sockets for the successor, if the process is stopping. The caller closes its own."""
        if self.is_stopping and self._mailbox:
            try:
                self._unsent += [os.dup(sock.fileno()) for sock in sockets]
            except OSError as error:
                log.warning("cannot hand over a %s: %s", name, error)
                return
            self._index.append((name, len(sockets), state))

    def close(self) -> None:
        """Send what was left, and close the mailbox."""
        self.discard_rest()
        try:
            if self._index:
                self._send()
        except OSError as error:
            log.warning("cannot hand over the connections: %s", error)
        finally:
            for descriptor in self._unsent:
                os.close(descriptor)
            for end in self._mailbox:
                end.close()

    def _send(self) -> None:
        with open(syscalls.memfd_create("handover"), "wb") as file:
            file.write(orjson.dumps(self._index))
            file.seek(0)
            descriptors = [file.fileno(), *self._unsent]
            for batch in itertools.batched(descriptors, _DESCRIPTORS_PER_MESSAGE, strict=False):
                socket.send_fds(self._mailbox[0], [b"."], batch)

    def _receive(self, end: socket.socket) -> None:
        end.setblocking(False)
        descriptors: list[int] = []
        with contextlib.suppress(BlockingIOError):
            while batch := socket.recv_fds(end, 1, _DESCRIPTORS_PER_MESSAGE)[1]:
                descriptors += batch
        if not descriptors:
            return
        with open(descriptors[0], "rb") as file:
            index = orjson.loads(file.read())
        remaining = (socket.socket(fileno=descriptor) for descriptor in descriptors[1:])
        for name, count, state in index:
            sockets = list(islice(remaining, count))
            for sock in sockets:
                sock.setblocking(False)
            if len(sockets) == count:  # the predecessor may have been killed while it sent them
                self._received[name].append((sockets, state))
        log.info("took over %d sockets", len(descriptors) - 1)
