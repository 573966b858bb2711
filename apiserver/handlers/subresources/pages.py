"""Streams proxied HTML pages through the link rewriter, with bounded memory.

The backend controls a page's size, and a few hundred compressed kilobytes can expand to as many megabytes. Pages are
therefore processed in chunks, and a compressed page is rewritten only if it stays within limits.
"""

import zlib
from collections.abc import AsyncIterator

from minik8s.apiserver.handlers.subresources.links import Links, Rewriter
from minik8s.apiserver.timeslice import next_turn
from minik8s.componentbase.net.httpstream import StreamedResponse

#: Small chunks are gathered up to this size before rewriting, so that they cost no more than large ones.
_CHUNK_SIZE = 64 * 1024
#: A compressed page that exceeds either size is passed on without rewriting.
MAX_PACKED = 256 * 1024
MAX_UNPACKED = 4 << 20
#: zlib's ``wbits`` for each HTTP content encoding.
_WBITS = {"gzip": 31, "deflate": -15}
Page = tuple[AsyncIterator[bytes], int | None]


async def changed(answer: StreamedResponse, links: Links) -> Page:
    """Return the page with its links rewritten, and its length if that is known in advance.

    Raises ``HttpError`` if the page is truncated within its first chunk.
    """
    encoding = answer.headers.get("content-encoding", "").lower()
    body = answer.body()
    if encoding in ("", "identity"):
        first = await _read_at_least(body, _CHUNK_SIZE)
        if len(first) < _CHUNK_SIZE:
            page = links.rewriter().feed(first, last=True)
            return _chain(page, body), answer.length if not first else len(page)
        return _rewritten(first, body, links.rewriter()), None
    if encoding not in _WBITS:
        return body, answer.length
    compressed = await _read_at_least(body, MAX_PACKED)
    if len(compressed) < MAX_PACKED:
        recompressed = await _rewrite_compressed(compressed, _WBITS[encoding], links.rewriter())
        if recompressed is not None:
            return _chain(recompressed, body), len(recompressed)
    return _chain(compressed, body), answer.length


async def _read_at_least(body: AsyncIterator[bytes], size: int) -> bytes:
    """Read at least ``size`` bytes from the body, or fewer if it ends."""
    buffer = bytearray()
    async for chunk in body:
        buffer += chunk
        if len(buffer) >= size:
            break
    return bytes(buffer)


async def _chain(first: bytes, rest: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    if first:
        yield first
    async for chunk in rest:
        yield chunk


async def _rewritten(first: bytes, rest: AsyncIterator[bytes], rewriter: Rewriter) -> AsyncIterator[bytes]:
    data = first
    while data:
        yield rewriter.feed(data)
        data = await _read_at_least(rest, _CHUNK_SIZE)
    yield rewriter.feed(b"", last=True)


async def _rewrite_compressed(compressed: bytes, window: int, rewriter: Rewriter) -> bytes | None:
    """Decompress, rewrite and recompress a page; return None if it is corrupt or too large."""
    decompressor = zlib.decompressobj(window)
    compressor = zlib.compressobj(wbits=window)
    out = bytearray()
    size = 0
    try:
        while not decompressor.eof:
            plain = decompressor.decompress(compressed, _CHUNK_SIZE)
            compressed = decompressor.unconsumed_tail
            size += len(plain)
            if size > MAX_UNPACKED or not (plain or decompressor.eof):
                return None
            out += compressor.compress(rewriter.feed(plain))
            await next_turn()
    except zlib.error:
        return None
    return bytes(out + compressor.compress(rewriter.feed(b"", last=True)) + compressor.flush())
