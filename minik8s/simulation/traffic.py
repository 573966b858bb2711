"""Observes the HTTP traffic to the API servers on the simulated network, for the invariants and the faults."""

from collections.abc import Callable
from typing import NamedTuple

from minik8s.simulation.components import API_PORT
from minik8s.simulation.network import Socket

_METHODS = (b"GET ", b"PUT ", b"POST ", b"PATCH ", b"DELETE ")
#: Closed connections are forgotten when there are this many more entries than twice the open ones.
_PRUNE_SLACK = 1024


class Request(NamedTuple):
    """An API request. ``socket`` is the client's end of its connection."""

    socket: Socket
    method: str
    target: str

    @property
    def is_heartbeat(self) -> bool:
        """Whether it is one of those that an idle cluster makes: for a Lease or a Node's status."""
        is_node_status = self.target.startswith("/api/v1/nodes/") and "/status" in self.target
        return is_node_status or "/leases" in self.target

    @property
    def is_watch(self) -> bool:
        """Whether it opens a watch."""
        return "watch=true" in self.target


class Traffic:
    """Reports API requests to listeners.

    ``on_request`` gets each request when it is sent. ``on_written`` gets a write and its response's body when a server
    acknowledges it.
    """

    def __init__(self) -> None:
        self.on_request: list[Callable[[Request], None]] = []
        self.on_written: list[Callable[[Request, bytes], None]] = []
        self._latest: dict[Socket, Request] = {}  # the last request of each connection
        self._prune_at = _PRUNE_SLACK

    def tap(self, client: Socket, server: Socket) -> None:
        """Observe a new connection, if it leads to an API server."""
        if server.get_extra_info("sockname")[1] == API_PORT:
            client.tap = lambda data: self._sent(client, data)
            server.tap = lambda data: self._answered(client, data)

    def watches(self, address: str) -> list[Request]:
        """Return the open watches of the host at an address."""
        requests = (request for socket, request in self._latest.items() if not socket.is_closing())
        return [request for request in requests if request.is_watch and request.socket.host.address == address]

    def _sent(self, client: Socket, data: bytes) -> None:
        if not data.startswith(_METHODS):
            return
        method, _, rest = data[: data.find(b"\r")].decode("latin-1").partition(" ")
        request = Request(client, method, rest.partition(" ")[0])
        self._latest[client] = request
        if len(self._latest) > self._prune_at:
            self._latest = {socket: last for socket, last in self._latest.items() if not socket.is_closing()}
            self._prune_at = _PRUNE_SLACK + 2 * len(self._latest)
        for listener in list(self.on_request):
            listener(request)

    def _answered(self, client: Socket, data: bytes) -> None:
        request = self._latest.get(client)
        if request is not None and request.method != "GET" and data.startswith(b"HTTP/1.1 20"):
            body = data.partition(b"\r\n\r\n")[2]
            for listener in list(self.on_written):
                listener(request, body)
