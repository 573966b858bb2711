"""HTML pages of proxied backends on their way through: their links are changed, and none is ever whole in memory.

Whoever runs a pod says how long its pages are, and how much a compressed one holds: a few hundred kilobytes may unpack to as
many megabytes. So pages flow through in pieces, and a compressed one is changed only when it stays within limits.
"""

import asyncio
import zlib
from collections.abc import AsyncIterator

from minik8s.apiserver.backend import BackendResponse
from minik8s.apiserver.handlers.subresources.links import Links, Rewriter

#: How much is worked on at once, so that small pieces cost no more than large ones.
_PIECE = 64 * 1024
#: A compressed page of more bytes, packed or unpacked, is passed on with its links as they are.
MAX_PACKED, MAX_UNPACKED = 256 * 1024, 4 << 20
#: What zlib calls the formats of HTTP's content encodings.
_WINDOWS = {"gzip": 31, "deflate": -15}
Page = tuple[AsyncIterator[bytes], int | None]


async def changed(answer: BackendResponse, links: Links) -> Page:
    """The page with links that lead through the proxy, and its length where that is known before its end.

    Raises ``BackendError`` for one that ends too early right at its beginning.
    """
    encoding, body = answer.headers.get("content-encoding", "").lower(), answer.body()
    if encoding in ("", "identity"):
        first = await _take(body, _PIECE)
        if len(first) < _PIECE:
            whole = links.rewriter().feed(first, last=True)
            return _chain(whole, body), answer.length if not first else len(whole)
        return _rewritten(first, body, links.rewriter()), None
    if encoding not in _WINDOWS:
        return body, answer.length
    packed = await _take(body, MAX_PACKED)
    if len(packed) < MAX_PACKED:
        again = await _repacked(packed, _WINDOWS[encoding], links.rewriter())
        if again is not None:
            return _chain(again, body), len(again)
    return _chain(packed, body), answer.length


async def _take(body: AsyncIterator[bytes], size: int) -> bytes:
    """At least so many bytes; fewer only at the end."""
    taken = bytearray()
    async for chunk in body:
        taken += chunk
        if len(taken) >= size:
            break
    return bytes(taken)


async def _chain(first: bytes, rest: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    if first:
        yield first
    async for chunk in rest:
        yield chunk


async def _rewritten(first: bytes, rest: AsyncIterator[bytes], rewriter: Rewriter) -> AsyncIterator[bytes]:
    data = first
    while data:
        yield rewriter.feed(data)
        data = await _take(rest, _PIECE)
    yield rewriter.feed(b"", last=True)


async def _repacked(packed: bytes, window: int, rewriter: Rewriter) -> bytes | None:
    """The same page, changed inside; None when it is broken or holds too much."""
    unpacker, packer = zlib.decompressobj(window), zlib.compressobj(wbits=window)
    out, size = bytearray(), 0
    try:
        while not unpacker.eof:
            plain = unpacker.decompress(packed, _PIECE)
            packed = unpacker.unconsumed_tail
            size += len(plain)
            if size > MAX_UNPACKED or not (plain or unpacker.eof):
                return None
            out += packer.compress(rewriter.feed(plain))
            await asyncio.sleep(0)  # others have requests too
    except zlib.error:
        return None
    return bytes(out + packer.compress(rewriter.feed(b"", last=True)) + packer.flush())
