"""A self-signed serving certificate for ``--cert-dir``. Upstream: ``MaybeDefaultWithSelfSignedCerts``."""

import datetime
import ipaddress
import logging
import os
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from minik8s.apiserver.options import Options

log = logging.getLogger(__name__)
_NAMES = ("localhost", "kubernetes", "kubernetes.default", "kubernetes.default.svc")


def generate(options: Options) -> None:
    """Write a certificate that is valid for a year, and its key, to the files that the options name."""
    service = ipaddress.ip_network(options.service_cluster_ip_range.split(",")[0])[1]
    addresses = {service, *map(ipaddress.ip_address, ("127.0.0.1", options.advertise_address))}
    names = [*map(x509.DNSName, _NAMES), *map(x509.IPAddress, addresses)]
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "kube-apiserver")])
    now = datetime.datetime.now(datetime.UTC)
    start = now - datetime.timedelta(hours=1)
    end = now + datetime.timedelta(days=365)
    certificate = (
        x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number(), start, end)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    Path(options.cert_dir).mkdir(parents=True, exist_ok=True)
    with open(os.open(options.tls_private_key_file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
        file.write(key.private_bytes(pem, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()))
    Path(options.tls_cert_file).write_bytes(certificate.public_bytes(pem))
    log.info("generated a self-signed certificate: %s", options.tls_cert_file)
