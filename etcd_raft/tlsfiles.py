"""TLS contexts that reload their certificate files. As in etcd, each new connection uses the current files."""

import contextlib
import os
import ssl
from collections.abc import Callable
from dataclasses import dataclass

Context = Callable[[], ssl.SSLContext]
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
    """Return a function that gives the current TLS context: it calls ``make()`` on first use, and again whenever one of
    ``files`` has changed.

    An ``OSError`` from the first load is raised. If a reload fails, the previous context stays in use.
    """
    made: ssl.SSLContext | None = None
    seen: object = None

    def current() -> ssl.SSLContext:
        nonlocal made, seen
        # Key and certificate are written separately; keep the old context while they do not match.
        with contextlib.nullcontext() if made is None else contextlib.suppress(OSError):
            found = [(status.st_mtime_ns, status.st_ino) for status in map(os.stat, filter(None, files))]
            if made is None or found != seen:
                seen = found
                made = make()
        assert made is not None
        return made

    return current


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

    current = reloading(make, tls.cert, tls.key, tls.ca)

    def choose(connection: ssl.SSLObject, name: str | None, _: ssl.SSLContext) -> None:
        connection.context = current()

    front = current()
    front.sni_callback = choose
    return front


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
