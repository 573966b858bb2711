"""A machine of the test's own: a network namespace that plays the host, and neighbours on its network.

What makes a cluster's network (``minik8s.cluster.networking.network``) is run in there as it is, so packet-filter policies and kernel
settings may be anything and nobody else's cluster notices.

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

from minik8s.cluster.spec import Spec

_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)

HOST, NEIGHBOUR = "198.18.0.1", "198.18.0.2"


def run(*command: str) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=20).stdout


def enter(namespace: str) -> None:
    """Move this thread, and what it starts from now on."""
    descriptor = os.open(namespace, os.O_RDONLY | os.O_CLOEXEC)
    try:
        if _libc.setns(descriptor, _CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), f"cannot enter {namespace}")
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def inside(name: str) -> Iterator[None]:
    """Sockets, processes and settings made meanwhile are those of the namespace ``name``."""
    before = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    enter(f"/run/netns/{name}")
    try:
        yield
    finally:
        enter(f"/proc/self/fd/{before}")
        os.close(before)


class FakeHost:
    """Use as a context manager: this thread is then on the host. ``pod`` is a namespace without links."""

    def __init__(self, name: str = "t") -> None:
        self.host, self.neighbour, self.pod = (f"{name}{os.getpid()}-{end}" for end in ("host", "neighbour", "pod"))
        self._stack = contextlib.ExitStack()

    def __enter__(self) -> "FakeHost":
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
            # Whoever wants in sends everything to the host and sees what comes of it.
            run("ip", "-n", self.neighbour, "route", "add", "default", "via", HOST)
        except BaseException:
            self._stack.close()
            raise
        return self

    def __exit__(self, *exc: object) -> None:
        self._stack.close()


def cluster(name: str, nodes: int, slot: int) -> Spec:
    """Links, routes and rules are its machine's. The names of namespaces are everybody's: they carry this process's number."""
    return Spec(f"{name}{os.getpid()}", nodes=nodes, slot=slot)


def listener(address: str = "0.0.0.0") -> socket.socket:
    """Where this thread is now; it stays there."""
    made = socket.create_server((address, 0))
    made.settimeout(5)
    return made


def reaches(target: tuple[str, int]) -> bool:
    """Whether a connection from where this thread is now comes about."""
    try:
        socket.create_connection(target, timeout=2).close()
    except OSError:
        return False
    return True


def setting(name: str, value: str | None = None) -> str:
    """A kernel setting of the namespace where this thread is now (``net/ipv4/ip_forward``)."""
    path = Path("/proc/sys", name)
    if value is not None:
        path.write_text(value)
    return path.read_text().strip()


def advertise_router(link: str) -> None:
    """Tell everybody on ``link`` that this thread's namespace leads to all of IPv6: what CAP_NET_RAW is enough for."""
    source, everybody = socket.inet_pton(socket.AF_INET6, "fe80::bad"), socket.inet_pton(socket.AF_INET6, "ff02::1")
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as wire:
        wire.bind((link, 0))
        mac = wire.getsockname()[4]
        wire.send(_advertisement(source, everybody, mac))


def _advertisement(source: bytes, everybody: bytes, mac: bytes) -> bytes:
    """The frame, with a route for half an hour in it (RFC 4861, section 4.2)."""
    advertisement = struct.pack("!BBHBBHII", 134, 0, 0, 64, 0, 1800, 0, 0) + b"\x01\x01" + mac  # and our address
    pseudo = source + everybody + struct.pack("!II", len(advertisement), socket.IPPROTO_ICMPV6)
    total = sum(struct.unpack(f"!{len(pseudo + advertisement) // 2}H", pseudo + advertisement))
    total = (total & 0xFFFF) + (total >> 16)
    checksum = struct.pack("!H", ~((total & 0xFFFF) + (total >> 16)) & 0xFFFF)
    header = struct.pack("!IHBB", 6 << 28, len(advertisement), socket.IPPROTO_ICMPV6, 255) + source + everybody
    return bytes.fromhex("333300000001") + mac + b"\x86\xdd" + header + advertisement[:2] + checksum + advertisement[4:]
