"""The certificates that the other end of a TLS connection sent."""

import ssl
import time

from minik8s.net.x509 import paths
from minik8s.net.x509.certificate import Certificate, CertificateError, parse

_MAX_RSA_BITS = 8192
_MIN_CURVE_BITS = 256


def presented(connection: ssl.SSLObject) -> list[Certificate]:
    """Return the peer's certificate and then its intermediates, unverified, after the handshake.

    Raises CertificateError for those with which Go's TLS ends the handshake.
    """
    leaf = ssl.SSLObject.getpeercert(connection, True)
    if leaf is None:
        return []
    return parse_presented([leaf, *paths.chain_of(connection, verified=False)])


def parse_presented(sent: list[bytes]) -> list[Certificate]:
    """Parse the DER certificates of a handshake, of which there must be one. Raises like :func:`presented`."""
    certificates = [parse(raw) for raw in dict.fromkeys(sent)]
    if any(certificate.key_bits > _MAX_RSA_BITS for certificate in certificates):
        raise CertificateError(f"a certificate contains an RSA key larger than {_MAX_RSA_BITS} bits")
    if not certificates[0].key_type or certificates[0].key_bits < _MIN_CURVE_BITS:
        raise CertificateError("certificate contains an unsupported type of public key")
    return certificates


def now() -> float:
    """Return the time by which certificates are judged. It is the machine's also in a simulation, like the issuer's."""
    return time.time()
