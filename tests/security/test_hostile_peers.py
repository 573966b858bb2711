"""Tests that hostile clients and backends cannot exhaust the API server's memory or forge its responses."""

import contextlib
import json
import os
import socket
import ssl
import threading
import urllib.request
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store
from tests.apiserver.manifests import pod

MB = 1 << 20
#: What each attack sends, or unpacks to, and how much of it the server may ever hold.
SENT, HELD = 160 * MB, 40 * MB
PROXY = "/api/v1/namespaces/default/pods/p/proxy/"
Answer = Callable[[socket.socket], None]


class Peer:
    """What listens in the pod: reads one request on each connection and answers as the test says."""

    def __init__(self) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        self.answer: Answer = lambda connection: None
        self.asked = b""
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            with connection, contextlib.suppress(OSError):
                connection.settimeout(60)
                self.asked = connection.recv(65536)
                self.answer(connection)


class Victim:
    """An API server, and a pod of the attacker's behind it."""

    def __init__(self, server: ApiServer, peer: Peer) -> None:
        self.server, self.peer = server, peer
        self.trusting = ssl.create_default_context(cafile=str(server.pki.ca))
        assert server.process is not None, "it has been started"
        self.process = Path(f"/proc/{server.process.popen.pid}")

    def send(self, method: str, path: str, body: Any, kind: str = "application/json") -> None:
        headers = {"authorization": f"Bearer {TOKEN}", "content-type": kind}
        request = urllib.request.Request(self.server.url + path, json.dumps(body).encode(), headers, method=method)
        urllib.request.urlopen(request, context=self.trusting, timeout=30).close()

    def connect(self) -> ssl.SSLSocket:
        return self.trusting.wrap_socket(
            socket.create_connection(("127.0.0.1", self.server.port), timeout=60), server_hostname="127.0.0.1"
        )

    def get(self, path: str, *more: str) -> tuple[bytes, int]:
        """The head of an answer, and how many bytes follow it until the end."""
        lines = [
            f"GET {path} HTTP/1.1",
            "Host: x",
            f"Authorization: Bearer {TOKEN}",
            "Connection: close",
            *more,
            "",
            "",
        ]
        with self.connect() as connection:
            connection.sendall("\r\n".join(lines).encode())
            data = b""
            while b"\r\n\r\n" not in data:
                data += connection.recv(65536) or b"\r\n\r\n"
            head, _, rest = data.partition(b"\r\n\r\n")
            size = len(rest)
            with contextlib.suppress(ssl.SSLEOFError, ConnectionResetError):
                while got := connection.recv(MB):
                    size += len(got)
            return head, size

    @contextlib.contextmanager
    def holding_little(self) -> Iterator[None]:
        """Assert that the process grows by at most ``HELD`` during the block."""
        (self.process / "clear_refs").write_text("5")  # forget the peak so far
        before = self._memory("VmRSS")
        yield
        grown = self._memory("VmHWM") - before
        assert grown < HELD, f"the server held {grown // MB} MB"

    def _memory(self, field: str) -> int:
        lines = (self.process / "status").read_text().splitlines()
        return next(int(line.split()[1]) * 1024 for line in lines if line.startswith(field))


@pytest.fixture(scope="module")
def victim(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Victim]:
    folder = tmp_path_factory.mktemp("victim")
    store, peer = Store(folder / "store", "etcd_raft"), Peer()
    server = ApiServer(folder, store, Pki(folder / "pki"), "--disable-admission-plugins=ServiceAccount")
    try:
        store.start()
        server.start()
        made = Victim(server, peer)
        merge = "application/merge-patch+json"
        made.send("POST", "/api/v1/nodes", {"metadata": {"name": "n"}})
        address = {"type": "InternalIP", "address": "127.0.0.1"}
        made.send("PATCH", "/api/v1/nodes/n/status", {"status": {"addresses": [address]}}, merge)
        manifest = pod("p", nodeName="n")
        manifest["spec"]["containers"][0]["ports"] = [{"containerPort": peer.port}]
        made.send("POST", "/api/v1/namespaces/default/pods", manifest)
        status = {"podIP": "127.0.0.1", "podIPs": [{"ip": "127.0.0.1"}], "phase": "Running"}
        made.send("PATCH", "/api/v1/namespaces/default/pods/p/status", {"status": status}, merge)
        made.get(PROXY)  # what is loaded for the first of its kind is nobody's attack
        yield made
        log = server.process.log.read_text() if server.process else ""
        assert "Traceback" not in log, f"a peer made the API server log a bug:\n{log[-4000:]}"
    finally:
        server.stop()
        store.stop()
        peer.listener.close()


def flood(connection: socket.socket) -> None:
    for _ in range(SENT // MB):
        connection.sendall(bytes(MB))


def test_endless_http_chunk_from_a_pod_is_streamed_not_buffered(victim: Victim) -> None:
    def answer(connection: socket.socket) -> None:
        connection.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n" % SENT)
        flood(connection)
        connection.sendall(b"\r\n0\r\n\r\n")

    victim.peer.answer = answer
    with victim.holding_little():
        assert victim.get(PROXY)[1] >= SENT


def test_compressed_response_is_never_held_unpacked(victim: Victim) -> None:
    packer = zlib.compressobj(9, wbits=31)
    page = b"".join([*(packer.compress(bytes(MB)) for _ in range(SENT // MB)), packer.flush()])

    def answer(connection: socket.socket) -> None:
        head = f"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Encoding: gzip\r\nContent-Length: {len(page)}\r\n\r\n"
        connection.sendall(head.encode() + page)

    victim.peer.answer = answer
    with victim.holding_little():
        assert len(page) // 2 < victim.get(PROXY)[1] < 2 * len(page)


@pytest.mark.parametrize("upgrade", ["", "Connection: Upgrade\r\nUpgrade: x\r\n"], ids=["answer", "tunnel"])
def test_slow_client_applies_backpressure_to_the_pod(victim: Victim, upgrade: str) -> None:
    """Logs go the one way, exec, attach and port-forward the other."""
    stopped = threading.Event()

    def answer(connection: socket.socket) -> None:
        connection.sendall(f"HTTP/1.1 {'101' if upgrade else '200'} OK\r\n{upgrade}\r\n".encode())
        connection.settimeout(1)
        try:
            flood(connection)
        except TimeoutError:
            stopped.set()

    victim.peer.answer = answer
    with victim.holding_little(), victim.connect() as idle:
        head = f"GET {PROXY} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {TOKEN}\r\n{upgrade}\r\n"
        idle.sendall(head.encode())
        assert stopped.wait(60), "all of it was taken, though nobody reads"


@pytest.mark.parametrize(
    "begin",
    [
        b"GET / HTTP/1.1\r\nX: ",
        b"GET / HTTP/1.1\r\nX",
        b"GET /",
        b"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX: ",
    ],
    ids=["value", "name", "url", "trailer"],
)
def test_client_that_never_finishes_its_headers_is_disconnected(victim: Victim, begin: bytes) -> None:
    gone = contextlib.suppress(ConnectionError, ssl.SSLError)  # perhaps before all is sent
    with victim.holding_little(), victim.connect() as connection, gone:
        connection.sendall(begin)
        for _ in range(SENT // MB):
            connection.sendall(b"x" * MB)
        while connection.recv(MB):
            pass


def test_pod_response_cannot_affect_other_proxied_requests(victim: Victim) -> None:
    """No header of its answers ends the answer early, frames it twice, or is more than a header."""
    for head in (
        b"HTTP/1.1 200 OK\r\nX: a\rAccess-Control-Allow-Origin: *",
        b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 2",
        b"HTTP/1.1 200 OK\r\nContent-Length: -5",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked",
        b"HTTP/1.1 099 OK",
        b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x",
        b"HTTP/1.1 100 Continue\r\n\r\n" * 100 + b"HTTP/1.1 200 OK",
    ):
        victim.peer.answer = lambda connection, head=head: connection.sendall(head + b"\r\n\r\nhello")  # type: ignore[misc]
        assert victim.get(PROXY)[0].startswith(b"HTTP/1.1 503 "), head
    for head in (
        b"200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked",
        b"200 OK\r\nX: a\nAccess-Control-Allow-Origin: *",
        b"200 OK\r\nX: a\n\nHTTP/1.1 200 OK\nContent-Length: 0",
        b"200 OK\r\nContent-Length : 2",
        b"999 OK",
        b"304 Not Modified\r\nContent-Length: 9",
    ):
        whole = b"HTTP/1.1 " + head + b"\r\n\r\n5\r\nhello\r\n0\r\n\r\n"
        victim.peer.answer = lambda connection, whole=whole: connection.sendall(whole)  # type: ignore[misc]
        answered = victim.get(PROXY)[0]
        assert answered.startswith(b"HTTP/1.1 " + head[:3])
        assert b"content-length" not in answered.lower()
        assert b"access-control" not in answered.lower()


def test_an_unescaped_url_reaches_the_pod(victim: Victim) -> None:
    victim.peer.answer = lambda connection: connection.sendall(b"HTTP/1.1 200 OK\n\nhi")
    assert victim.get(f"{PROXY}é?q=é")[0].startswith(b"HTTP/1.1 200 ")
    assert b"%C3%A9?q=%C3%A9 " in victim.peer.asked


def test_a_body_is_not_read_as_a_second_request(victim: Victim) -> None:
    """Who names ``Content-Length`` among what is of one connection only would turn a GET into whatever its body says."""
    victim.peer.answer = lambda connection: connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
    victim.get(PROXY, "Connection: content-length", f"Content-Length: {os.cpu_count() or 1}")
    assert b"content-length: " in victim.peer.asked.lower()
