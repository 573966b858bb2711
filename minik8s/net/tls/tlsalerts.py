"""Makes a TLS server send the alert that says why it refuses a handshake.

The transports of asyncio and uvloop drop OpenSSL's output when a handshake fails. A client then sees only a closed
connection, and HAProxy's ``ssl-hello-chk``, which expects an alert, marks the server down.
"""

import ssl
from typing import Any, override


class AlertingConnection(ssl.SSLObject):
    """Reports a failed handshake one step late: when the client sends more, closes, or runs out of time."""

    _output: ssl.MemoryBIO
    _failure: tuple[Any, ...] = ()

    @override
    def do_handshake(self) -> None:
        if self._failure:
            raise ssl.SSLError(*self._failure)
        try:
            super().do_handshake()
        except ssl.SSLWantReadError:
            raise
        except ssl.SSLError as error:
            if not self._output.pending:
                raise
            self._failure = error.args
            # A transport sends the output before it waits for input.
            raise ssl.SSLWantReadError(ssl.SSL_ERROR_WANT_READ, "an alert is to be sent") from None


class AlertingContext(ssl.SSLContext):
    """A server's TLS context whose connections send their alerts."""

    sslobject_class = AlertingConnection

    @override
    def wrap_bio(self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *args: Any, **kwargs: Any) -> ssl.SSLObject:
        connection = super().wrap_bio(incoming, outgoing, *args, **kwargs)
        assert isinstance(connection, AlertingConnection)
        connection._output = outgoing  # noqa: SLF001
        return connection
