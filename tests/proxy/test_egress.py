"""Outbound traffic of a rootless cluster. Machine, cluster and node are network namespaces of the test's own.

node 10.64.0.11 ── host 10.64.0.1 ── the relay ── machine, which has the "outside" addresses on its loopback
"""

import asyncio
import contextlib
import errno
import os
import socket
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
import uvloop

from minik8s.cluster.host.networking import network, rootless
from minik8s.cluster.state.spec import Spec
from minik8s.kubelet.network import nftables
from minik8s.net.hostaddress import ROOTLESS_HOST_ADDRESS
from minik8s.proxy.published import destinations, egress, filters, keepalive, timeouts
from minik8s.proxy.published import udp as udp_module
from minik8s.proxy.published.network import Network
from minik8s.util.linux import netns
from tests.e2e.socket_table import converse, held_by, outcome, read
from tests.waiting import eventually

pytestmark = [pytest.mark.root, pytest.mark.binary("ip", "iptables-restore")]

MACHINE, HOST, NODE, POD = (f"egress{os.getpid()}-{name}" for name in ("machine", "host", "node", "pod"))
FIRST, SECOND, UNROUTED = "192.0.2.1", "192.0.2.2", "198.51.100.1"
MAX_MAPPINGS = 8


def ip(namespace, *lines):
    subprocess.run(["ip", "-n", namespace, "-batch", "-"], input="\n".join(lines), text=True, check=True)


def path(namespace):
    return network.NETNS / namespace


@contextlib.contextmanager
def relaying():
    with ThreadPoolExecutor(1) as cluster, ThreadPoolExecutor(1, "", netns.enter, (str(path(MACHINE)),)) as machine:
        cluster.submit(netns.enter, str(path(HOST))).result()
        loop = uvloop.new_event_loop()
        machine.submit(loop.run_forever)

        def run(work):
            return asyncio.run_coroutine_threadsafe(work, loop).result(60)

        try:
            relays = run(egress.start_egress(Network(cluster), rootless.EGRESS_PORT))
            yield
            for relay in relays:
                run(relay.stop())
        finally:
            loop.call_soon_threadsafe(loop.stop)
            machine.submit(loop.close).result()


@pytest.fixture(params=["iptables", "nftables"])
def bind(request, monkeypatch):
    """Start the relay, and yield a function that binds a socket in a namespace."""
    monkeypatch.setattr(udp_module, "_MAX_MAPPINGS", MAX_MAPPINGS)
    destinations._machine_address.cache_clear()  # another test's machine had other addresses
    monkeypatch.setattr(timeouts, "_NODE_NETWORKS", NODE)
    monkeypatch.setattr(rootless, "HOST_PATH", str(path(HOST)))
    monkeypatch.setattr(network, "has_iptables", lambda: request.param == "iptables")
    with contextlib.ExitStack() as stack:
        for name in (MACHINE, NODE):
            netns.create(path(name))
            stack.callback(netns.delete, path(name))
        with netns.entered(str(path(MACHINE))):
            rootless._create_host_network()
            stack.callback(netns.delete, path(HOST))
            rootless.share_loopback(Spec("egress", iptables=network.has_iptables()))
        ip(MACHINE, "link set lo up", f"addr add {FIRST} dev lo", f"addr add {SECOND} dev lo")
        ip(HOST, f"link add n1 type veth peer name eth0 netns {NODE}", "addr add 10.64.0.1/24 dev n1", "link set n1 up")
        ip(NODE, "addr add 10.64.0.11/24 dev eth0", "link set eth0 up", "route add default via 10.64.0.1")
        stack.enter_context(relaying())

        def bind(kind, namespace, address="", port=0):
            with netns.entered(str(path(namespace))):
                sock = stack.enter_context(socket.socket(type=kind))
            sock.bind((address, port))
            sock.settimeout(60)
            return sock

        yield bind


@pytest.fixture
def udp(bind):
    return partial(bind, socket.SOCK_DGRAM)


@pytest.fixture
def tcp(bind):
    return partial(bind, socket.SOCK_STREAM)


def connect(client, listener, destination=None):
    """Return the server's end of a new connection, after a byte has passed."""
    listener.listen()
    client.connect(destination or listener.getsockname())
    server, _ = listener.accept()
    server.sendall(b"!")
    assert client.recv(1) == b"!"
    return server


def test_connecting_ends_as_it_does_on_the_machine(tcp):
    for namespace in (NODE, HOST):
        assert tcp(namespace).connect_ex((FIRST, 5432)) == errno.ECONNREFUSED
        assert tcp(namespace).connect_ex((UNROUTED, 5432)) == errno.ENETUNREACH
        connect(tcp(namespace), tcp(MACHINE, FIRST)).close()


def test_only_the_control_plane_connects_to_the_machines_loopback(tcp):
    private = tcp(MACHINE, "127.0.0.1", 5432)
    connect(tcp(HOST), private).close()
    assert tcp(HOST).connect_ex(("127.0.0.1", 5433)) == errno.ECONNREFUSED
    assert tcp(NODE).connect_ex((ROOTLESS_HOST_ADDRESS, 5432)) == errno.ECONNREFUSED
    assert tcp(NODE).connect_ex(("10.64.0.1", rootless.EGRESS_PORT)) == errno.ECONNREFUSED
    connect(tcp(NODE), tcp(MACHINE, "", 8000), (ROOTLESS_HOST_ADDRESS, 8000)).close()


def test_one_port_has_a_connection_to_each_of_several_servers(tcp):
    client = tcp(NODE, "10.64.0.11", 40000)
    first = connect(client, tcp(MACHINE, FIRST, 80))
    with first, netns.entered(str(path(NODE))), socket.socket() as second:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        second.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        second.bind(client.getsockname())
        second.settimeout(60)
        connect(second, tcp(MACHINE, SECOND, 80)).close()
        first.sendall(b"first")
        assert client.recv(100) == b"first"


def test_keepalive_notices_a_dead_peer(tcp, monkeypatch):
    monkeypatch.setattr(keepalive, "CHECK_SECONDS", 0.1)
    client = tcp(NODE)
    with connect(client, tcp(MACHINE, FIRST)) as server:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT):
            client.setsockopt(socket.IPPROTO_TCP, option, 1)
        filters.mute(server)
        with pytest.raises(OSError, match="Connection timed out"):
            client.recv(1)


def test_a_server_that_returns_learns_that_its_client_has_timed_out(tcp, monkeypatch):
    monkeypatch.setattr(keepalive, "CHECK_SECONDS", 0.1)
    client = tcp(NODE)
    with connect(client, tcp(MACHINE, FIRST)) as server:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 500)
        filters.mute(server)
        eventually(lambda: outcome(client.send, b"?") == "ETIMEDOUT", "the client gives up, without a reset")
        filters.unmute(server)
        server.settimeout(60)
        assert read(server).endswith("ECONNRESET")


@pytest.fixture
def pod(tcp, monkeypatch):
    """Yield a function that connects a pod, whose node masquerades it. It returns the client and the server."""
    monkeypatch.setattr(keepalive, "CHECK_SECONDS", 0.1)
    with contextlib.ExitStack() as stack:
        netns.create(path(POD))
        stack.callback(netns.delete, path(POD))
        ip(NODE, f"link add p1 type veth peer name eth0 netns {POD}", "addr add 10.65.0.1/24 dev p1", "link set p1 up")
        ip(POD, "addr add 10.65.0.2/24 dev eth0", "link set eth0 up", "route add default via 10.65.0.1")
        with netns.entered(str(path(NODE))):
            Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
            nftables.masquerade("10.65.0.0/24", [])

        def dial(milliseconds, *, is_in_container=True):
            client = tcp(POD)
            server = stack.enter_context(connect(client, tcp(MACHINE, FIRST)))
            server.settimeout(60)
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, milliseconds)
            if is_in_container:
                stack.enter_context(held_by(["nsenter", f"--net={path(POD)}", "unshare", "--pid", "--fork"], client))
            return client, server

        yield dial


@pytest.mark.binary("nsenter", "unshare")
def test_one_write_to_a_dead_peer_times_out_after_the_pods_own_timeout(pod):
    hasty, patient, default = connections = [pod(milliseconds) for milliseconds in (1000, 600_000, 0)]
    for client, server in reversed(connections):
        filters.mute(server)
        client.sendall(b"!")

    assert read(hasty[0]) == "ETIMEDOUT"

    for client, server in (patient, default):
        filters.unmute(server)
        assert server.recv(1) == b"!"
        assert converse(client, server) == "works"
        assert not client.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)


@pytest.mark.binary("nsenter", "unshare")
def test_when_the_machine_gives_up_a_pod_times_out_and_another_client_is_reset(pod):
    with netns.entered(str(path(MACHINE))):
        Path("/proc/sys/net/ipv4/tcp_retries2").write_text("1")
    connections = [pod(0), pod(0, is_in_container=False)]
    for client, server in connections:
        filters.mute(server)
        client.sendall(b"!")
    assert [read(client) for client, _ in connections] == ["ETIMEDOUT", "ECONNRESET"]


def exchange(client, server, data=b"request", destination=None):
    """Send a datagram and its reply, and return the client's address as the server saw it."""
    destination = destination or server.getsockname()
    client.sendto(data, destination)
    received, sender = server.recvfrom(1 << 16)
    assert received == data
    server.sendto(data[::-1], sender)
    assert client.recvfrom(1 << 16) == (data[::-1], destination)
    return sender


def test_one_socket_reaches_several_servers_from_one_port(udp):
    client = udp(NODE)
    servers = [udp(MACHINE, FIRST, 123), udp(MACHINE, SECOND, 123), udp(MACHINE, SECOND, 443)]
    messages = (b"", b"odd", os.urandom(60000))
    ports = {exchange(client, server, data)[1] for data in messages for server in servers}
    assert len(ports) == 1


def test_a_query_goes_to_the_nameserver_that_it_names(udp):
    udp(MACHINE, FIRST, 53)  # silent
    second = udp(MACHINE, SECOND, 53)
    for namespace in (NODE, HOST):
        client = udp(namespace)
        client.sendto(b"query", (FIRST, 53))
        exchange(client, second)


@pytest.mark.parametrize("namespace", [NODE, HOST], ids=["node", "host"])
def test_a_closed_port_is_refused_at_once(udp, namespace):
    client = udp(namespace)
    client.connect((FIRST, 53))
    for _ in range(2):
        client.send(b"query")
        with pytest.raises(ConnectionRefusedError):
            client.recv(100)
    exchange(client, udp(MACHINE, FIRST, 53))


def test_an_unreachable_destination_does_not_disturb_the_others(udp):
    client = udp(NODE)
    server = udp(MACHINE, SECOND, 123)
    for _ in range(20):
        client.sendto(b"lost", (FIRST, 123))
        client.sendto(b"lost", (UNROUTED, 123))
        exchange(client, server)
    client.setsockopt(socket.SOL_IP, udp_module._IP_RECVERR, 1)
    client.sendto(b"lost", (UNROUTED, 123))
    with pytest.raises(OSError, match="Network is unreachable"):
        client.recv(100)


def test_any_number_of_queries_is_answered_and_displaces_no_other_flow(udp):
    caller = udp(NODE)
    peer = udp(MACHINE, FIRST, 5060)
    nameserver = udp(MACHINE, FIRST, 53)
    address = exchange(caller, peer)
    for _ in range(MAX_MAPPINGS * 5):
        exchange(udp(NODE), nameserver)
    peer.sendto(b"ring", address)
    assert caller.recv(100) == b"ring"


def test_a_new_flow_displaces_the_least_recently_used(udp):
    busy = udp(NODE)
    server = udp(MACHINE, FIRST, 123)
    address = exchange(busy, server)
    for _ in range(MAX_MAPPINGS * 3):
        exchange(udp(NODE), server)
        assert exchange(busy, server) == address


def test_only_a_destination_can_reply(udp):
    client = udp(NODE)
    server = udp(MACHINE, FIRST, 123)
    address = exchange(client, server)
    udp(MACHINE, SECOND, 123).sendto(b"stranger", address)
    exchange(client, server)


def test_only_the_control_plane_reaches_the_machines_loopback(udp):
    exchange(udp(HOST), udp(MACHINE, "127.0.0.53", 53))
    udp(MACHINE, "127.0.0.1", 8125)
    client = udp(NODE)
    client.connect((ROOTLESS_HOST_ADDRESS, 8125))
    client.send(b"private")
    with pytest.raises(ConnectionRefusedError):
        client.recv(100)
    sender, _ = exchange(udp(NODE), udp(MACHINE, "", 8126), destination=(ROOTLESS_HOST_ADDRESS, 8126))
    assert sender == FIRST


def allow_pings(namespace):
    with netns.entered(str(path(namespace))):
        Path("/proc/sys/net/ipv4/ping_group_range").write_text("0 0")


def ping(address, payload=b"!", count=1):
    """Ping from the node, and return the first ``count`` replies' senders, sequence numbers and payloads."""
    allow_pings(NODE)
    with netns.entered(str(path(NODE))):
        sock = socket.socket(type=socket.SOCK_DGRAM, proto=socket.IPPROTO_ICMP)
    with sock:
        sock.settimeout(60)
        sock.setsockopt(socket.SOL_IP, 11, 1)  # IP_RECVERR
        replies = []
        for number in range(count):
            sock.sendto(struct.pack("!B5xH", 8, number) + payload, (address, 0))
            reply, (sender, _) = sock.recvfrom(1 << 16)
            replies.append((sender, int.from_bytes(reply[6:8]), reply[8:]))
        return replies


@pytest.mark.usefixtures("bind")
def test_each_ping_gets_one_reply_from_its_destination():
    allow_pings(MACHINE)
    for address in (FIRST, ROOTLESS_HOST_ADDRESS, "10.64.0.1"):
        for payload in (b"odd", bytes(4000)):
            assert ping(address, payload, 3) == [(address, number, payload) for number in range(3)]


@pytest.mark.usefixtures("bind")
def test_a_ping_fails_as_it_does_on_the_machine():
    allow_pings(MACHINE)
    with pytest.raises(OSError, match=os.strerror(errno.ENETUNREACH)):
        ping(UNROUTED)
    ip(MACHINE, "link add lan0 type veth peer name lan1", "link set lan0 up", "link set lan1 up")
    ip(MACHINE, "addr add 203.0.113.1/24 dev lan0")
    with pytest.raises(OSError, match=os.strerror(errno.EHOSTUNREACH)):
        ping("203.0.113.2")


@pytest.mark.usefixtures("bind")
def test_pings_to_the_outside_are_refused_until_the_machine_allows_them(caplog):
    with pytest.raises(OSError, match=os.strerror(errno.EHOSTUNREACH)):
        ping(FIRST)
    assert "net.ipv4.ping_group_range" in caplog.text
    assert ping("10.64.0.1") == [("10.64.0.1", 0, b"!")]
    allow_pings(MACHINE)
    assert ping(FIRST) == [(FIRST, 0, b"!")]


@pytest.mark.usefixtures("bind")
def test_sctp_to_the_outside_gets_the_only_error_that_ends_an_association():
    init = struct.pack("!HH8xBxHI", 40000, 80, 1, 20, 0xC0FFEE) + bytes(12)  # raw, since few kernels have SCTP
    with (
        netns.entered(str(path(NODE))),
        socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_SCTP) as client,
        socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_ICMP) as errors,
    ):
        errors.settimeout(60)
        client.settimeout(60)
        client.connect((FIRST, 0))
        client.send(init)
        with pytest.raises(OSError, match=os.strerror(errno.ENOPROTOOPT)):
            client.recv(100)
        assert errors.recv(1000).endswith(init)


def test_a_server_on_all_addresses_replies_on_a_machine_that_has_only_loopback(udp):
    ip(MACHINE, f"addr del {FIRST}/32 dev lo", f"addr del {SECOND}/32 dev lo")
    sender, _ = exchange(udp(NODE), udp(MACHINE, "", 8126), destination=(ROOTLESS_HOST_ADDRESS, 8126))
    assert sender == destinations.OFFLINE_ADDRESS


def test_a_flow_to_the_machine_follows_a_change_of_its_address(udp):
    client = udp(NODE)
    server = udp(MACHINE, "", 8125)
    destination = (ROOTLESS_HOST_ADDRESS, 8125)
    assert exchange(client, server, destination=destination)[0] == FIRST

    ip(MACHINE, f"addr del {FIRST}/32 dev lo")
    server.settimeout(0.1)

    def arrives_from_the_new_address():
        client.sendto(b"again", destination)
        return server.recvfrom(100)[1][0] == SECOND

    eventually(arrives_from_the_new_address, ignoring=(TimeoutError,))
    server.settimeout(60)
    client.sendto(b"last", destination)
    while (received := server.recvfrom(100))[0] != b"last":
        pass
    server.sendto(b"reply", received[1])
    assert client.recvfrom(100) == (b"reply", destination)


def test_an_idle_flow_gives_its_port_back(udp, monkeypatch):
    monkeypatch.setattr(udp_module, "_IDLE_SECONDS", 0.05)
    server = udp(MACHINE, FIRST, 123)
    udp(NODE).sendto(b"request", server.getsockname())
    _, (_, port) = server.recvfrom(100)

    def is_free():
        with contextlib.suppress(OSError):
            return udp(MACHINE, "", port)
        return None

    eventually(is_free)
