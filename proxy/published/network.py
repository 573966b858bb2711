"""Opens connections and listeners in another network namespace, through a thread that lives in it."""

import asyncio
import socket
from collections.abc import Callable
from concurrent.futures import Executor, ThreadPoolExecutor
from typing import Any, override

from minik8s.util.linux import netns
from minik8s.util.world import World


class Network(World):
    """Opens sockets in another network namespace. It subclasses :class:`World`, the interface through which components
    open connections, so it can replace the default.

    ``path`` is the namespace's file, or an executor whose thread is already in the namespace. The latter is for a
    namespace that the process has left, since without root a thread cannot switch back.
    """

    def __init__(self, path: str | Executor) -> None:
        self._executor = ThreadPoolExecutor(1, "network", netns.enter, (path,)) if isinstance(path, str) else path

    async def call[T](self, function: Callable[[], T]) -> T:
        """Call ``function`` in the namespace. Sockets that it opens stay there."""
        return await asyncio.get_running_loop().run_in_executor(self._executor, function)

    def call_blocking[T](self, function: Callable[[], T]) -> T:
        """Like :meth:`call`, for a ``function`` that returns sooner than the event loop could take a turn."""
        return self._executor.submit(function).result()

    async def _socket(self, kind: int, host: str) -> socket.socket:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        return await self.call(lambda: socket.socket(family, kind | socket.SOCK_NONBLOCK))

    async def listen(self, kind: int, host: str, port: int) -> socket.socket:
        """Return a socket of type ``kind`` (such as ``socket.SOCK_STREAM``) bound in the namespace."""
        listener = await self._socket(kind, host)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((host, port))
        return listener

    @override
    async def connect(self, protocol: Any, host: str, port: int, **options: Any) -> Any:
        sock = await self.connected(socket.SOCK_STREAM, host, port)
        if options.get("ssl"):
            options.setdefault("server_hostname", host)
        return await asyncio.get_running_loop().create_connection(protocol, sock=sock, **options)

    @override
    async def connect_datagrams(self, protocol: Any, host: str, port: int) -> Any:
        sock = await self.connected(socket.SOCK_DGRAM, host, port)
        return await asyncio.get_running_loop().create_datagram_endpoint(protocol, sock=sock)

    async def connected(self, kind: int, host: str, port: int) -> socket.socket:
        """Return a non-blocking socket of type ``kind`` in the namespace, connected to the IP address ``host``."""
        sock = await self._socket(kind, host)
        try:
            await asyncio.get_running_loop().sock_connect(sock, (host, port))
        except BaseException:
            sock.close()
            raise
        return sock
