"""The store's TLS settings, and the contexts made from them. Upstream: ``transport.TLSInfo`` in etcd.

As in etcd, each new connection uses the current certificate files.
"""

import functools
import ssl
from collections.abc import Callable
from dataclasses import dataclass

from minik8s.net.tls.tlsfiles import TlsFiles

type Context = Callable[[], ssl.SSLContext]
_VERSIONS = {"TLS1.2": ssl.TLSVersion.TLSv1_2, "TLS1.3": ssl.TLSVersion.TLSv1_3}


@dataclass(slots=True)
class TLS:
    cert: str = ""
    key: str = ""
    ca: str = ""
    client_auth: bool = False
    ciphers: str = ""  # OpenSSL's names, for TLS 1.2
    versions: tuple[str, str] = ("", "")  # minimum and maximum


def reloading(make: Context, *files: str | None) -> Context:
    """Return a function that gives the current context of a :class:`TlsFiles`.

    The files are first read by its first call, which raises ``OSError`` if they are unusable.
    """
    loaded = functools.cache(lambda: TlsFiles(filter(None, files), make))
    return lambda: loaded().context()


def server_context(tls: TLS, *protocols: str) -> ssl.SSLContext:
    """Return a listener's TLS context, which reloads its files. ``protocols`` are offered by ALPN."""

    def make() -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(tls.cert, tls.key)
        if tls.ca:
            context.load_verify_locations(tls.ca)
        if tls.client_auth:
            context.verify_mode = ssl.CERT_REQUIRED
        if tls.ciphers:
            context.set_ciphers(tls.ciphers)
        lowest, highest = tls.versions
        if lowest:
            context.minimum_version = _VERSIONS[lowest]
        if highest:
            context.maximum_version = _VERSIONS[highest]
        if protocols:
            context.set_alpn_protocols(protocols)
        return context

    return TlsFiles((tls.cert, tls.key, tls.ca), make).listener()


def client_context(tls: TLS) -> Context:
    """Return a factory of TLS contexts for connections to peers, which reloads its files."""

    def make() -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if tls.ca:
            context.load_verify_locations(tls.ca)
        else:
            context.load_default_certs()
        if tls.cert:
            context.load_cert_chain(tls.cert, tls.key)
        return context

    return reloading(make, tls.cert, tls.key, tls.ca)
