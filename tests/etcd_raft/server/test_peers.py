"""The peer transport when a connection breaks."""

import asyncio
import socket
import threading
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from minik8s.etcd_raft.raft.messages import Message, MessageType
from minik8s.etcd_raft.server import lookup, peers
from minik8s.etcd_raft.server.peers import Transport
from minik8s.etcd_raft.tlsinfo import TLS
from tests.waiting import eventually


class Closed:
    """A fake uvloop writer whose connection has closed before its reader noticed."""

    transport = SimpleNamespace(get_write_buffer_size=lambda: 0)

    def is_closing(self) -> bool:
        return True

    def write(self, data: bytes) -> None:
        raise RuntimeError("unable to perform operation on <TCPTransport closed=True>; the handler is closed")


async def test_sending_on_a_just_closed_connection_does_not_crash_the_member(tmp_path: Path) -> None:
    """The peer is reported unreachable and the member continues."""
    reports: list[Message] = []
    transport = Transport(id=1, cluster=lambda: 7, tls=TLS(), folder=tmp_path)
    transport.deliver = reports.append
    transport.set_peers({2: ["http://127.0.0.1:1"]})
    closed: Any = Closed()
    transport.peers[2]._writer = closed
    transport.send([Message(MessageType.HEARTBEAT, to=2, sender=1)])
    assert [(report.type, report.sender) for report in reports] == [(MessageType.UNREACHABLE, 2)]
    await transport.close()


def test_a_silent_resolver_gets_one_question_and_does_not_keep_the_loop_from_closing(tmp_path, monkeypatch):
    answer = threading.Event()
    lookups = []

    def silent(host, *arguments, **options):
        lookups.append((host, threading.current_thread().daemon))
        answer.wait(60)
        raise socket.gaierror(socket.EAI_AGAIN, "no answer")

    async def dial_twice():
        transport = Transport(id=1, cluster=lambda: 7, tls=TLS(), folder=tmp_path)
        for _ in range(2):
            with pytest.raises(TimeoutError):
                await transport.dial("http://stopped.invalid:2380", 2)

    monkeypatch.setattr(socket, "getaddrinfo", silent)
    monkeypatch.setattr(peers, "_CONNECT_SECONDS", 0.01)
    try:
        asyncio.run(dial_twice())
        assert eventually(lambda: lookups, "the lookup begins") == [("stopped.invalid", True)]
    finally:
        answer.set()


async def test_each_address_of_a_peer_is_tried_and_the_last_refusal_is_raised(monkeypatch):
    answers = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (address, 0)) for address in ("127.0.0.2", "127.0.0.1")]
    async with await asyncio.start_server(lambda _reader, writer: writer.close(), "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *arguments, **options: answers)
        _reader, writer = await lookup.open_connection("peer.invalid", port, None)
        assert writer.get_extra_info("peername") == ("127.0.0.1", port)
        writer.close()
    with pytest.raises(ConnectionRefusedError):
        await lookup.open_connection("peer.invalid", port, None)
