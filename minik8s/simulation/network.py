"""An in-memory TCP network with seeded delays, partitions and resets.

As with TCP, a connection never loses or reorders bytes: a partition holds them until it heals, and only a reset
discards them. Buffers are unbounded, so writers see no back-pressure. There is no TLS.
"""

# The classes of this module work on each other, as the two ends of a connection.
# ruff: noqa: SLF001

import asyncio
import errno
import itertools
from collections import Counter, deque
from collections.abc import Callable, Iterable
from contextvars import Context, copy_context
from random import Random
from typing import Any, Protocol, override

from minik8s.simulation.loop import VirtualTimeLoop
from minik8s.util import wait

type Address = tuple[str, int]
#: The one-way delay of a healthy link, in seconds: the least, and the width of the range above it.
_LATENCY = 0.0001
_JITTER = 0.0004
_SYN_RETRY_SECONDS = 1.0
# Control segments, queued between the data.
_ACCEPT = "accept"
_FIN = "fin"
_RST = "rst"


class Host(Protocol):
    """The part of a simulated process that the network uses."""

    name: str
    address: str
    alive: bool
    sockets: dict[Socket | Listener, None]


class Listener:
    """A bound port. It stands for both the socket and the ``asyncio.Server`` that accepts on it."""

    def __init__(self, network: Network, host: Host, port: int) -> None:
        self._network = network
        self.host = host
        self._address = (host.address, port)
        self.accepting: tuple[Callable[[], Any], Context] | None = None
        self.sockets = [self]
        host.sockets[self] = None

    def accept(self, protocol: Callable[[], Any]) -> Listener:
        """Start accepting connections. Each gets a new ``protocol()``, which runs in the caller's context."""
        self.accepting = protocol, copy_context()
        return self

    def listen(self, backlog: int) -> None:
        """Do nothing: connections are refused until ``accept``."""

    def getsockname(self) -> Address:
        """Return the bound address and port."""
        return self._address

    def close(self) -> None:
        """Release the port. Accepted connections stay open."""
        if self._network.listeners.get(self._address) is self:
            del self._network.listeners[self._address]
        self.host.sockets.pop(self, None)

    abort = close

    async def wait_closed(self) -> None:
        """Return at once: ``close`` leaves nothing to wait for."""


class Socket(asyncio.Transport):
    """One end of a connection. ``tap``, if set, is called with everything that this end writes."""

    peer: Socket

    def __init__(self, network: Network, host: Host, context: Context, random: Random, ends: list[Address]) -> None:
        local, remote = ends
        super().__init__({"sockname": local, "peername": remote})
        self.host = host
        self.tap: Callable[[bytes], None] | None = None
        #: Nothing is delivered to this end before this loop time.
        self.held_until = 0.0
        self._network = network
        self._loop = network.loop
        self._context = context
        self._random = random
        self._link = (remote[0], local[0])  # the hosts that incoming data travels between
        self._protocol: Any = None
        self._inbox: deque[tuple[float, bytes | str]] = deque()  # segments in transit, each with its arrival time
        self._last_due = 0.0
        self._resets_on_data = False
        self._opened = False
        self._scheduled = False
        self._paused = False
        self._closed = False
        host.sockets[self] = None

    @override
    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send data to the other end, unless this end is closed."""
        if data and not self._closed:
            data = bytes(data)
            self.peer._enqueue(data)
            if self.tap is not None:
                self.tap(data)

    @override
    def close(self) -> None:
        """Close this end. The other end still receives what was written."""
        self._end(_FIN, None)

    @override
    def abort(self) -> None:
        """Close this end, and reset the other one after it has received what was written."""
        self._end(_RST, None)

    def reset(self) -> None:
        """Break the connection at both ends, and lose the data in transit."""
        for end in (self, self.peer):
            end._end(None, ConnectionResetError(errno.ECONNRESET, "Connection reset by peer"))

    def lose_response(self) -> None:
        """Break the connection when the next data arrives at this end, instead of delivering it."""
        self._resets_on_data = True

    def _end(self, segment: str | None, error: OSError | None) -> None:
        """Close this end, send the peer a last control ``segment`` if any, and pass ``error`` to the protocol."""
        if self._closed:
            return
        self._closed = True
        self._inbox.clear()
        del self.host.sockets[self]
        if segment is not None and not self.peer._closed:
            self.peer._enqueue(segment)
        if self._opened:
            self._loop.call_soon(self._protocol.connection_lost, error, context=self._context)
        self.tap = None

    def _enqueue(self, segment: bytes | str) -> None:
        """Put a segment in transit to this end. It never overtakes an earlier one."""
        due = self._loop.now + self._network.latency(self._link, self._random)
        due = max(due, self._last_due)
        self._last_due = due
        self._inbox.append((due, segment))
        if not self._scheduled:
            self._schedule()

    def _schedule(self) -> None:
        if self._inbox and not self._scheduled:
            self._scheduled = True
            self._loop.call_at(max(self._inbox[0][0], self.held_until), self._deliver, context=self._context)

    def _deliver(self) -> None:
        """Pass the segments that have arrived to the protocol, unless the link is cut or reading is paused."""
        self._scheduled = False
        inbox = self._inbox
        now = self._loop.now
        if self._link in self._network.cut:
            self._network.stuck[self] = None
            return
        while inbox and inbox[0][0] <= now and self.held_until <= now and not self._paused:
            _, segment = inbox.popleft()
            if self._closed:  # data for a closed socket is answered with a reset
                inbox.clear()
                if not self.peer._closed:
                    self.peer._enqueue(_RST)
            elif self._resets_on_data:
                self.reset()
            elif isinstance(segment, bytes):
                self._protocol.data_received(segment)
            else:
                self._control(segment)
        if inbox and not self._paused:
            self._schedule()

    def _control(self, segment: str) -> None:
        if segment == _ACCEPT:
            self._open(self._protocol)
        elif segment == _RST:
            self._end(None, ConnectionResetError(errno.ECONNRESET, "Connection reset by peer"))
        elif not self._protocol.eof_received():
            self.close()

    def _open(self, protocol: Callable[[], Any]) -> None:
        self._protocol = protocol()
        self._opened = True
        self._protocol.connection_made(self)

    @override
    def is_closing(self) -> bool:
        """Return whether this end is closed."""
        return self._closed

    @override
    def is_reading(self) -> bool:
        """Return whether data is being delivered."""
        return not (self._paused or self._closed)

    @override
    def pause_reading(self) -> None:
        """Stop delivering data until ``resume_reading``."""
        self._paused = True

    @override
    def resume_reading(self) -> None:
        """Deliver data again."""
        self._paused = False
        self._schedule()

    @override
    def get_protocol(self) -> Any:
        """Return the protocol that receives the data."""
        return self._protocol

    @override
    def set_protocol(self, protocol: Any) -> None:
        """Deliver further data to another protocol."""
        self._protocol = protocol

    @override
    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Ignore the limits: the buffer is always empty."""

    @override
    def get_write_buffer_size(self) -> int:
        """Return 0: written data is in transit at once."""
        return 0


class Network:
    """The links between all simulated hosts. ``on_connect(client, server)`` is called with the ends of each new
    connection.
    """

    def __init__(self, loop: VirtualTimeLoop, random: Random) -> None:
        self.loop = loop
        self._random = random
        self.listeners: dict[Address, Listener] = {}
        self.on_connect: Callable[[Socket, Socket], None] = lambda client, server: None
        #: The directed links that are partitioned, and the sockets whose data waits behind them.
        self.cut: Counter[tuple[str, str]] = Counter()
        self.stuck: dict[Socket, None] = {}
        #: By host address, the most seconds by which a segment to or from it is additionally delayed.
        self.slow: dict[str, float] = {}
        self._ports = itertools.cycle(range(32768, 61000))

    def latency(self, link: tuple[str, str], random: Random) -> float:
        """Draw the delay of one segment."""
        delay = _LATENCY + _JITTER * random.random()
        if self.slow and (max_extra := self.slow.get(link[0]) or self.slow.get(link[1])):
            delay += max_extra * random.random() ** 4  # most segments are only a little late
        return delay

    def bind(self, host: Host, port: int) -> Listener:
        """Bind a port of a host; 0 picks a free one. Raises OSError if it is taken."""
        port = port or next(self._ports)
        if not host.alive or (host.address, port) in self.listeners:
            raise OSError(errno.EADDRINUSE, "Address already in use")
        listener = Listener(self, host, port)
        self.listeners[host.address, port] = listener
        return listener

    async def connect(self, host: Host, protocol: Callable[[], Any], to: Address) -> tuple[Socket, Any]:
        """Connect from a host, and return the transport and the protocol. Raises ConnectionRefusedError if nothing
        listens at ``to``, and waits for as long as a partition is in the way.
        """
        address, port = to
        if address in ("127.0.0.1", "localhost"):
            address = host.address
        to = (address, port)
        link = (host.address, address)
        random = Random(self._random.getrandbits(32)) if host.alive else Random(0)
        await asyncio.sleep(2 * self.latency(link, random))
        await wait.until_async(lambda: link not in self.cut, None, _SYN_RETRY_SECONDS)
        listener = self.listeners.get(to)
        if not host.alive or listener is None or listener.accepting is None:
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
        accept, context = listener.accepting
        source = (host.address, next(self._ports))
        client = Socket(self, host, copy_context(), random, [source, to])
        server = Socket(self, listener.host, context.copy(), random, [to, source])
        client.peer = server
        server.peer = client
        server._protocol = accept
        server._enqueue(_ACCEPT)
        self.on_connect(client, server)
        client._open(protocol)
        return client, client.get_protocol()

    def partition(self, one_side: Iterable[str], other_side: Iterable[str]) -> Callable[[], None]:
        """Cut the links between two groups of host addresses. Return the function that heals the partition."""
        pairs = [(a, b) for a, b in itertools.product(one_side, other_side) if a != b]
        links = Counter([*pairs, *((b, a) for a, b in pairs)])
        self.cut += links

        def heal() -> None:
            self.cut -= links
            links.clear()
            stuck = self.stuck
            self.stuck = {}
            for socket in stuck:
                # TCP retransmits at intervals, so connections recover one by one.
                socket.held_until = max(socket.held_until, self.loop.now + socket._random.random())
                socket._schedule()

        return heal
