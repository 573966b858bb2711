"""Accepts TLS connections, and spends no handshake on a client that has given up.

After a restart every watch reconnects at once. If the handshakes then take longer than the clients wait, the accept
queue fills with abandoned connections; a server that answered those would never reach a live one.
"""

import asyncio
import contextlib
import logging
import select
import socket
import ssl
from collections.abc import Callable

log = logging.getLogger(__name__)
#: How long accepting pauses after an error, such as a lack of file descriptors.
_RETRY_SECONDS = 1.0


class Acceptor:
    """Serves a bound socket until closed, in place of ``loop.create_server``."""

    def __init__(
        self, listener: socket.socket, protocol: Callable[[], asyncio.Protocol], tls: ssl.SSLContext, backlog: int
    ) -> None:
        self._listener = listener
        self._protocol = protocol
        self._tls = tls
        self._loop = asyncio.get_running_loop()
        self._handshakes: set[asyncio.Task[None]] = set()
        self._retry: asyncio.TimerHandle | None = None
        listener.setblocking(False)
        listener.listen(backlog)
        self._resume()

    def close(self) -> None:
        """Stop accepting. The socket stays open."""
        self._loop.remove_reader(self._listener.fileno())
        if self._retry is not None:
            self._retry.cancel()

    def _resume(self) -> None:
        self._loop.add_reader(self._listener.fileno(), self._accept)

    def _accept(self) -> None:
        """Begin one handshake. The next waits for another iteration of the loop, so open connections are served too."""
        try:
            client, _ = self._listener.accept()
            while _has_hung_up(client):
                client.close()
                client, _ = self._listener.accept()
        except BlockingIOError, ConnectionError:
            return
        except OSError as error:
            log.warning("cannot accept connections for now: %s", error)
            self.close()
            self._retry = self._loop.call_later(_RETRY_SECONDS, self._resume)
            return
        handshake = asyncio.create_task(self._handshake(client), name="TLS handshake")
        self._handshakes.add(handshake)
        handshake.add_done_callback(self._handshakes.discard)

    async def _handshake(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError):  # a failed handshake closes the connection
            await self._loop.connect_accepted_socket(self._protocol, client, ssl=self._tls)


def _has_hung_up(client: socket.socket) -> bool:
    """Return whether the client has closed its side, although its ClientHello may be unread."""
    poller = select.poll()
    poller.register(client, getattr(select, "POLLRDHUP", select.POLLHUP))
    return bool(poller.poll(0))
