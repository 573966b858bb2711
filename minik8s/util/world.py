"""A component's injectable environment: the clock, the random number generator and the network.

Components call :func:`current_world` instead of the system. Tests can thus give them a fake clock, a seeded
simulation or in-memory connections. Each component's ``run(options, world)`` enters its world; tasks and timers
inherit it through a context variable.

Sleeping always goes through the event loop: to speed up ``asyncio.sleep``, supply another loop. Secrets (keys and
tokens), and durations that are only reported, always come from the real system.
"""

import os
import socket
import time
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from functools import cached_property
from typing import TYPE_CHECKING, Any, Protocol
from weakref import WeakSet

if TYPE_CHECKING:
    # Imported lazily: short commands use no event loop.
    import asyncio
    from random import Random

    from prometheus_client import CollectorRegistry


class ClockListener(Protocol):
    """An object with timers for wall-clock times, which must be re-evaluated when the clock jumps."""

    def look_again(self) -> None: ...


class World:
    """A component's access to the clock, random numbers and the network.

    This class uses the real system; tests and simulations subclass it to replace them.
    """

    #: The offset from the system clock in seconds (:mod:`componentbase.clock`).
    clock_offset: Sequence[float] = (0.0,)
    #: Returns the sum of the system clock's steps in this process's life (:mod:`componentbase.clocksteps`).
    clock_steps: Callable[[], float] = float
    #: Whether connections exist only in memory, so that credentials need no TLS.
    has_private_network = False
    #: The values of :meth:`local`. All worlds share them, except one that stands for a process of its own.
    _locals: dict[Any, Any] = {}

    def local[T](self, make: Callable[[World], T]) -> T:
        """Return this process's one result of ``make(world)``, calling it on first use.

        Use this in place of a mutable module global, so that several components can run in one interpreter.
        """
        if make not in self._locals:
            self._locals[make] = make(self)
        return self._locals[make]

    @property
    def metrics_registry(self) -> CollectorRegistry:
        """The Prometheus registry that this process serves at ``/metrics``."""
        from prometheus_client import REGISTRY  # noqa: PLC0415 - short commands serve no metrics

        return REGISTRY

    @cached_property
    def clock_listeners(self) -> WeakSet[ClockListener]:
        """The listeners to notify when the wall clock jumps."""
        return WeakSet()

    def notify_clock_jump(self) -> None:
        """Notify all listeners that the wall clock has jumped."""
        for listener in list(self.clock_listeners):
            listener.look_again()

    @cached_property
    def random(self) -> Random:
        from random import Random  # noqa: PLC0415 - created on first use, or forked processes would share a seed

        return Random()

    def urandom(self, size: int) -> bytes:
        """Return ``size`` random bytes for a UID or a generated name."""
        return os.urandom(size)

    def getenv(self, name: str) -> str:
        """Return an environment variable of this process; empty if it is not set."""
        return os.environ.get(name, "")

    def time(self) -> float:
        """Return the wall-clock time in seconds since the epoch."""
        return time.time() + self.clock_offset[0]

    def monotonic(self) -> float:
        """Return monotonic seconds, which advance at the rate of the event loop's timers."""
        return time.monotonic()

    def bind(self, host: str, port: int) -> socket.socket:
        """Return a TCP socket bound to an address, for ``loop.create_server(sock=...)``. Raises OSError."""
        listener = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind((host, port))
        except OSError:
            listener.close()
            raise
        return listener

    async def connect(self, protocol: Any, host: str, port: int, **options: Any) -> Any:
        """Open a TCP connection and return ``(transport, protocol)``, like ``loop.create_connection``."""
        return await _running_loop().create_connection(protocol, host, port, **options)

    async def connect_datagrams(self, protocol: Any, host: str, port: int) -> Any:
        """Open a connected UDP socket and return ``(transport, protocol)``."""
        return await _running_loop().create_datagram_endpoint(protocol, remote_addr=(host, port))

    async def open_connection(
        self, host: str, port: int, *, limit: int = 1 << 16, **options: Any
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a TCP connection as a reader and writer pair, like ``asyncio.open_connection``."""
        import asyncio  # noqa: PLC0415 - short commands use no event loop

        loop = asyncio.get_running_loop()
        reader = asyncio.StreamReader(limit, loop)
        protocol = asyncio.StreamReaderProtocol(reader, loop=loop)
        transport, _ = await self.connect(lambda: protocol, host, port, **options)
        return reader, asyncio.StreamWriter(transport, protocol, reader, loop)


def _running_loop() -> asyncio.AbstractEventLoop:
    import asyncio  # noqa: PLC0415 - short commands use no event loop

    return asyncio.get_running_loop()


MACHINE = World()
_current: ContextVar[World] = ContextVar("world", default=MACHINE)


def current_world() -> World:
    """Return the :class:`World` of the current task: the real system, unless :func:`enter` has set another."""
    return _current.get()


def enter(world: World) -> None:
    """Make the current task, and the tasks that it starts, use ``world`` for the clock, random numbers and network."""
    _current.set(world)
