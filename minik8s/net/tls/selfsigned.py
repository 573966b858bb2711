"""Generates a self-signed serving certificate. Upstream: ``GenerateSelfSignedCertKey``."""

import datetime
import ipaddress
import logging
import os
from collections.abc import Iterable
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

log = logging.getLogger(__name__)


def write(cert_file: str, key_file: str, common_name: str, hosts: Iterable[str], addresses: Iterable[str]) -> None:
    """Write a certificate that is valid for a year, and its key. The key's file must not exist."""
    names = [*map(x509.DNSName, hosts), *map(x509.IPAddress, map(ipaddress.ip_address, addresses))]
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, common_name[:64])])  # the limit of X.509
    now = datetime.datetime.now(datetime.UTC)
    start = now - datetime.timedelta(hours=1)
    end = now + datetime.timedelta(days=365)
    certificate = (
        x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number(), start, end)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    Path(key_file).parent.mkdir(parents=True, exist_ok=True)
    with open(os.open(key_file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
        file.write(key.private_bytes(pem, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()))
    Path(cert_file).write_bytes(certificate.public_bytes(pem))
    log.info("generated a self-signed certificate: %s", cert_file)
