"""Builds the kubelet's TLS server, and exposes client certificates to the application."""

import logging
from typing import Any

from minik8s.componentbase.options import TlsOptions
from minik8s.componentbase.serving import connection

type Subject = dict[str, list[str]]


class Protocol(connection.Protocol):
    """One client connection, available in the ASGI scope as ``connection``."""


def build(
    app: Any, *, cert_file: str, key_file: str, client_ca_file: str, tls: TlsOptions | None = None
) -> connection.Server:
    """Build the TLS server for the ASGI application ``app``.

    With ``client_ca_file`` it requests a client certificate but does not require one; ``app`` authenticates clients
    that send none.
    """
    logging.getLogger("uvicorn.error").setLevel(logging.WARNING)
    config = connection.configure(
        app, http=Protocol, date_header=False, timeout_keep_alive=60, timeout_graceful_shutdown=1
    )
    connection.secure(config, cert_file, key_file, client_ca_file, tls=tls)
    return connection.Server(config)
