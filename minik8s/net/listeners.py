"""Opens or inherits listening sockets."""

import os
import socket

from minik8s.util.world import current_world

#: The TLS 1.2 ciphers; TLS 1.3 has no weak ones. uvicorn's default varies by version, and used to be weak.
CIPHERS = "ECDHE+AESGCM:ECDHE+CHACHA20"
_SD_LISTEN_FDS_START = 3


def handed_over() -> list[socket.socket]:
    """Return the listening sockets inherited through socket activation (sd_listen_fds(3))."""
    if os.environ.get("LISTEN_PID") != str(os.getpid()):
        return []
    count = int(os.environ.get("LISTEN_FDS", "0"))
    return [socket.socket(fileno=_SD_LISTEN_FDS_START + index) for index in range(count)]


def take_over(hosts: str, port: int) -> tuple[list[socket.socket], list[tuple[str, int]]]:
    """Return the inherited sockets, and the addresses of the comma-separated ``hosts`` that have none among them.

    An inherited socket on all addresses is closed unless ``hosts`` asks for it. One from another network namespace, as
    in a rootless cluster, does not serve its address in this one.
    """
    wanted = [(host, port) for host in hosts.split(",")]
    listeners = []
    for listener in handed_over():
        address = listener.getsockname()[:2]
        if address == ("0.0.0.0", port) and address not in wanted:
            listener.close()
        else:
            listeners.append(listener)
    inherited = [listener.getsockname()[:2] for listener in listeners]
    return listeners, [address for address in wanted if address not in inherited or _is_unused(address)]


def _is_unused(address: tuple[str, int]) -> bool:
    """Return whether nothing listens at an address in this network namespace."""
    with socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(address)
        except OSError:
            return False
    return True


def listen(host: str, port: int) -> socket.socket:
    """Return a socket bound to an address. Raises an OSError that names the address if it is taken."""
    try:
        return current_world().bind(host, port)
    except OSError as error:
        raise OSError(error.errno, f"cannot listen on {host}:{port}: {error.strerror}") from None
