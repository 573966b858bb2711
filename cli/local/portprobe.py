"""Waits until a Service's port works, without knowing its protocol."""

import asyncio
import enum
import time

from minik8s.cluster.deadline import Deadline
from minik8s.net.httprequest import encode_head
from minik8s.util import wait

#: A forwarder accepts connections before it has a backend. A port that only ever accepts them is taken for a server of
#: another protocol once it has done so for this many seconds and this many times; a timeout counts for several.
_SILENT_SECONDS = 3.0
_SILENT_ATTEMPTS = 40
_TIMEOUT_WEIGHT = 10


class Outcome(enum.Enum):
    REFUSED = enum.auto()
    #: The connection was accepted, and closed without a byte.
    CLOSED = enum.auto()
    #: The connection was accepted, and stayed open without a byte.
    SILENT = enum.auto()
    #: Any byte came back; it need not be HTTP.
    REPLIED = enum.auto()


async def wait_for_port(address: str, port: int, deadline: Deadline) -> Outcome:
    """Probe a TCP port with HTTP GET requests until a server appears to be behind it, and return the last outcome.

    That is REPLIED as soon as any byte comes back, or CLOSED or SILENT if the port keeps accepting connections
    without replying, as a non-HTTP server may. Return REFUSED if the deadline expires first.
    """
    attempts = 0
    since = time.monotonic()
    async for _ in wait.AsyncAttempts(None):
        if deadline.expired:
            break
        outcome = await _probe(address, port, 2 + deadline.stalled / 4)  # a slow machine responds late
        if outcome is Outcome.REFUSED:
            attempts = 0
            since = time.monotonic()
        else:
            attempts += _TIMEOUT_WEIGHT if outcome is Outcome.SILENT else 1
        if outcome is Outcome.REPLIED or (attempts >= _SILENT_ATTEMPTS and time.monotonic() - since > _SILENT_SECONDS):
            return outcome
    return Outcome.REFUSED


async def _probe(address: str, port: int, timeout: float) -> Outcome:
    writer = None
    try:
        async with asyncio.timeout(timeout):
            reader, writer = await asyncio.open_connection(address, port)
            writer.write(encode_head("GET", "/", [("Host", address), ("Connection", "close")]))
            return Outcome.REPLIED if await reader.read(1) else Outcome.CLOSED
    except OSError as error:
        if writer is None:
            return Outcome.REFUSED
        return Outcome.SILENT if isinstance(error, TimeoutError) else Outcome.CLOSED
    finally:
        if writer is not None:
            writer.close()
