"""Remembers the encodings of parts that neighbouring objects share, such as the probes of a Deployment's pods.

A list is encoded in key order, in which replicas follow each other. So a small and short-lived memo is enough.
"""

import asyncio
from collections.abc import Callable
from typing import Any

import orjson

#: The limit for all keys and encodings. A full memo is emptied.
MAX_BYTES = 256 * 1024
#: An entry lives at most this long, so an idle server holds none.
LIFETIME_SECONDS = 5.0
#: What Python needs for an entry, beyond its bytes.
_ENTRY_OVERHEAD = 128


class Memo:
    """The recent results of several encoders, in bounded memory."""

    def __init__(self) -> None:
        self._tables: list[dict[bytes, bytes]] = []
        self._timer: asyncio.TimerHandle | None = None
        self.size = 0

    def wrap(self, encode: Callable[[Any], bytes]) -> Callable[[Any], bytes]:
        """Return an encoder that gives the same bytes as ``encode``, which must be a pure function.

        The key is the value's JSON. Comparing the values would not do: it ignores the order of fields.
        """
        table: dict[bytes, bytes] = {}
        self._tables.append(table)

        def memoized(value: Any) -> bytes:
            key = orjson.dumps(value)
            encoded = table.get(key)
            if encoded is None:
                encoded = encode(value)
                self._add(table, key, encoded)
            return encoded

        return memoized

    def clear(self) -> None:
        for table in self._tables:
            table.clear()
        self.size = 0
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _add(self, table: dict[bytes, bytes], key: bytes, encoded: bytes) -> None:
        size = len(key) + len(encoded) + _ENTRY_OVERHEAD
        if size > MAX_BYTES:
            return
        if self.size + size > MAX_BYTES:
            self.clear()
        if not self.size:
            self._clear_later()
        table[bytes(memoryview(key))] = encoded  # a copy, because orjson's result keeps a buffer of kilobytes
        self.size += size

    def _clear_later(self) -> None:
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:  # not in a server; the size limit is enough
            return
        self._timer = loop.call_later(LIFETIME_SECONDS, self.clear)
