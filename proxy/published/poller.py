"""Watches sockets for the event loop, whose own ``add_reader`` gives up on a socket at its first error."""

import asyncio
import select
import socket
from collections.abc import Callable

_MAX_EVENTS = 64

#: Takes the epoll events that have occurred.
type Callback = Callable[[int], None]


class Poller:
    """Calls a socket's callback when it has one of its epoll events, or an error."""

    def __init__(self) -> None:
        self._epoll = select.epoll()
        self._callbacks: dict[int, Callback] = {}
        #: The events that wait for their callbacks, by descriptor.
        self._ready: dict[int, int] = {}
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(self._epoll.fileno(), self._dispatch)

    def watch(self, sock: socket.socket, events: int, callback: Callback) -> None:
        """Set a socket's events and callback. What is ready now is reported, also if it is edge-triggered."""
        descriptor = sock.fileno()
        if descriptor in self._callbacks:
            self._epoll.modify(descriptor, events)
        else:
            self._epoll.register(descriptor, events)
        self._callbacks[descriptor] = callback

    def remove(self, sock: socket.socket) -> None:
        """Stop watching a socket, if it is watched. Call this before closing it."""
        descriptor = sock.fileno()
        if self._callbacks.pop(descriptor, None):
            self._epoll.unregister(descriptor)
            self._ready.pop(descriptor, None)  # the next socket gets the same descriptor

    def close(self) -> None:
        if not self._epoll.closed:
            self._loop.remove_reader(self._epoll.fileno())
            self._epoll.close()

    def _dispatch(self) -> None:
        ready = self._ready
        ready.update(self._epoll.poll(0, _MAX_EVENTS))
        while ready:
            descriptor, events = ready.popitem()
            try:
                self._callbacks[descriptor](events)
            except Exception as error:  # the other sockets' edges would not be reported again
                self._loop.call_exception_handler({"message": "a socket's callback failed", "exception": error})
