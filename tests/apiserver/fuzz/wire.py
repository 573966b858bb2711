"""A raw TLS client that sends arbitrary bytes, and checks of the server's resource use afterwards."""

import asyncio
import os
import ssl
from pathlib import Path
from typing import NamedTuple

from tests.apiserver.harness import TOKEN, ApiServer
from tests.waiting import eventually

ANSWER_SECONDS = 60.0


class RawResponse(NamedTuple):
    """A raw HTTP response; ``status`` is 0 if the server closed the connection without one."""

    status: int
    head: bytes
    body: bytes


class Connection:
    """A TLS connection that opens on demand and reconnects after the server closes it."""

    def __init__(self, server: ApiServer) -> None:
        self._port = server.port
        self._context = ssl.create_default_context(cafile=str(server.pki.ca))
        self._open: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def streams(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        if self._open is None:
            self._open = await asyncio.open_connection("127.0.0.1", self._port, ssl=self._context, limit=1 << 24)
        return self._open

    async def ask(self, raw: bytes, method: bytes = b"") -> RawResponse:
        """Send the bytes and read one response."""
        reader, writer = await self.streams()
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                writer.write(raw)
                answer = await read_answer(reader, method)
        except asyncio.IncompleteReadError, ConnectionError, ssl.SSLError:
            await self.close()
            return RawResponse(0, b"", b"")
        if b"connection: close" in answer.head.lower() or answer.status == 101:
            await self.close()
        return answer

    async def close(self) -> None:
        if self._open is not None:
            writer, self._open = self._open[1], None
            writer.transport.abort()


async def read_answer(reader: asyncio.StreamReader, method: bytes = b"") -> RawResponse:
    status = 100
    while status == 100:
        head = await reader.readuntil(b"\r\n\r\n")
        status = int(head.split(b" ", 2)[1])
    if method == b"HEAD" or status in (101, 204, 304):
        return RawResponse(status, head, b"")
    fields = dict(line.lower().split(b":", 1) for line in head.split(b"\r\n")[1:] if b":" in line)
    if b"content-length" in fields:
        return RawResponse(status, head, await reader.readexactly(int(fields[b"content-length"])))
    parts = []
    while size := int((await reader.readuntil(b"\r\n")).strip(), 16):
        parts.append((await reader.readexactly(size + 2))[:-2])
    await reader.readexactly(2)
    return RawResponse(status, head, b"".join(parts))


def request(method: bytes, target: bytes, body: bytes = b"", *headers: tuple[bytes, bytes]) -> bytes:
    """Build an administrator's request as bytes, without quoting or validation."""
    lines = [b"%b %b HTTP/1.1" % (method, target), b"Host: fuzz", b"Authorization: Bearer " + TOKEN.encode()]
    lines += [name + b": " + value for name, value in headers]
    lines.append(b"Content-Length: %d" % len(body))
    return b"\r\n".join([*lines, b"", body])


class ResourceUsage(NamedTuple):
    """A snapshot of a process's open files and memory."""

    resident: int
    files: int

    @classmethod
    def of(cls, server: ApiServer) -> ResourceUsage:
        assert server.process is not None, "it runs"
        folder = Path(f"/proc/{server.process.popen.pid}")
        return cls(int((folder / "statm").read_text().split()[1]) * 4096, len(os.listdir(folder / "fd")))

    def assert_no_leak(self, server: ApiServer) -> None:
        """Fail if the process keeps more connections or memory than in this snapshot, beyond an allowance for caches."""
        eventually(
            lambda: ResourceUsage.of(server).files <= self.files + SPARE_FILES,
            "the server closes finished connections",
            10,
        )
        grown = ResourceUsage.of(server).resident - self.resident
        assert grown < SPARE_BYTES, f"{grown >> 20} MiB more than before"


#: Connections to the store and idle ones that a client keeps.
SPARE_FILES = 24
#: Allows for lazy imports, objects that were really created, and memory that malloc keeps.
SPARE_BYTES = 120 << 20
