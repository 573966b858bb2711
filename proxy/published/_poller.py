"""Watches sockets for the event loop, whose own ``add_reader`` gives up on a socket at its first error."""

import asyncio
import select
import socket
from collections.abc import Callable


class Poller:
    """Calls a socket's callback when it has one of its epoll events, or an error."""

    def __init__(self) -> None:
        self._epoll = select.epoll()
        self._callbacks: dict[int, Callable[[], None]] = {}
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(self._epoll.fileno(), self._dispatch)

    def add(self, sock: socket.socket, events: int, callback: Callable[[], None]) -> None:
        self._epoll.register(sock, events)
        self._callbacks[sock.fileno()] = callback

    def remove(self, sock: socket.socket) -> None:
        self._epoll.unregister(sock)
        del self._callbacks[sock.fileno()]

    def close(self) -> None:
        if not self._epoll.closed:
            self._loop.remove_reader(self._epoll.fileno())
            self._epoll.close()

    def _dispatch(self) -> None:
        for descriptor, _ in self._epoll.poll(0):
            if callback := self._callbacks.get(descriptor):  # an earlier callback may have removed it
                callback()
