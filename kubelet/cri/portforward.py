"""Opens TCP connections to a port inside a pod, for port forwarding. All runtimes use it."""

import asyncio

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.network.namespaces import tcp_socket


async def connect(
    port: int, *, namespace: str = "", address: str = "127.0.0.1"
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Open a TCP connection in the network ``namespace`` (a path such as ``/proc/PID/ns/net``; empty for our own).

    Raises :class:`RuntimeServiceError` if the connection fails.
    """
    try:
        if not namespace:
            return await asyncio.open_connection(address, port)
        sock = tcp_socket(namespace)
        try:
            await asyncio.get_running_loop().sock_connect(sock, (address, port))
            return await asyncio.open_connection(sock=sock)
        except BaseException:
            sock.close()
            raise
    except OSError as error:
        text = f"failed to connect to localhost:{port} inside the pod: {error.strerror or error}"
        raise RuntimeServiceError(text) from error
