"""The event loop of every component: uvloop, without its two pools of threads (see :mod:`minik8s.util.threads`).

One is the default executor, behind ``asyncio.to_thread``. The other is libuv's, which resolves two names at a time and
cannot cancel a lookup. With it, two webhooks whose resolver is silent would keep an API server from finding its store.
"""

import asyncio
import errno
import ipaddress
import os
import socket
from concurrent.futures import Future
from functools import partial
from typing import Any, override

import uvloop

from minik8s.util import threads


class EventLoop(uvloop.Loop):
    """A loop on which neither a blocking job nor a lookup waits for another."""

    def __init__(self) -> None:
        super().__init__()
        self.set_default_executor(threads.ThreadPerJob())
        self._lookups: dict[tuple[Any, ...], Future[Any]] = {}

    @override
    async def getaddrinfo(
        self, host: Any, port: Any, *, family: int = 0, type: int = 0, proto: int = 0, flags: int = 0
    ) -> Any:
        """Resolve a name. A caller who has given up and tries again joins the lookup that is still running."""
        if not _is_name(host):
            return socket.getaddrinfo(host, port, family, type, proto, flags)
        question = (host, port, family, type, proto, flags)
        self._lookups = {asked: lookup for asked, lookup in self._lookups.items() if not lookup.done()}
        if question not in self._lookups:
            self._lookups[question] = threads.start_daemon(partial(_resolve, *question))
        return list(await asyncio.wrap_future(self._lookups[question]))

    @override
    async def create_connection(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        """Connect like uvloop, which would resolve a name without calling :meth:`getaddrinfo`."""
        if not _is_name(host):
            return await super().create_connection(protocol_factory, host, port, **options)
        if options.get("ssl") and options.get("server_hostname") is None:
            options["server_hostname"] = host
        connection = await self._connect_to_any(host, port, options.pop("family", 0))
        return await super().create_connection(protocol_factory, sock=connection, **options)

    async def _connect_to_any(self, host: str, port: int, family: int) -> socket.socket:
        """Try the addresses of a name in turn. If none answers, raise the error of the first, which is preferred."""
        errors = []
        for each_family, *_, address in await self.getaddrinfo(host, port, family=family, type=socket.SOCK_STREAM):
            try:
                return await self._connect_to(each_family, address)
            except OSError as error:
                errors.append(error.errno or errno.EIO)
        raise OSError(errors[0], os.strerror(errors[0]))  # worded as for an address

    async def _connect_to(self, family: int, address: Any) -> socket.socket:
        connection = socket.socket(family)
        try:
            connection.setblocking(False)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await self.sock_connect(connection, address)
        except BaseException:
            connection.close()
            raise
        return connection


def _is_name(host: str | bytes | None) -> bool:
    if not host:
        return False
    try:
        ipaddress.ip_address(host if isinstance(host, str) else host.decode("latin-1"))
    except ValueError:
        return True
    return False


def _resolve(host: str | bytes, *question: Any) -> list[Any]:
    try:
        return socket.getaddrinfo(host, *question)
    except UnicodeError as error:  # a label is empty or too long, and callers expect an OSError
        raise socket.gaierror(socket.EAI_NONAME, f"invalid host name: {error}") from None
