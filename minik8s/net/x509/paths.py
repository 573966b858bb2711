"""The libraries' verifiers. Each builds a path from a peer's certificate to a trusted one, and validates it.

Neither accepts all that Go accepts. OpenSSL takes a certificate with its CA's name for a self-signed one, and insists
on key identifiers and usages. cryptography follows the Web PKI, which has no version 1 certificates and few key types.
"""

import _ssl
import datetime
import functools
import ssl
from collections.abc import Sequence
from typing import Any

from minik8s.net.x509.certificate import Certificate

#: cryptography's limit on the intermediates of a path, and Go's on the signatures that are checked in search of one.
_MAX_INTERMEDIATES = 8
_MAX_SIGNATURE_CHECKS = 100


def check_ssl_hooks() -> None:
    """Raise OSError if this Python's ``ssl`` lacks the private attribute that ``tls.clientcerts`` uses."""
    if not hasattr(_ssl._SSLContext, "_msg_callback"):  # noqa: SLF001
        cause = "this Python lacks _ssl._SSLContext._msg_callback"
        raise OSError(f"cannot verify certificates: {cause}; use CPython 3.14 or 3.15")


def openssl_context(side: ssl._SSLMethod, anchors: Sequence[bytes]) -> ssl.SSLContext:
    """Return a context in which each of these DER certificates is trusted, and RSA keys may have 1024 bits."""
    context = ssl.SSLContext(side)
    context.check_hostname = False
    # For a client this means "required". A server's connection keeps its own mode when it switches to this context,
    # but if it ever took over the default, none, OpenSSL would report a path that it has refused.
    context.verify_mode = ssl.CERT_OPTIONAL
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.set_ciphers("DEFAULT:@SECLEVEL=1")
    if anchors:
        context.load_verify_locations(cadata=b"".join(anchors))
    return context


def chain_of(connection: Any, *, verified: bool) -> list[bytes]:
    """Return the DER of the path that OpenSSL built on an ``SSLObject``, or else of what the peer sent."""
    return connection.get_verified_chain() if verified else connection.get_unverified_chain()


def by_openssl(presented: Sequence[Certificate], anchors: Sequence[Certificate], now: float) -> list[bytes]:
    """Return the path that OpenSSL validates at the Unix time ``now``, in DER; empty if it refuses the certificates.

    No purpose is set, so the caller must check usages and the host.
    """
    from OpenSSL import crypto  # noqa: PLC0415 - 5 MB, and only needed for a chain that cryptography refuses

    load = functools.partial(crypto.load_certificate, crypto.FILETYPE_ASN1)
    store = crypto.X509Store()
    store.set_flags(crypto.X509StoreFlags.PARTIAL_CHAIN)
    store.set_time(datetime.datetime.fromtimestamp(now, datetime.UTC))
    try:
        for anchor in anchors:
            store.add_cert(load(anchor.raw))
        leaf, *intermediates = (load(certificate.raw) for certificate in presented)
        path = crypto.X509StoreContext(store, leaf, intermediates).get_verified_chain()
    except crypto.X509StoreContextError, crypto.Error:
        return []
    return [crypto.dump_certificate(crypto.FILETYPE_ASN1, certificate) for certificate in path]


def by_cryptography(presented: Sequence[Certificate], anchors: Sequence[Certificate], now: float) -> list[bytes]:
    """Return the path that cryptography validates at the Unix time ``now``, in DER; empty if it finds none.

    It is told to demand no extension but a CA's basic constraints, so the caller must check usages and the host.
    """
    depth = min(len(presented) - 1, _MAX_INTERMEDIATES)
    if not anchors or _has_too_many_paths(presented, depth):
        return []
    from minik8s.net.x509 import webpki  # noqa: PLC0415 - cryptography is large

    return webpki.path([certificate.raw for certificate in presented], [anchor.raw for anchor in anchors], now, depth)


def _has_too_many_paths(presented: Sequence[Certificate], depth: int) -> bool:
    """Return whether trying every path of up to ``depth`` intermediates could take too many signature checks.

    Older releases of cryptography try them all, even in circles, so a few CAs of one name would stall the server.
    """
    leaf, *intermediates = presented
    ends = [leaf]
    checks = 0
    for _ in range(depth):
        ends = [issuer for child in ends for issuer in intermediates if issuer.subject == child.issuer]
        checks += len(ends)
        if checks > _MAX_SIGNATURE_CHECKS:
            return True
    return False
