"""A fake host for network tests: a network namespace that plays the host, and a neighbour on its network.

``minik8s.cluster.host.networking.network`` runs in it unchanged, so a test may set any packet-filter policy or sysctl
without affecting other clusters.

    neighbour 198.18.0.2 ---- host 198.18.0.1 ---- the bridges of clusters
"""

import contextlib
import ctypes
import os
import socket
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

from minik8s.cluster.state.spec import Spec

_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)

HOST = "198.18.0.1"
NEIGHBOUR = "198.18.0.2"


def run(*command: str) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=20).stdout


def enter(namespace: str) -> None:
    """Move this thread, and the processes that it starts from now on, into the network namespace at this path."""
    descriptor = os.open(namespace, os.O_RDONLY | os.O_CLOEXEC)
    try:
        if _libc.setns(descriptor, _CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), f"cannot enter {namespace}")
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def inside(name: str) -> Iterator[None]:
    """Run the block in the network namespace ``name``, to which its sockets, processes and sysctls then belong."""
    original = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    enter(f"/run/netns/{name}")
    try:
        yield
    finally:
        enter(f"/proc/self/fd/{original}")
        os.close(original)


class FakeHost:
    """Use as a context manager: this thread is then on the host. ``pod`` is a namespace without links."""

    def __init__(self, name: str = "t") -> None:
        self.host, self.neighbour, self.pod = (f"{name}{os.getpid()}-{role}" for role in ("host", "neighbour", "pod"))
        self._stack = contextlib.ExitStack()

    def __enter__(self) -> FakeHost:
        try:
            for name in (self.host, self.neighbour, self.pod):
                run("ip", "netns", "add", name)
                self._stack.callback(subprocess.run, ["ip", "netns", "del", name], check=False, capture_output=True)
                run("ip", "-n", name, "link", "set", "lo", "up")
            self._stack.enter_context(inside(self.host))
            run("ip", "link", "add", "uplink", "type", "veth", "peer", "name", "eth0", "netns", self.neighbour)
            run("ip", "addr", "add", f"{HOST}/24", "dev", "uplink")
            run("ip", "link", "set", "uplink", "up")
            run("ip", "-n", self.neighbour, "addr", "add", f"{NEIGHBOUR}/24", "dev", "eth0")
            run("ip", "-n", self.neighbour, "link", "set", "eth0", "up")
            # The neighbour routes everything through the host, as an attacker on its network could.
            run("ip", "-n", self.neighbour, "route", "add", "default", "via", HOST)
        except BaseException:
            self._stack.close()
            raise
        return self

    def __exit__(self, *exc: object) -> None:
        self._stack.close()


def cluster(name: str, nodes: int, slot: int) -> Spec:
    """Return a cluster's spec. Its name includes this process's pid, because namespace names are machine-wide."""
    return Spec(f"{name}{os.getpid()}", nodes=nodes, slot=slot)


def listener(address: str = "0.0.0.0") -> socket.socket:
    """Return a listening TCP socket in this thread's current network namespace."""
    server = socket.create_server((address, 0))
    server.settimeout(5)
    return server


def can_connect(target: tuple[str, int]) -> bool:
    """Return whether a TCP connection from this thread's network namespace succeeds."""
    try:
        socket.create_connection(target, timeout=2).close()
    except OSError:
        return False
    return True


def sysctl(name: str, value: str | None = None) -> str:
    """Read a sysctl such as ``net/ipv4/ip_forward`` in this thread's network namespace, after setting any ``value``."""
    path = Path("/proc/sys", name)
    if value is not None:
        path.write_text(value)
    return path.read_text().strip()


def advertise_router(link: str) -> None:
    """Send an IPv6 router advertisement on ``link``, as any process with CAP_NET_RAW can."""
    source = socket.inet_pton(socket.AF_INET6, "fe80::bad")
    all_nodes = socket.inet_pton(socket.AF_INET6, "ff02::1")
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as raw_socket:
        raw_socket.bind((link, 0))
        mac = raw_socket.getsockname()[4]
        raw_socket.send(_advertisement(source, all_nodes, mac))


def _advertisement(source: bytes, all_nodes: bytes, mac: bytes) -> bytes:
    """Return the Ethernet frame of an advertisement with a router lifetime of 30 minutes (RFC 4861, section 4.2)."""
    advertisement = struct.pack("!BBHBBHII", 134, 0, 0, 64, 0, 1800, 0, 0) + b"\x01\x01" + mac  # and our address
    pseudo_header = source + all_nodes + struct.pack("!II", len(advertisement), socket.IPPROTO_ICMPV6)
    total = sum(struct.unpack(f"!{len(pseudo_header + advertisement) // 2}H", pseudo_header + advertisement))
    total = (total & 0xFFFF) + (total >> 16)
    checksum = struct.pack("!H", ~((total & 0xFFFF) + (total >> 16)) & 0xFFFF)
    header = struct.pack("!IHBB", 6 << 28, len(advertisement), socket.IPPROTO_ICMPV6, 255) + source + all_nodes
    return bytes.fromhex("333300000001") + mac + b"\x86\xdd" + header + advertisement[:2] + checksum + advertisement[4:]
