"""Builds trust bundles and pod certificate requests."""

import base64
from datetime import UTC, datetime, timedelta
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from minik8s.apimachinery.meta import Object

KEY = ec.generate_private_key(ec.SECP256R1())
NAME = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "x")])


def now() -> datetime:
    return datetime.now(UTC).replace(microsecond=0)


def certificate(*, authority: bool, hours: int = 2, key: Any = KEY) -> str:
    builder = x509.CertificateBuilder(NAME, NAME, key.public_key(), x509.random_serial_number())
    start = now()
    builder = builder.not_valid_before(start).not_valid_after(start + timedelta(hours=hours))
    signed = builder.add_extension(x509.BasicConstraints(authority, None), True).sign(KEY, hashes.SHA256())
    return signed.public_bytes(serialization.Encoding.PEM).decode()


ANCHOR = certificate(authority=True)


def bundle(text: str = ANCHOR, name: str = "roots", **spec: Any) -> Object:
    return {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "ClusterTrustBundle",
        "metadata": {"name": name},
        "spec": {"trustBundle": text, **spec},
    }


def request(key: Any = KEY, **spec: Any) -> Object:
    stub = x509.CertificateSigningRequestBuilder(x509.Name([])).sign(key, hashes.SHA256())
    identity = {f"{who}{what}": "a" for who in ("pod", "serviceAccount", "node") for what in ("Name", "UID")}
    return {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "PodCertificateRequest",
        "metadata": {"name": "r", "namespace": "default"},
        "spec": {
            "signerName": "a.example/pods",
            "stubPKCS10Request": base64.b64encode(stub.public_bytes(serialization.Encoding.DER)).decode(),
            **identity,
            **spec,
        },
    }
