"""A fake kubelet, to which the API server forwards streams."""

import asyncio
import ssl
from collections.abc import AsyncIterator

import pytest

from tests.apiserver.harness import ApiServer


class FakeKubelet:
    """Serves ``/containerLogs`` as chunked text, and upgrades every other request to an echo."""

    def __init__(self) -> None:
        self.requests: list[str] = []
        self.user = ""
        self.port = 0

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        certificate = writer.get_extra_info("peercert")
        self.user = dict(pair for rdn in certificate["subject"] for pair in rdn)["commonName"]
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        self.requests.append(head)
        path = head.split(" ")[1]
        if path.startswith("/containerLogs/"):
            await self._log(writer, path)
        elif "upgrade: echo" in head.lower():
            writer.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()
        else:
            text = b"unable to upgrade: missing upgrade headers"
            writer.write(b"HTTP/1.1 400 Bad Request\r\nContent-Length: %d\r\n\r\n%b" % (len(text), text))
        writer.close()

    async def _log(self, writer: asyncio.StreamWriter, path: str) -> None:
        if "previous=true" in path:
            text = b'previous terminated container "c" in pod "p" not found'
            writer.write(b"HTTP/1.1 400 Bad Request\r\nContent-Length: %d\r\n\r\n%b" % (len(text), text))
            return
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        for line in (b"one\n", b"two\n", b"three\n"):
            writer.write(b"%x\r\n%b\r\n" % (len(line), line))
            await writer.drain()
        if "follow=true" not in path:  # otherwise this kubelet drops the connection mid-stream
            writer.write(b"0\r\n\r\n")


@pytest.fixture
async def kubelet(server: ApiServer) -> AsyncIterator[FakeKubelet]:
    played = FakeKubelet()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*server.pki.issue("kubelet", "system:node:n9", server=True))
    context.load_verify_locations(server.pki.ca)
    context.verify_mode = ssl.CERT_REQUIRED
    listener = await asyncio.start_server(played.serve, "127.0.0.1", 0, ssl=context, limit=1 << 20)
    played.port = listener.sockets[0].getsockname()[1]
    yield played
    listener.close()
