"""Builds the kubelet's TLS server, and exposes client certificates to the application."""

import logging
from typing import Any

import uvicorn

from minik8s.componentbase.net import connection

Subject = dict[str, list[str]]


class Protocol(connection.Protocol):
    """One client connection, available in the ASGI scope as ``connection``."""

    def subject(self) -> Subject | None:
        """Return the verified client certificate's subject, as ``{"commonName": [...], "organizationName": [...]}``."""
        certificate = self.transport.get_extra_info("peercert")
        if not certificate:
            return None
        attributes: Subject = {}
        for part in certificate.get("subject", ()):
            for name, value in part:
                attributes.setdefault(name, []).append(value)
        return attributes


def build(app: Any, *, cert_file: str, key_file: str, client_ca_file: str) -> connection.Server:
    """Build the TLS server for the ASGI application ``app``.

    With ``client_ca_file`` it requests a client certificate but does not require one; ``app`` authenticates clients
    that send none.
    """
    logging.getLogger("uvicorn.error").setLevel(logging.WARNING)
    config = uvicorn.Config(
        app,
        http=Protocol,
        ws="none",
        lifespan="off",
        log_config=None,
        access_log=False,
        server_header=False,
        date_header=False,
        timeout_keep_alive=60,
        timeout_graceful_shutdown=1,
    )
    connection.secure(config, cert_file, key_file, client_ca_file)
    return connection.Server(config)
