"""Formats socket errors for messages, as Go does."""

import os
import socket
import ssl


def reason(error: BaseException) -> str:
    """Return why a socket call failed, such as "connection refused", without Python's ``[Errno 111]``."""
    if isinstance(error, ConnectionResetError) and not error.args:  # asyncio's, if a TLS handshake is cut off
        return "connection reset by peer"
    if isinstance(error, ssl.SSLError) or not isinstance(error, OSError) or not error.errno:
        return str(error)
    if isinstance(error, socket.gaierror):
        return str(error.strerror).lower()
    return os.strerror(error.errno).lower()  # asyncio's own text repeats the address
