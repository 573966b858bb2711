"""The TLS of a component's server: its context, and the subject of a client's certificate."""

import asyncio
import ssl
from collections.abc import Sequence

from minik8s.componentbase.options import TlsOptions
from minik8s.net.listeners import CIPHERS
from minik8s.net.tls import clientcerts, tlspolicy
from minik8s.net.tls.tlsfiles import TlsFiles
from minik8s.net.x509.certificate import COMMON_NAME, ORGANIZATION


def context(
    cert_file: str, key_file: str, *authorities: str, tls: TlsOptions | None = None, alpn: Sequence[str] = ()
) -> ssl.SSLContext | None:
    """Return a listener's context, which reloads the files when they change. Without ``cert_file``, return None.

    ``authorities`` are CA files. If any is given, clients are asked for a certificate (see ``clientcerts``).
    ``alpn`` lists the protocols to offer, the preferred one first.
    """

    def make() -> ssl.SSLContext:
        context = clientcerts.ServerContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(cert_file, key_file or None)
        context.set_ciphers(CIPHERS)
        if alpn:
            context.set_alpn_protocols(alpn)
        if tls is not None and tls.restricts_tls:
            tlspolicy.restrict(context, tls.tls_min_version, tls.tls_cipher_suites)
        context.request_certificates(authorities)
        context.latest = lambda: files.recent_context()
        return context

    if not cert_file:
        return None
    files = TlsFiles((cert_file, key_file, *authorities), make)
    return files.listener()


def subject(transport: asyncio.BaseTransport) -> dict[str, list[str]] | None:
    """Return the client certificate's subject, as ``{"commonName": [...], "organizationName": [...]}``.

    Return None if there is no certificate. Raises CertificateError for an invalid one.
    """
    chain = clientcerts.verified(transport.get_extra_info("ssl_object"))
    if chain is None:
        return None
    attributes = {"commonName": COMMON_NAME, "organizationName": ORGANIZATION}
    return {name: values for name, oid in attributes.items() if (values := chain[0].subject_values(oid))}
