"""Another network than the one that we are in, for connections and listeners: a thread lives there and makes the sockets."""

import asyncio
import socket
from concurrent.futures import Executor, ThreadPoolExecutor
from typing import Any

from minik8s.componentbase import netns
from minik8s.componentbase.world import World


class Network(World):
    """``path`` is that of a network namespace, or an executor whose thread is in one: without root, no thread can come back."""

    def __init__(self, path: str | Executor) -> None:
        self._inside = ThreadPoolExecutor(1, "network", netns.enter, (path,)) if isinstance(path, str) else path

    async def _socket(self, kind: int, host: str) -> socket.socket:
        make = (socket.AF_INET6 if ":" in host else socket.AF_INET, kind | socket.SOCK_NONBLOCK)
        return await asyncio.get_running_loop().run_in_executor(self._inside, socket.socket, *make)

    async def listen(self, kind: int, host: str, port: int) -> socket.socket:
        """A bound socket of that kind (``socket.SOCK_STREAM``)."""
        listener = await self._socket(kind, host)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((host, port))
        return listener

    async def connect(self, protocol: Any, host: str, port: int, **options: Any) -> Any:
        made = await self.connected(socket.SOCK_STREAM, host, port)
        if options.get("ssl"):
            options.setdefault("server_hostname", host)
        return await asyncio.get_running_loop().create_connection(protocol, sock=made, **options)

    async def connect_datagrams(self, protocol: Any, host: str, port: int) -> Any:
        made = await self.connected(socket.SOCK_DGRAM, host, port)
        return await asyncio.get_running_loop().create_datagram_endpoint(protocol, sock=made)

    async def connected(self, kind: int, host: str, port: int) -> socket.socket:
        """A non-blocking socket of that kind, connected to the address ``host``."""
        made = await self._socket(kind, host)
        try:
            await asyncio.get_running_loop().sock_connect(made, (host, port))
        except BaseException:
            made.close()
            raise
        return made
