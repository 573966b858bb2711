"""Listens on the Unix sockets in the kubelet's root directory."""

import asyncio
import logging
import socket
from collections.abc import Awaitable, Callable
from pathlib import Path

from minik8s.util.host.system import socket_path

log = logging.getLogger(__name__)


def listen(listener: socket.socket, path: Path) -> None:
    """Make ``listener`` a non-blocking server at ``path`` that only our own user can connect to. Raises OSError."""
    path.unlink(missing_ok=True)
    with socket_path(path) as short:
        listener.bind(short)
    path.chmod(0o600)
    listener.listen()
    listener.setblocking(False)


async def serve_on_demand(path: Path, serve: Callable[[socket.socket], Awaitable[None]]) -> None:
    """Listen until cancelled, and call ``serve(listener)`` for the first client. A failure leaves the kubelet up."""
    try:
        with socket.socket(socket.AF_UNIX) as listener:
            listen(listener, path)
            await _await_client(listener)
            await serve(listener)
    except (OSError, ImportError) as error:
        log.error("cannot serve on %s: %s", path, error)
    await asyncio.Event().wait()


async def _await_client(listener: socket.socket) -> None:
    """Return once a connection is waiting to be accepted."""
    loop = asyncio.get_running_loop()
    has_client = asyncio.Event()
    loop.add_reader(listener.fileno(), has_client.set)
    try:
        await has_client.wait()
    finally:
        loop.remove_reader(listener.fileno())


async def accept(listener: socket.socket, new_protocol: Callable[[], asyncio.BaseProtocol]) -> None:
    """Give each connection to a new protocol, until cancelled."""
    # Not create_unix_server, which looks at the socket's path: that led through a descriptor which is closed by now.
    loop = asyncio.get_running_loop()
    while True:
        client, _ = await loop.sock_accept(listener)
        await loop.connect_accepted_socket(new_protocol, client)
