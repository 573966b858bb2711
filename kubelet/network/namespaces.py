"""Opens sockets in another network namespace. A socket stays in the namespace in which it was created."""

import socket

from minik8s.util.linux.netns import entered

__all__ = ["entered", "tcp_socket"]


def tcp_socket(path: str, family: int = socket.AF_INET) -> socket.socket:
    """Create a non-blocking TCP socket in the network namespace at ``path``."""
    with entered(path):
        return socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
