"""Accepts the connections of a listening socket that a :class:`.Poller` watches."""

import asyncio
import logging
import select
import socket
from collections.abc import Callable

from minik8s.proxy.published.connections import Connections, prepare
from minik8s.proxy.userspace.relay import Address

log = logging.getLogger(__name__)

#: The kernel grants at most ``net.core.somaxconn``.
_BACKLOG = 4096
_RETRY_SECONDS = 1.0


class Listener:
    """Listens on the bound socket ``sock``, which is handed over as ``name``, and passes its clients to ``serve``."""

    def __init__(
        self, name: str, sock: socket.socket, connections: Connections, serve: Callable[[socket.socket, Address], None]
    ) -> None:
        self._name = name
        self._socket = sock
        self._connections = connections
        self._serve = serve
        self._retry: asyncio.TimerHandle | None = None
        prepare(sock)
        sock.setblocking(False)
        sock.listen(_BACKLOG)
        self._watch()

    def _watch(self) -> None:
        self._connections.poller.watch(self._socket, select.EPOLLIN, self._on_client)

    def _on_client(self, _: int) -> None:
        self.accept()

    def accept(self) -> bool:
        """Serve the next client, and return whether there was one."""
        try:
            client, address = self._socket.accept()
        except BlockingIOError, ConnectionAbortedError:
            return False
        except OSError as error:  # out of descriptors
            log.warning("cannot accept a connection: %s", error)
            self._pause()
            self._retry = asyncio.get_running_loop().call_later(_RETRY_SECONDS, self._watch)
            return False
        self._serve(client, address)
        return True

    def _pause(self) -> None:
        self._connections.poller.remove(self._socket)
        if self._retry:
            self._retry.cancel()

    def close(self) -> None:
        self._pause()
        self._connections.handover.leave(self._name, [self._socket])
        self._socket.close()
