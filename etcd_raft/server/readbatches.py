"""Batch linearizable reads, so that one ReadIndex round serves all waiting readers."""

import asyncio
from collections.abc import Callable

from minik8s.etcd_raft import environment
from minik8s.etcd_raft.mvcc import errors
from minik8s.etcd_raft.mvcc.errors import StoreError

_RETRY_SECONDS = 0.5


class ReadBatches:
    """Batches ReadIndex requests: reads that arrive while one is in flight share the next.

    ``ask(context)`` sends the request, and ``leader()`` returns the leader's id or 0. A read times out after
    ``seconds``.
    """

    def __init__(self, ask: Callable[[bytes], None], leader: Callable[[], int], seconds: float) -> None:
        self._ask_leader = ask
        self._leader = leader
        self._timeout = seconds
        self._waiting: list[asyncio.Future[None]] = []
        self._in_flight: list[asyncio.Future[None]] = []
        self._context = b""
        self._index: int | None = None
        self._retry_timer: asyncio.TimerHandle | None = None

    async def wait(self) -> None:
        """Wait until the state includes all previously acknowledged writes. Raises ``StoreError`` on timeout."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.append(future)
        if not self._in_flight:
            self._start_batch()
        try:
            async with asyncio.timeout(self._timeout):
                await future
        except TimeoutError:
            raise errors.TIMEOUT if self._leader() else errors.NO_LEADER from None

    def _start_batch(self) -> None:
        self._in_flight = self._waiting
        self._waiting = []
        self._index = None
        self._send_read_index()

    def _send_read_index(self) -> None:
        # Each attempt has a fresh context, so that a late response from a former leader is ignored.
        self._context = environment.current().random.randbytes(12)
        self._ask_leader(self._context)
        loop = asyncio.get_running_loop()
        self._retry_timer = loop.call_later(_RETRY_SECONDS, self.retry)

    def retry(self) -> None:
        """Resend the pending ReadIndex request, since it or its response may have been lost."""
        if self._retry_timer is not None:
            self._retry_timer.cancel()
            self._retry_timer = None
        self._in_flight = [future for future in self._in_flight if not future.done()]
        if self._in_flight and self._index is None:
            self._send_read_index()
        elif not self._in_flight and self._waiting:
            self._start_batch()

    def confirmed(self, context: bytes, index: int) -> None:
        """Record the leader's response to a ReadIndex request: the index that must be applied before reading."""
        if context == self._context and self._in_flight:
            self._index = index

    def applied(self, index: int) -> None:
        """Release the batch in flight once its read index has been applied, and start the next."""
        if self._index is None or index < self._index:
            return
        for future in self._in_flight:
            if not future.done():
                future.set_result(None)
        self._in_flight = []
        self._index = None
        if self._retry_timer is not None:
            self._retry_timer.cancel()
            self._retry_timer = None
        if self._waiting:
            self._start_batch()

    def fail(self, error: StoreError) -> None:
        """Fail all waiting reads."""
        for future in (*self._in_flight, *self._waiting):
            if not future.done():
                future.set_exception(error)
        self._in_flight = []
        self._waiting = []
