"""Checks the files of ``create secret tls``. Only that command loads cryptography."""

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from minik8s.cli.util.errors import CliError
from minik8s.net.x509 import loading


def check_key_pair(certificate: bytes, key: bytes) -> None:
    """Raise CliError unless these are a certificate and its key. The server would store anything."""
    for name, content in (("certificate", certificate), ("key", key)):
        if b"-----BEGIN " not in content:
            raise CliError(f"tls: failed to find any PEM data in {name} input")
    try:
        certified = loading.checked(loading.from_pem(certificate)).public_key()
        public = load_pem_private_key(key, None).public_key()
    except loading.NegativeSerialNumber as error:
        raise CliError(str(error)) from None
    except ValueError, TypeError, UnsupportedAlgorithm:
        raise CliError("tls: --cert must be a certificate, and --key an unencrypted private key") from None
    if certified != public:
        raise CliError("tls: private key does not match public key")
