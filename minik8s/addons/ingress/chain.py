"""Checks the certificates of a TLS Secret. It loads cryptography, so it is imported with the first Secret."""

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding

from minik8s.net.x509 import loading

#: Handshakes block the event loop: signing takes 10 ms with an RSA key of this size, and a second with four times the
#: bits.
_MAX_RSA_BITS = 4096


def check(certificates: bytes) -> bytes:
    """Return the certificate chain if its leaf key is of a supported type and size. Raises ValueError."""
    try:
        chain = loading.all_from_pem(certificates)
        key = chain[0].public_key()
    except ValueError, UnsupportedAlgorithm:
        raise ValueError(
            "tls.crt and tls.key are not a valid certificate and key pair (tls.crt is unreadable)"
        ) from None
    if isinstance(key, rsa.RSAPublicKey) and key.key_size > _MAX_RSA_BITS:
        raise ValueError(f"its key has {key.key_size} bits, but at most {_MAX_RSA_BITS} are supported")
    return b"".join(certificate.public_bytes(Encoding.PEM) for certificate in chain)
