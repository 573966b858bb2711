"""The kubelet reads a process's sockets from the kernel's tables."""

import os
import socket

from minik8s.kubelet.server import sockets


def test_listening_sockets_are_reported_by_protocol_address_and_port():
    with socket.create_server(("127.0.0.1", 0)) as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.bind(("127.0.0.1", 0))
        with socket.create_connection(tcp.getsockname()) as client:
            listening = sockets.of_process(os.getpid(), "")["listening"]
            assert {"protocol": "TCP", "address": "127.0.0.1", "port": client.getsockname()[1]} not in listening
        assert {"protocol": "TCP", "address": "127.0.0.1", "port": tcp.getsockname()[1]} in listening
        assert {"protocol": "UDP", "address": "127.0.0.1", "port": udp.getsockname()[1]} in listening


def test_a_network_namespace_without_the_pods_address_is_not_reported():
    assert sockets.of_process(os.getpid(), "203.0.113.77") is None


def test_a_connection_attempt_is_reported_by_its_remote_end():
    table = f"header\n 0: {'0' * 32}:C000 {'0' * 32}:1538 02 0\n 1: {'0' * 32}:0050 {'0' * 32}:0000 0A 0\n"
    assert list(sockets.in_state(table, "TCP", "02")) == [{"protocol": "TCP", "address": "::", "port": 5432}]
