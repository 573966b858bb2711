"""The connection between a test's process and :mod:`minik8s.testserver`: lines of JSON on a Unix socket."""

import json
import os
import select
import socket
from typing import Any

_CHUNK = 1 << 16


class Channel:
    """One end of a connection."""

    def __init__(self, connection: socket.socket) -> None:
        self._socket = connection
        self._received = bytearray()
        self._poll = select.poll()
        self._poll.register(connection, select.POLLIN)

    def send(self, **message: object) -> None:
        """Send a message, in which paths become strings. Raises ConnectionError if the peer has gone."""
        self._socket.sendall(json.dumps(message, default=os.fspath).encode() + b"\n")

    def receive(self, timeout: float | None = None) -> dict[str, Any]:
        """Return the next message, or an empty one after ``timeout`` seconds of silence. Raises ConnectionError."""
        searched = 0
        while (end := self._received.find(b"\n", searched)) < 0:
            searched = len(self._received)
            if not self._poll.poll(timeout and timeout * 1000):
                return {}
            if not (chunk := self._socket.recv(_CHUNK)):
                raise ConnectionResetError("the connection was closed")
            self._received += chunk
        line = self._received[:end]
        del self._received[: end + 1]
        return json.loads(line)

    def close(self) -> None:
        self._socket.close()
