"""The acceptor reaches a live client at once, however many before it have given up."""

import asyncio
import socket
import ssl

from minik8s.apiserver.serving.acceptor import Acceptor


async def test_no_handshake_is_begun_with_clients_that_have_hung_up(pki):
    begun = []

    class Greeter(asyncio.Protocol):
        def __init__(self):
            begun.append(self)

        def connection_made(self, transport):
            transport.write(b"hello")
            transport.close()

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*pki.issue("apiserver", "kube-apiserver", server=True))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = listener.getsockname()
        for _ in range(20):
            with socket.create_connection(address) as impatient:
                impatient.sendall(b"\x16\x03\x01")
        acceptor = Acceptor(listener, Greeter, tls, backlog=128)
        try:
            reader, writer = await asyncio.open_connection(*address, ssl=ssl.create_default_context(cafile=pki.ca))
            assert await reader.read() == b"hello"
            writer.close()
            await writer.wait_closed()
        finally:
            acceptor.close()
    assert len(begun) == 1
