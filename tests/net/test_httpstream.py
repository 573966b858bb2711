"""The pool of the stream client."""

import asyncio
import contextlib

import pytest

from minik8s.net.httpstream import HttpError, Location, Pool


@pytest.mark.parametrize("may_repeat", [True, False])
async def test_a_connection_is_reused_and_a_lost_request_is_repeated_only_if_allowed(may_repeat: bool) -> None:
    requests: list[int] = []

    async def answer_once(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError, OSError):
            for number in (1, 2):
                await reader.readuntil(b"\r\n\r\n")
                requests.append(number)
                if number == 1:
                    writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\nA: b\r\n\r\n")

    async def get() -> bytes:
        response = await pool.send("GET", "/", [], b"", may_repeat=may_repeat)
        with pool.reusing(response):
            return b"".join([piece async for piece in response.body()])

    async with await asyncio.start_server(answer_once, "127.0.0.1", 0) as server:
        pool = Pool(lambda: Location("127.0.0.1", server.sockets[0].getsockname()[1]))
        with contextlib.closing(pool):
            assert await get() == b"hi"
            with contextlib.nullcontext() if may_repeat else pytest.raises(HttpError, match="EOF"):
                assert await get() == b"hi"
    assert requests == ([1, 2, 1] if may_repeat else [1, 2])
