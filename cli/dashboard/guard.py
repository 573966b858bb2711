"""Decides who may use the gateway, which any local user and any site in the browser can connect to.

Every URL begins with a secret that is new for each run. It is not a cookie, because browsers send cookies to every
port of a host. Nor is it passed to the browser as an argument, because other users can read command lines: the
browser gets a ticket instead, which works once, and only for the same user.
"""

import os
import secrets
import socket
import sys
from pathlib import Path

from starlette.requests import HTTPConnection

from minik8s.util.host import system

_LOOPBACK = ("127.0.0.1", "localhost")
_SOCKETS = Path("/proc/net/tcp")
_ENDS_AND_STATE = slice(1, 4)
_UID_COLUMN = 7
_ESTABLISHED = "01"


class Guard:
    """Holds the secret and the one-time ticket of one run, and checks requests against them."""

    def __init__(self) -> None:
        self.secret = secrets.token_urlsafe(18)
        self.ticket = secrets.token_urlsafe(18)
        self._redeemed = False

    def admits(self, connection: HTTPConnection, token: str) -> bool:
        """Return whether ``token`` is the secret and the request comes from the dashboard's own origin."""
        return _same_origin(connection) and _equal(token, self.secret)

    def redeems(self, connection: HTTPConnection, token: str) -> bool:
        """Return whether ``token`` is the unused ticket, presented by this user's own process. Uses the ticket up."""
        if self._redeemed or not (_same_origin(connection) and _equal(token, self.ticket)):
            return False
        client = connection.scope["client"]
        server = connection.scope["server"]
        if system.LINUX:
            self._redeemed = _owner(client[1], server[1]) == os.geteuid()
        else:
            self._redeemed = system.is_own_connection(client, server)
        return self._redeemed


def _equal(token: str, expected: str) -> bool:
    return secrets.compare_digest(token.encode(errors="replace"), expected.encode())


def _same_origin(connection: HTTPConnection) -> bool:
    """Return whether the Host is loopback, against DNS rebinding, and the Origin is that host.

    Any port is accepted, for ``ssh -L``. A WebSocket must have an Origin; a browser omits it from plain GETs.
    """
    host = connection.headers.get("host", "")
    own = f"http://{host}"
    origin = connection.headers.get("origin", own if connection.scope["type"] == "http" else "")
    return is_loopback(host) and origin == own


def is_loopback(host: str) -> bool:
    """Return whether a Host header names this machine's loopback, with any port."""
    return host.partition(":")[0] in _LOOPBACK


def _owner(client_port: int, server_port: int) -> int | None:
    """Return the id of the user who owns the client's end of a loopback connection; None if it is not listed."""
    address = int.from_bytes(socket.inet_aton("127.0.0.1"), sys.byteorder)
    ends = [f"{address:08X}:{port:04X}" for port in (client_port, server_port)]
    try:
        rows = map(str.split, _SOCKETS.read_text().splitlines())
    except OSError:
        return None
    # The state matters, because a socket that its process has closed is listed as root's.
    return next((int(row[_UID_COLUMN]) for row in rows if row[_ENDS_AND_STATE] == [*ends, _ESTABLISHED]), None)
