"""A node with two pods and a client outside, as network namespaces of this one process.

Sockets belong to the namespace in which they were made, so servers in pods and clients everywhere run on one event loop.

    client 192.168.77.2 ---- node 192.168.77.1 ---- pod-a 10.244.0.2
                                               ---- pod-b 10.244.0.6
"""

import asyncio
import contextlib
import ctypes
import os
import socket
import struct
import subprocess
from collections.abc import AsyncIterator, Iterator, Mapping
from ipaddress import ip_address
from pathlib import Path

_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)

NODE_IP, CLIENT_IP = "192.168.77.1", "192.168.77.2"
POD_IPS = {"pod-a": "10.244.0.2", "pod-b": "10.244.0.6"}
#: The addresses that :meth:`Network.add_ipv6` gives.
NODE_IPV6, CLIENT_IPV6 = "fd00:77::1", "fd00:77::2"
POD_IPV6S = {"pod-a": "fd00:244:1::2", "pod-b": "fd00:244:2::2"}
TIMEOUT = 3.0


def ip(*arguments: str) -> None:
    subprocess.run(["ip", *arguments], check=True, capture_output=True)


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


class Network:
    """Use as a context manager; leaves nothing behind."""

    def __init__(self, name: str = "pt") -> None:
        self._prefix = f"mk8s-{name}-{os.getpid()}-"
        self._home = os.open("/proc/thread-self/ns/net", os.O_RDONLY)

    def _name(self, name: str) -> str:
        return self._prefix + name

    @property
    def command_prefix(self) -> tuple[str, ...]:
        """The command prefix that runs a command in the node's namespace."""
        return "ip", "netns", "exec", self._name("node")

    def __enter__(self) -> Network:
        try:
            for name in ("node", "client", *POD_IPS):
                ip("netns", "add", self._name(name))
                ip("-n", self._name(name), "link", "set", "lo", "up")
            with self.inside("node"):
                Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
            self._connect("client", NODE_IP, CLIENT_IP, 24)
            # A packet to a Service must first be routed somewhere before it is turned round.
            ip("-n", self._name("node"), "route", "add", "default", "via", CLIENT_IP)
            for name, address in POD_IPS.items():
                gateway = address.rpartition(".")[0] + "." + str(int(address.rpartition(".")[2]) - 1)
                self._connect(name, gateway, address, 30)
        except BaseException:
            self.__exit__()
            raise
        return self

    def _connect(self, name: str, gateway: str, address: str, bits: int) -> None:
        node, other = self._name("node"), self._name(name)
        ip("-n", node, "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", other)
        for namespace, link, own in ((node, name, gateway), (other, "eth0", address)):
            ip("-n", namespace, "address", "add", f"{own}/{bits}", "dev", link)
            ip("-n", namespace, "link", "set", link, "up")
        ip("-n", other, "route", "add", "default", "via", gateway)

    def add_ipv6(self) -> None:
        node = self._name("node")
        for name, own in {"client": CLIENT_IPV6, **POD_IPV6S}.items():
            gateway = own[:-1] + "1"
            for place, link, address in (("node", name, gateway), (name, "eth0", own)):
                # A link is silent during duplicate address detection.
                ip("-n", self._name(place), "link", "set", link, "down")
                with self.inside(place):
                    for scope in ("all", link):
                        Path(f"/proc/sys/net/ipv6/conf/{scope}/accept_dad").write_text("0")
                ip("-n", self._name(place), "link", "set", link, "up")
                ip("-n", self._name(place), "address", "add", f"{address}/64", "dev", link, "nodad")
            ip("-n", self._name(name), "route", "add", "default", "via", gateway)
        with self.inside("node"):
            Path("/proc/sys/net/ipv6/conf/all/forwarding").write_text("1")
        ip("-n", node, "route", "add", "default", "via", CLIENT_IPV6)
        # The links lost their IPv4 routes when they went down.
        ip("-n", node, "route", "add", "default", "via", CLIENT_IP)
        for name, own in {"client": CLIENT_IP, **POD_IPS}.items():
            ip("-n", self._name(name), "route", "add", "default", "via", str(ip_address(own) - 1))

    def __exit__(self, *exc: object) -> None:
        for name in ("node", "client", *POD_IPS):
            subprocess.run(["ip", "netns", "delete", self._name(name)], capture_output=True, check=False)
        os.close(self._home)

    @contextlib.contextmanager
    def inside(self, name: str) -> Iterator[None]:
        """Switch this thread to a network namespace for the block. Never await inside it."""
        target = os.open(f"/run/netns/{self._name(name)}", os.O_RDONLY)
        try:
            _enter(target)
            yield
        finally:
            _enter(self._home)
            os.close(target)

    # --- servers and clients ------------------------------------------------------------------------------------

    @contextlib.asynccontextmanager
    async def tcp_server(self, name: str, port: int, ips: Mapping[str, str] = POD_IPS) -> AsyncIterator[None]:
        """Run a server that replies with its own name and the client's address."""

        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writer.write(f"{name} {writer.get_extra_info('peername')[0]}".encode())
            writer.close()

        with self.inside(name):
            listener = socket.create_server((ips[name], port), family=_family(ips[name]))
        server = await asyncio.start_server(answer, sock=listener)
        try:
            yield
        finally:
            server.close()

    @contextlib.asynccontextmanager
    async def udp_server(self, name: str, port: int, ips: Mapping[str, str] = POD_IPS) -> AsyncIterator[None]:
        with self.inside(name):
            listener = socket.socket(_family(ips[name]), socket.SOCK_DGRAM)
            listener.bind((ips[name], port))
        transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
            lambda: _Answering(name), sock=listener
        )
        try:
            yield
        finally:
            transport.close()

    def udp_socket(self, name: str, address: str, port: int) -> socket.socket:
        with self.inside(name):
            made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        made.setblocking(False)
        made.connect((address, port))
        return made

    def sctp_socket(self, name: str, address: str = "") -> socket.socket:
        """Raw, since few kernels have sockets for it: packets as they are, to ``address`` or for this pod."""
        with self.inside(name):
            made = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_SCTP)
        made.setblocking(False)
        if address:
            made.connect((address, 0))
        return made

    async def ask(
        self, name: str, address: str, port: int, *, protocol: str = "TCP", patience: float = TIMEOUT
    ) -> tuple[str, str]:
        """Connect and return (the server's name, the source address that it saw). Raises OSError or TimeoutError."""
        with self.inside(name):
            caller = socket.socket(_family(address), socket.SOCK_DGRAM if protocol == "UDP" else socket.SOCK_STREAM)
        caller.setblocking(False)
        try:
            async with asyncio.timeout(patience):
                await asyncio.get_running_loop().sock_connect(caller, (address, port))
                if protocol == "UDP":
                    caller.send(b"who?")
                data = await asyncio.get_running_loop().sock_recv(caller, 100)
        finally:
            caller.close()
        who, _, seen = data.decode().partition(" ")
        return who, seen


class _Answering(asyncio.DatagramProtocol):
    def __init__(self, name: str) -> None:
        self._name = name

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        self._transport.sendto(f"{self._name} {addr[0]}".encode(), addr)  # type: ignore[attr-defined]


async def ask_udp(flow: socket.socket) -> str:
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(TIMEOUT):
        await loop.sock_sendall(flow, b"who?")
        return (await loop.sock_recv(flow, 100)).decode().partition(" ")[0]


def sctp_greeting(port: int) -> bytes:
    """Build an SCTP INIT packet (RFC 9260, 3.3.2) with a valid checksum."""
    init = struct.pack(">BBHIIHHI", 1, 0, 20, 7, 65536, 1, 1, 1)
    checksum = 0xFFFFFFFF  # CRC-32C
    for byte in struct.pack(">HHII", 5000, port, 0, 0) + init:
        checksum ^= byte
        for _ in range(8):
            checksum = checksum >> 1 ^ (0x82F63B78 if checksum & 1 else 0)
    return struct.pack(">HHI", 5000, port, 0) + struct.pack("<I", checksum ^ 0xFFFFFFFF) + init


def _enter(descriptor: int) -> None:
    if _libc.setns(descriptor, _CLONE_NEWNET):
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
