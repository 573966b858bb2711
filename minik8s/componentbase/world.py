"""The world that a component runs in: what time it is, chance, and how connections are made.

Components ask :func:`here` and not the machine. So one can run in another world: with a clock that a test moves, in a simulation
that one seed decides, over connections that exist in memory only. Each component's ``run(options, world)`` enters the world that
it is given; every task and timer that it starts is there, too (it is a context variable).

Waiting is the event loop's in any world: who wants ``asyncio.sleep`` to be short brings another loop. What must not be guessed
(keys, tokens, uids) comes from the machine, and how long a piece of work took is measured there.
"""

import time
from collections.abc import Sequence
from contextvars import ContextVar
from functools import cached_property
from typing import TYPE_CHECKING, Any, Protocol
from weakref import WeakSet

if TYPE_CHECKING:
    # Loaded where it is needed: short commands know no event loop.
    import asyncio
    from random import Random


class ClockListener(Protocol):
    """Who has a timer that stands for a time of day."""

    def look_again(self) -> None: ...


class World:
    """This machine. Another world is a subclass."""

    #: By how many seconds it is later than the machine says (:mod:`componentbase.clock`).
    ahead: Sequence[float] = (0.0,)

    @cached_property
    def waiting(self) -> "WeakSet[ClockListener]":
        """They look again when the time of day has jumped."""
        return WeakSet()

    def jumped(self) -> None:
        for who in list(self.waiting):
            who.look_again()

    @cached_property
    def random(self) -> "Random":
        from random import (
            Random,  # when it is first asked for: a fork that had one already would draw what its siblings draw
        )

        return Random()

    def time(self) -> float:
        """Seconds since the epoch, as timestamps in objects are."""
        return time.time() + self.ahead[0]

    def monotonic(self) -> float:
        """Seconds since some moment, never set back; as fast as the event loop's timers."""
        return time.monotonic()

    async def connect(self, protocol: Any, host: str, port: int, **options: Any) -> Any:
        """``(transport, protocol)`` of a new connection; arguments and errors are those of ``loop.create_connection``."""
        import asyncio

        return await asyncio.get_running_loop().create_connection(protocol, host, port, **options)

    async def connect_datagrams(self, protocol: Any, host: str, port: int) -> Any:
        """``(transport, protocol)`` for UDP to one peer."""
        import asyncio

        return await asyncio.get_running_loop().create_datagram_endpoint(protocol, remote_addr=(host, port))

    async def open_connection(
        self, host: str, port: int, *, limit: int = 1 << 16, **options: Any
    ) -> "tuple[asyncio.StreamReader, asyncio.StreamWriter]":
        """As ``asyncio.open_connection``."""
        import asyncio

        loop = asyncio.get_running_loop()
        reader = asyncio.StreamReader(limit, loop)
        protocol = asyncio.StreamReaderProtocol(reader, loop=loop)
        transport, _ = await self.connect(lambda: protocol, host, port, **options)
        return reader, asyncio.StreamWriter(transport, protocol, reader, loop)


MACHINE = World()
_here: ContextVar[World] = ContextVar("world", default=MACHINE)


def here() -> World:
    return _here.get()


def enter(world: World) -> None:
    """From now on this task is in that world, and what it starts."""
    _here.set(world)
