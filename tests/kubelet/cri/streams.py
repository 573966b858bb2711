"""Programs that talk between containers, and readers of their output."""

import asyncio

from minik8s.kubelet.criapi import ExecSession
from tests.kubelet.cri.conftest import SECONDS


async def collect(session: ExecSession) -> dict[int, bytes]:
    streams = {1: bytearray(), 2: bytearray()}
    async with asyncio.timeout(SECONDS):
        async for number, data in session.output():
            streams[number] += data
    return {number: bytes(data) for number, data in streams.items()}


async def read_until(session: ExecSession, text: bytes) -> bytes:
    seen = b""
    async with asyncio.timeout(SECONDS):
        async for _number, data in session.output():
            seen += data
            if text in seen:
                return seen
    raise AssertionError(f"the stream ended without {text!r}: {seen!r}")


SERVER = """
import socket
s = socket.create_server(("0.0.0.0", 80))
while True:
    c, peer = s.accept()
    c.sendall(("from " + peer[0]).encode())
    c.close()
"""
CLIENT = """
import socket, sys, time
for _ in range(2000):
    try:
        print(socket.create_connection((sys.argv[1], 80), 60).recv(99).decode())
        break
    except ConnectionRefusedError:
        time.sleep(0.05)
"""
