"""The limits of the UDP relay, and the data and ends of spliced TCP connections."""

import asyncio
import contextlib
import os
import socket
import struct
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest
import uvloop

from minik8s.proxy.published.connections import Connections, prepare
from minik8s.proxy.published.handover import Handover
from minik8s.proxy.published.splice import SplicingRelay
from minik8s.proxy.userspace import relay
from tests.waiting import eventually_async

splices = pytest.mark.linux
DATA = os.urandom(12 << 20)


@contextlib.contextmanager
def relaying(kind, backend, listener):
    started = kind(Mock(choices=lambda _: [Mock(ip="127.0.0.1", port=backend.getsockname()[1])]))
    address = listener.getsockname()
    loop = uvloop.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        asyncio.run_coroutine_threadsafe(started.start_on(listener), loop).result(60)
        yield address
    finally:
        asyncio.run_coroutine_threadsafe(started.stop(), loop).result(60)
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


@pytest.fixture
def connect():
    """Yield a function that returns the two ends of a new connection through one relay."""
    with contextlib.ExitStack() as sockets, socket.create_server(("127.0.0.1", 0)) as backend:
        backend.settimeout(60)
        with relaying(SplicingRelay, backend, socket.create_server(("127.0.0.1", 0))) as address:

            def connect():
                client = sockets.enter_context(socket.create_connection(address, timeout=60))
                server = sockets.enter_context(backend.accept()[0])
                server.settimeout(60)
                return client, server

            yield connect


def send(sock, data):
    sock.sendall(data)
    sock.shutdown(socket.SHUT_WR)


def read(sock):
    return b"".join(iter(lambda: sock.recv(1 << 16), b""))


def reset(sock):
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()


@splices
def test_connections_keep_their_data_apart_while_one_reader_stalls(connect):
    ends = [*connect(), *connect()]
    sent = [DATA[number:] for number in range(4)]
    with ThreadPoolExecutor(4) as threads:
        sending = [threads.submit(send, *each) for each in zip(ends, sent, strict=True)]
        for sender, receiver in ((0, 1), (3, 2), (1, 0), (2, 3)):
            assert hash(read(ends[receiver])) == hash(sent[sender])
            sending[sender].result()


@splices
def test_a_response_follows_a_half_close(connect):
    client, server = connect()
    send(client, b"request")
    assert read(server) == b"request"
    send(server, b"response")
    assert read(client) == b"response"


@splices
def test_a_reset_is_passed_on_after_the_data_before_it(connect):
    client, server = connect()
    client.sendall(b"?")
    server.recv(1)
    server.sendall(b"half")
    reset(server)
    assert client.recv(100) == b"half"
    with pytest.raises(ConnectionResetError):
        client.recv(100)


@splices
def test_a_reset_during_an_upload_does_not_look_like_an_end(connect):
    client, server = connect()
    client.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        while True:
            client.send(DATA)
    client.settimeout(60)
    server.recv(1)
    reset(server)
    with pytest.raises(ConnectionResetError):
        client.recv(100)


@splices
@pytest.mark.parametrize("has_successor", [True, False])
async def test_a_stopping_relay_hands_its_connections_over_or_resets_them(has_successor):
    with contextlib.ExitStack() as stack, socket.create_server(("127.0.0.1", 0)) as listener:
        handover = Handover()
        handover.open_mailbox()
        mailbox = [end.dup() for end in handover._mailbox if has_successor]
        connections = Connections(handover)
        programs = []
        relayed = []
        for _ in range(2):
            programs.append(stack.enter_context(socket.create_connection(listener.getsockname(), timeout=60)))
            relayed.append(listener.accept()[0])
            relayed[-1].setblocking(False)
            prepare(relayed[-1])
        connections.join(*relayed)
        client, server = programs
        sending = asyncio.create_task(asyncio.to_thread(send, client, DATA))
        [connection] = connections.open
        await eventually_async(lambda: connection.ends[0].unsent, "the relay holds data")

        handover.is_stopping = True
        connections.close()
        handover.close()
        stack.callback(Connections(Handover(mailbox)).close)

        if has_successor:
            assert hash(await asyncio.to_thread(read, server)) == hash(DATA)
            await sending
        else:
            with pytest.raises(ConnectionResetError):
                await asyncio.to_thread(read, server)
            await asyncio.gather(sending, return_exceptions=True)


def test_a_new_udp_client_displaces_the_one_that_is_silent_for_longest(monkeypatch):
    monkeypatch.setattr(relay, "_MAX_UDP_CLIENTS", 4)
    with contextlib.ExitStack() as stack:

        def bound():
            sock = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
            sock.bind(("127.0.0.1", 0))
            sock.settimeout(60)
            return sock

        def exchange(client):
            client.sendto(b"request", address)
            _, sender = server.recvfrom(100)
            server.sendto(b"reply", sender)
            assert client.recv(100) == b"reply"
            return sender

        server = bound()
        address = stack.enter_context(relaying(relay.UdpRelay, server, bound()))
        busy = bound()
        first = exchange(busy)
        for _ in range(10):
            exchange(bound())
            assert exchange(busy) == first
