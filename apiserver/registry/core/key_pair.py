"""Warns of a TLS Secret whose certificate and key are not a usable pair."""

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from minik8s.net.x509 import loading

_PEM_START = b"-----BEGIN "


def key_pair_warnings(certificate: bytes, key: bytes) -> list[str]:
    """Return the first problem of a pair, as Go's ``tls.X509KeyPair`` names it."""
    for name, text in (("certificate", certificate), ("key", key)):
        if _PEM_START not in text:
            return [f"tls: failed to find any PEM data in {name} input"]
    try:
        public_key = loading.checked(loading.from_pem(certificate)).public_key()
    except loading.NegativeSerialNumber as error:
        return [str(error)]
    except ValueError, UnsupportedAlgorithm, x509.InvalidVersion:
        return ["x509: malformed certificate"]
    try:
        # Checking an RSA key's primes would take long enough to hold up other requests.
        private_key = load_pem_private_key(key, None, unsafe_skip_rsa_key_validation=True)
    except ValueError, TypeError, UnsupportedAlgorithm:
        return ["tls: failed to parse private key"]
    return [] if private_key.public_key() == public_key else ["tls: private key does not match public key"]
