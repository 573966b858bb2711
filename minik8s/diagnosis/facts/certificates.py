"""Decides whether a Secret holds a certificate that serves a host. Pure. Nothing of the key is ever shown."""

import base64
from collections.abc import Sequence
from typing import NamedTuple

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts.names import covers
from minik8s.net.x509 import loading

_TYPE = "kubernetes.io/tls"


class Defect(NamedTuple):
    """Why a Secret does not serve: a reason, and the rest of a sentence that begins with the Secret's name."""

    reason: str
    message: str


def defect(secret: Object, hosts: Sequence[str], now: float, *, typed: bool) -> Defect | None:
    """Return what keeps a Secret from serving TLS for the hosts. With ``typed``, it must have the TLS type."""
    data = secret.get("data") or {}
    if not (data.get("tls.crt") and data.get("tls.key")):
        keys = wording.some(key for key, value in data.items() if value) or "none"
        return Defect(
            "InvalidCertificate", f"is not a certificate: it needs the keys tls.crt and tls.key, and has {keys}"
        )
    try:
        leaf = loading.all_from_pem(base64.b64decode(data["tls.crt"]))[0]
        pem = base64.b64decode(data["tls.key"])
        key = serialization.load_pem_private_key(pem, None, unsafe_skip_rsa_key_validation=True)
        is_pair = key.public_key() == leaf.public_key()
        alternatives = [e.value for e in leaf.extensions if isinstance(e.value, x509.SubjectAlternativeName)]
    except ValueError, TypeError, UnsupportedAlgorithm, x509.DuplicateExtension, x509.InvalidVersion:
        how = "tls.crt and tls.key must be unencrypted PEM, base64-encoded once"
        return Defect("InvalidCertificate", f"is not a certificate with its key: {how}")
    if not is_pair:
        return Defect("InvalidCertificate", "has a tls.key that does not belong to its tls.crt")
    if typed and secret.get("type") != _TYPE:
        return Defect("InvalidCertificate", f"has the type {secret.get('type')}, not {_TYPE}")
    if (end := leaf.not_valid_after_utc.timestamp()) < now:
        return Defect("CertificateExpired", f"has a certificate that expired at {meta.format_time(end)}")
    if (start := leaf.not_valid_before_utc.timestamp()) > now:
        return Defect("CertificateNotYetValid", f"has a certificate that is valid only from {meta.format_time(start)}")

    names = alternatives[0].get_values_for_type(x509.DNSName) if alternatives else []
    uncovered = [host for host in hosts if host and not any(covers(name, host) for name in names)]
    if not uncovered:
        return None
    named = wording.some(names) or f"no subjectAltName (browsers ignore its subject, {leaf.subject.rfc4514_string()})"
    return Defect("CertificateNameMismatch", f"has a certificate for {named}, not for {wording.some(uncovered)}")


def signs(bundle: str, secret: Object) -> bool | None:
    """Return whether a base64 ``caBundle`` has the issuer of a Secret's certificate; None if that is unreadable."""
    try:
        chain = loading.all_from_pem(base64.b64decode(secret["data"]["tls.crt"]))
        authorities = loading.all_from_pem(base64.b64decode(bundle))
    except KeyError, ValueError, x509.InvalidVersion:
        return None
    for certificate in chain:
        for authority in authorities:
            try:
                if certificate != authority:
                    certificate.verify_directly_issued_by(authority)
            except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
                continue
            return True
    return False
