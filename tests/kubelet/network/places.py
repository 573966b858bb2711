"""Pods without any runtime: network namespaces, and sockets inside them."""

import os
import socket

from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.network.namespaces import entered

CIDR = "10.97.5.0/24"


class Namespaces:
    """Network namespaces that last as long as the test."""

    def __init__(self) -> None:
        self._fds: list[int] = []

    def new(self) -> str:
        before = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        syscalls.unshare(syscalls.CLONE_NEWNET)
        self._fds.append(os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC))
        syscalls.setns(before, syscalls.CLONE_NEWNET)
        os.close(before)
        return f"/proc/self/fd/{self._fds[-1]}"

    def close(self) -> None:
        for fd in self._fds:
            os.close(fd)


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def listen(namespace: str, address: str, port: int) -> socket.socket:
    with entered(namespace):
        server = socket.create_server((address, port), family=_family(address))
    server.settimeout(5)
    return server


def talk(namespace: str, server: socket.socket, address: str, port: int, seconds: float = 5) -> str:
    """Connect from ``namespace`` and return the source address that the server sees."""
    with entered(namespace):
        client = socket.socket(_family(address))
    client.settimeout(seconds)
    with client:
        client.connect((address, port))
        accepted, peer = server.accept()
        accepted.close()
    return peer[0]


OWN = "/proc/thread-self/ns/net"
