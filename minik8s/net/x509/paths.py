"""The libraries' verifiers. Each builds a path from a peer's certificate to a trusted one, and validates it.

Neither accepts all that Go accepts. OpenSSL takes a certificate with its CA's name for a self-signed one, and insists
on key identifiers and usages. cryptography follows the Web PKI, which has no version 1 certificates and few key types.
"""

import _ssl
import datetime
import functools
import ssl
import sys
import warnings
from collections.abc import Sequence
from typing import Any

from minik8s.net.x509.certificate import Certificate, CertificateError

#: ``_ssl.ENCODING_DER``
_DER = 2
_MAX_RECORD_BYTES = 1 << 14
#: The TLS 1.2 suites ECDHE with AES-128-GCM, for an RSA certificate and for others.
_RSA_SUITE = b"\xc0\x2f"
_ECDSA_SUITE = b"\xc0\x2b"
#: Secure renegotiation and the extended master secret, which a client may demand.
_HELLO_EXTENSIONS = bytes.fromhex("ff01000100 00170000")
#: cryptography's limit on the intermediates of a path, and Go's on the signatures that are checked in search of one.
_MAX_INTERMEDIATES = 8
_MAX_SIGNATURE_CHECKS = 100
#: The private attributes of classes in ``_ssl`` that ``auth.clientcerts`` and :func:`chain_of` use.
_SSL_HOOKS = [("_SSLContext", "_msg_callback")]
if sys.version_info < (3, 13):
    _SSL_HOOKS += [
        ("_SSLSocket", "get_verified_chain"),
        ("_SSLSocket", "get_unverified_chain"),
        ("Certificate", "public_bytes"),
    ]
_has_refused_a_forgery = False


def check_ssl_hooks() -> None:
    """Raise OSError if this Python's ``ssl`` does not show a peer's certificates as CPython 3.11 to 3.15 does."""
    for owner, name in _SSL_HOOKS:
        if not hasattr(getattr(_ssl, owner, None), name):
            cause = f"this Python lacks _ssl.{owner}.{name}"
            raise OSError(f"cannot verify certificates: {cause}; use CPython 3.11 to 3.15")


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
    if sys.version_info >= (3, 13):
        return connection.get_verified_chain() if verified else connection.get_unverified_chain()
    inner = connection._sslobj  # noqa: SLF001
    chain = inner.get_verified_chain() if verified else inner.get_unverified_chain()
    return [entry.public_bytes(_DER) for entry in chain or ()]


def by_openssl(presented: Sequence[Certificate], anchors: Sequence[Certificate]) -> list[bytes]:
    """Return the path that OpenSSL validates for a server's certificates, in DER; empty if it refuses them.

    OpenSSL also reports a path that it has refused, and only the failure of the handshake tells the two apart. So no
    path counts until a certificate with a spoilt signature has been seen to fail.
    """
    global _has_refused_a_forgery
    suite = _RSA_SUITE if presented[0].key_type == "RSA" else _ECDSA_SUITE
    leaf, *intermediates = (certificate.raw for certificate in presented)
    path = _path_in_handshake(suite, [leaf, *intermediates], anchors)
    if path and not _has_refused_a_forgery:
        forged = leaf[:-1] + bytes([leaf[-1] ^ 0x80])  # a certificate ends with its signature
        if _path_in_handshake(suite, [forged, *intermediates], anchors):
            raise CertificateError(f"cannot verify certificates: {ssl.OPENSSL_VERSION} did not refuse a forged one")
        _has_refused_a_forgery = True
    return path


def _path_in_handshake(suite: bytes, sent: list[bytes], anchors: Sequence[Certificate]) -> list[bytes]:
    """Run OpenSSL's verifier, which Python offers only within a handshake.

    A client in memory is shown a TLS 1.2 server's first two messages, ServerHello and Certificate. If it then waits
    for the third, it has accepted the certificates.
    """
    hello = b"\x03\x03" + bytes(32) + b"\0" + suite + b"\0" + _sized(2, _HELLO_EXTENSIONS)
    certificates = _sized(3, b"".join(_sized(3, certificate) for certificate in sent))
    messages = b"\x02" + _sized(3, hello) + b"\x0b" + _sized(3, certificates)
    incoming = ssl.MemoryBIO()
    for start in range(0, len(messages), _MAX_RECORD_BYTES):
        incoming.write(b"\x16\x03\x03" + _sized(2, messages[start : start + _MAX_RECORD_BYTES]))
    try:
        client = _client_context(tuple(anchor.raw for anchor in anchors)).wrap_bio(incoming, ssl.MemoryBIO())
        client.do_handshake()
    except ssl.SSLWantReadError:
        return chain_of(client, verified=True)
    except ssl.SSLError:
        pass
    return []


def by_cryptography(presented: Sequence[Certificate], anchors: Sequence[Certificate], now: float) -> list[bytes]:
    """Return the path that cryptography validates at the Unix time ``now``, in DER; empty if it finds none.

    It is told to demand no extension but a CA's basic constraints, so the caller must check usages and the host.
    """
    depth = min(len(presented) - 1, _MAX_INTERMEDIATES)
    if not anchors or _has_too_many_paths(presented, depth):
        return []
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding
    from cryptography.x509 import verification

    anything = verification.ExtensionPolicy.permit_all()
    for_cas = anything.require_present(x509.BasicConstraints, verification.Criticality.AGNOSTIC, None)
    builder = verification.PolicyBuilder().extension_policies(ca_policy=for_cas, ee_policy=anything)
    builder = builder.time(datetime.datetime.fromtimestamp(now, datetime.UTC)).max_chain_depth(depth)
    try:
        with warnings.catch_warnings(action="ignore"):  # about a serial number of zero, which Go has written
            store = verification.Store([x509.load_der_x509_certificate(anchor.raw) for anchor in anchors])
            leaf, *intermediates = (x509.load_der_x509_certificate(certificate.raw) for certificate in presented)
            path = builder.store(store).build_client_verifier().verify(leaf, intermediates).chain
    except (verification.VerificationError, ValueError):
        return []
    return [certificate.public_bytes(Encoding.DER) for certificate in path]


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


@functools.lru_cache(16)
def _client_context(anchors: tuple[bytes, ...]) -> ssl.SSLContext:
    context = openssl_context(ssl.PROTOCOL_TLS_CLIENT, anchors)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    return context


def _sized(length_bytes: int, data: bytes) -> bytes:
    return len(data).to_bytes(length_bytes) + data
