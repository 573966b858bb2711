"""What a program can observe on a socket. Each row makes one observation over a :class:`Way`, and names the result.

The rows' sleeps are the silences and outages that they test. A peer loses its power by a filter that drops all of its
socket's packets, so that rows can run side by side.
"""

import contextlib
import errno
import hashlib
import os
import select
import socket
import struct
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from minik8s.proxy.published import filters
from minik8s.util.linux import netns

#: The server's ports. Nothing listens at "closed", and "deaf" and "late" drop their packets.
TCP_PORTS = {"open": 5001, "closed": 5002, "deaf": 5003, "late": 5004}
UDP_PORTS = {"echo": 5005, "udp-closed": 5006}
#: On the machine's network but on no host, and on no network.
NO_HOST = "192.0.2.9"
NO_NETWORK = "198.51.100.1"
#: Longer than a kernel keeps a closed socket (60 s), and than conntrack keeps a half-closed connection (120 s).
SILENCE = 130
#: Twice as long as :func:`keep_alive` takes to give up. Both are counted by the kernel, however slow the machine is.
SHORT_SILENCE = 8
DEADLINE = 240
_BLOCK = os.urandom(1 << 16)

#: Row -> the result on the machine.
QUICK = {}
SLOW = {}


class Way:
    """Leads from the network namespace ``clients`` to ``servers``, which answers at ``host`` and ``ports``.

    ``pod`` is a process of the clients' pod, if the relay is to find their sockets there.
    """

    def __init__(self, clients, servers, host, ports=None, pod=None):
        self._pod = pod
        self._namespaces = {"client": clients, "server": servers}
        self.host = host
        self.is_published = host == "127.0.0.1"
        self.ports = ports or TCP_PORTS | UDP_PORTS
        self._lock = threading.Lock()
        self._stack = contextlib.ExitStack()

    def __enter__(self):
        self.listeners = {name: self.bound(TCP_PORTS[name]) for name in ("open", "deaf", "late")}
        for listener in self.listeners.values():
            listener.listen(1024)
        cut_off(self.listeners["deaf"])
        cut_off(self.listeners["late"])
        self.echo = self.bound(UDP_PORTS["echo"], socket.SOCK_DGRAM)
        return self

    def __exit__(self, *_):
        self._stack.close()

    def open(self, side, kind=socket.SOCK_STREAM):
        with netns.entered(self._namespaces[side]):
            sock = socket.socket(type=kind)
        sock.settimeout(DEADLINE)
        return sock

    def client(self, kind=socket.SOCK_STREAM):
        return self._stack.enter_context(self.open("client", kind))

    def bound(self, port, kind=socket.SOCK_STREAM):
        sock = self._stack.enter_context(self.open("server", kind))
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(("", port))
        return sock

    def give_to_pod(self, sock):
        """Let a process in the pod hold a client's socket too, as the program that had opened it would."""
        if self._pod:
            command = ["nsenter", f"--target={self._pod}", "--user", "--preserve-credentials", "--pid", "--net"]
            self._stack.enter_context(held_by(command, sock))

    def address(self, name):
        return self.host, self.ports[name]

    def pair(self):
        """Return the client's and the server's end of a new connection."""
        client = self.client()
        with self._lock:
            client.connect(self.address("open"))
            server = self._stack.enter_context(self.listeners["open"].accept()[0])
        server.settimeout(DEADLINE)
        return client, server


@contextlib.contextmanager
def held_by(command, sock):
    """Keep a socket open in a process that ``command`` runs."""
    command = [*command, "sh", "-c", "echo; read _"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, pass_fds=[sock.fileno()]) as holder:
        assert holder.stdout.readline()
        yield


def observe(rows, ways):
    """Run the rows over all ways at once. Returns way -> row -> result."""
    jobs = [(name, row) for name in ways for row in rows if name != "in" or row not in _OUTBOUND_ONLY]
    with ThreadPoolExecutor(len(jobs)) as threads:
        results = threads.map(lambda job: outcome(job[1], ways[job[0]]), jobs)
    table = {name: {} for name in ways}
    for (name, row), result in zip(jobs, results, strict=True):
        table[name][row.__name__] = result
    return table


def outcome(action, *arguments):
    try:
        return action(*arguments)
    except OSError as error:
        return errno.errorcode.get(error.errno, "hangs")


def cut_off(sock):
    filters._attach(sock, filters._DROP)


def restore(sock):
    filters.unmute(sock)


def reset(sock):
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()


def keep_alive(sock, count=2):
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 2)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, count)


def read(sock):
    """Return all that arrives, and how it ends."""
    data = b""
    while isinstance(part := outcome(sock.recv, 100), bytes) and part:
        data += part
    return f"{data.decode()} {part or 'EOF'}".strip()


def converse(client, server):
    for sender, receiver in ((server, client), (client, server)):
        sender.sendall(b"?")
        if receiver.recv(1) != b"?":
            return "EOF"
    return "works"


def fill(sock):
    """Send until the socket has had no room for a second. Returns what was sent, or None if nothing holds it back."""
    sent = bytearray()
    poller = select.poll()
    poller.register(sock, select.POLLOUT)
    while poller.poll(1000):
        sent += _BLOCK[: sock.send(_BLOCK)]
        if len(sent) > 256 << 20:
            return None
    return hashlib.sha256(sent).digest()


def drain(sender, receiver, sent):
    if sent is None:
        return "never blocks"
    sender.shutdown(socket.SHUT_WR)
    received = hashlib.sha256()
    while data := receiver.recv(1 << 20):
        received.update(data)
    return "blocks, then whole" if received.digest() == sent else "corrupt"


def _row(table, result):
    def add(row):
        table[row] = result
        return row

    return add


def _row_for_each_side(table, result):
    """Add two rows for a function of a connection's two ends. The name says which end is the first argument."""

    def add(observe):
        for side, order in (("client", 1), ("server", -1)):

            def row(way, order=order):
                return observe(*way.pair()[::order])

            row.__name__ = f"{side}_{observe.__name__}"
            table[row] = result

    return add


def _connect(client, address):
    with contextlib.suppress(ConnectionResetError):  # which follows a handshake
        client.connect(address)
    return "connects"


# -- connecting --


@_row(QUICK, "ECONNREFUSED")
def closed_port(way):
    return _connect(way.client(), way.address("closed"))


@_row(QUICK, "EHOSTUNREACH")
def unreachable_host(way):
    return _connect(way.client(), (NO_HOST, 5001))


@_row(QUICK, "ENETUNREACH")
def unreachable_network(way):
    return _connect(way.client(), (NO_NETWORK, 5001))


@_row(QUICK, "ETIMEDOUT")
def unanswered_syn(way):
    client = way.client()
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 3000)
    return _connect(client, way.address("deaf"))


@_row(SLOW, "ETIMEDOUT")
def unanswered_syn_with_default_timeout(way):
    return _connect(way.client(), way.address("deaf"))


def _answer_after(way, seconds):
    client = way.client()
    client.setblocking(False)
    client.connect_ex(way.address("late"))
    client.settimeout(DEADLINE)
    poller = select.poll()
    poller.register(client, select.POLLOUT)
    first = "connects" if poller.poll(seconds * 1000) else "waits"
    restore(way.listeners["late"])
    with way.listeners["late"].accept()[0] as server:
        server.settimeout(DEADLINE)
        return f"{first}, then {converse(client, server)}"


@_row(QUICK, "waits, then works")
def late_answer(way):
    return _answer_after(way, 3)


@_row(SLOW, "waits, then works")
def very_late_answer(way):
    return _answer_after(way, 40)


# -- ending --


@_row_for_each_side(QUICK, "bye EOF")
def closes(one, other):
    one.sendall(b"bye")
    one.close()
    return read(other)


@_row_for_each_side(QUICK, "bye ECONNRESET")
def resets(one, other):
    converse(one, other)
    one.sendall(b"bye")
    reset(one)
    return read(other)


@_row_for_each_side(QUICK, "ECONNRESET")
def closes_with_unread_data(one, other):
    other.sendall(b"unread")
    one.recv(1, socket.MSG_PEEK)
    one.close()
    return read(other)


def _write_until_error(sock):
    for _ in range(DEADLINE * 10):
        sock.sendall(b"anyone?")
        time.sleep(0.1)
    return "hangs"


@_row_for_each_side(QUICK, "EPIPE")
def closes_and_is_written_to(one, other):
    one.close()
    read(other)
    return _write_until_error(other)


def _half_close(one, other, silence):
    one.sendall(b"request")
    one.shutdown(socket.SHUT_WR)
    request = read(other)
    time.sleep(silence)
    other.sendall(b"response")
    other.close()
    one.settimeout(60)
    return f"{request}, {read(one)}"


@_row_for_each_side(QUICK, "request EOF, response EOF")
def half_closes(one, other):
    return _half_close(one, other, 0)


# -- silence --


@_row(SLOW, "works")
def long_silence(way):
    ends = way.pair()
    time.sleep(SILENCE)
    return converse(*ends)


@_row_for_each_side(SLOW, "request EOF, response EOF")
def half_closes_before_long_silence(one, other):
    return _half_close(one, other, SILENCE)


@_row_for_each_side(SLOW, "bye EOF")
def closes_long_before_the_read(one, other):
    one.sendall(b"bye")
    one.close()
    time.sleep(SILENCE)
    return read(other)


def _outage(one, other, seconds):
    converse(one, other)
    cut_off(one)
    time.sleep(seconds)
    restore(one)
    one.settimeout(SILENCE)
    return converse(one, other)


@_row_for_each_side(SLOW, "works")
def has_a_long_outage_without_keepalive(one, other):
    return _outage(one, other, SILENCE)


# -- keepalive --


@_row_for_each_side(QUICK, "works")
def probes_a_living_peer(one, other):
    keep_alive(one)
    time.sleep(SHORT_SILENCE)
    return converse(one, other)


@_row_for_each_side(QUICK, "works")
def probes_through_a_short_outage(one, other):
    keep_alive(one, count=100)
    return _outage(other, one, SHORT_SILENCE)


def _probe_dead_peer(one, other):
    converse(one, other)
    keep_alive(one)
    cut_off(other)
    return read(one)


@_row(QUICK, "ETIMEDOUT")
def caller_probes_a_dead_peer(way):
    """This and the next are the quick ones of the rows below: inwards, those wait for Docker's proxy to give up."""
    return _probe_dead_peer(*way.pair())


@_row(QUICK, "ETIMEDOUT")
def callee_probes_a_dead_peer(way):
    return _probe_dead_peer(*way.pair()[::-1])


@_row_for_each_side(SLOW, "ETIMEDOUT")
def probes_a_dead_peer(one, other):
    return _probe_dead_peer(one, other)


@_row_for_each_side(SLOW, "ETIMEDOUT")
def writes_to_a_dead_peer_with_keepalive(one, other):
    """With the options of gRPC's clients."""
    converse(one, other)
    keep_alive(one)
    one.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 5000)
    cut_off(other)
    one.sendall(b"?")
    return read(one)


def _client_of_dead_peer(way):
    client, server = way.pair()
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 5000)
    cut_off(server)
    return client


@_row(QUICK, "ETIMEDOUT")
def client_keeps_writing_to_a_dead_peer(way):
    return _write_until_error(_client_of_dead_peer(way))


@_row(SLOW, "ETIMEDOUT")
def client_writes_once_to_a_dead_peer(way):
    client = _client_of_dead_peer(way)
    way.give_to_pod(client)
    client.sendall(b"?")
    client.settimeout(SILENCE)
    return read(client)


# -- back pressure --


@_row_for_each_side(QUICK, "blocks, then whole")
def sends_to_a_stalled_reader(one, other):
    return drain(one, other, fill(one))


@_row_for_each_side(SLOW, "blocks, then whole")
def sends_to_a_reader_that_stalls_for_long(one, other):
    sent = fill(one)
    time.sleep(SILENCE)
    return drain(one, other, sent)


# -- UDP --


def _ask(way, address):
    """Send datagrams until one has an answer. Kernels limit the rate of their ICMP errors."""
    tries = 5 if way.is_published else DEADLINE // 2  # there silence is expected, and waiting longer proves little
    client = way.client(socket.SOCK_DGRAM)
    client.setsockopt(socket.SOL_IP, 11, 1)  # IP_RECVERR: without it, only a closed port is reported
    client.connect(address)
    client.settimeout(2)
    for _ in range(tries):
        client.send(b"?")
        with contextlib.suppress(TimeoutError):
            return client.recv(100)
    return "silence"


@_row(QUICK, "ECONNREFUSED")
def udp_closed_port(way):
    return _ask(way, way.address("udp-closed"))


@_row(QUICK, "EHOSTUNREACH")
def udp_unreachable_host(way):
    return _ask(way, (NO_HOST, 5005))


@_row(QUICK, "ENETUNREACH")
def udp_unreachable_network(way):
    return _ask(way, (NO_NETWORK, 5005))


@_row(QUICK, [1, 9000])
def udp_keeps_boundaries(way):
    client = way.client(socket.SOCK_DGRAM)
    client.connect(way.address("echo"))
    sizes = []
    for size in (1, 9000):
        client.send(bytes(size))
        way.echo.sendto(*way.echo.recvfrom(1 << 16))
        sizes.append(len(client.recv(1 << 16)))
    return sizes


_OUTBOUND_ONLY = {
    caller_probes_a_dead_peer,
    callee_probes_a_dead_peer,
    client_keeps_writing_to_a_dead_peer,
    unreachable_host,
    unreachable_network,
    udp_unreachable_host,
    udp_unreachable_network,
}
