"""The TLS context for servers whose identity does not matter, or is checked in another way."""

import ssl


def context() -> ssl.SSLContext:
    """Return a new context that encrypts, but accepts any server."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE
    return tls
