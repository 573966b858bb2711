"""Streams proxied HTML pages through the link rewriter, with bounded memory.

The backend controls a page's size, and a few hundred compressed kilobytes can expand to as many megabytes. Pages are
therefore unpacked, rewritten and packed again in chunks, and other requests get a turn after each.
"""

import zlib
from collections.abc import AsyncIterator

from minik8s.apiserver.handlers.subresources.links import Links, Rewriter
from minik8s.apiserver.timeslice import next_turn
from minik8s.net.httpstream import HttpError, StreamedResponse

#: Small chunks are gathered up to this size before rewriting, so that they cost no more than large ones.
_CHUNK_SIZE = 64 * 1024
#: zlib's ``wbits`` for each HTTP content encoding.
_WBITS = {"gzip": 31, "deflate": -15}
type Page = tuple[AsyncIterator[bytes], int | None]


async def changed(answer: StreamedResponse, links: Links) -> Page:
    """Return the page with its links rewritten, and its length if that is known in advance.

    Raises ``HttpError`` if the page is truncated within its first chunk. Later faults end the stream with it.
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
    first = await _read_at_least(body, _CHUNK_SIZE)
    window = _WBITS[encoding]
    if not _can_unpack(first, window):
        return _chain(first, body), answer.length
    return _packed(_unpacked(_chain(first, body), window), window, links.rewriter()), None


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


def _can_unpack(start: bytes, window: int) -> bool:
    """Return whether a body starts as its encoding says. Many servers wrap ``deflate`` in zlib's header."""
    try:
        zlib.decompressobj(window).decompress(start, _CHUNK_SIZE)
    except zlib.error:
        return False
    return bool(start)


async def _unpacked(body: AsyncIterator[bytes], window: int) -> AsyncIterator[bytes]:
    """Yield a compressed body's content in chunks. Raises ``HttpError`` if it is corrupt or truncated."""
    decompressor = zlib.decompressobj(window)
    async for chunk in body:
        pending = chunk
        is_full = False  # then zlib may hold more output, although it has taken all input
        while pending or is_full:
            if decompressor.eof:  # gzip may have several members
                decompressor = zlib.decompressobj(window)
            try:
                plain = decompressor.decompress(pending, _CHUNK_SIZE)
            except zlib.error as error:
                raise HttpError(f"cannot decompress the page: {error}") from None
            pending = decompressor.unused_data if decompressor.eof else decompressor.unconsumed_tail
            is_full = len(plain) == _CHUNK_SIZE and not decompressor.eof
            yield plain
            await next_turn()
    if not decompressor.eof:
        raise HttpError("unexpected EOF")


async def _packed(plain: AsyncIterator[bytes], window: int, rewriter: Rewriter) -> AsyncIterator[bytes]:
    compressor = zlib.compressobj(wbits=window)
    async for chunk in _rewritten(await _read_at_least(plain, _CHUNK_SIZE), plain, rewriter):
        if packed := compressor.compress(chunk):
            yield packed
    yield compressor.flush()
