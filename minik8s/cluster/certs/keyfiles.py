"""Reads keys and certificates back from disk, and reports those that cannot be issued again without consequences."""

import shlex
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes

from minik8s.cluster import ClusterError

AUTHORITIES = ("ca", "etcd/ca", "front-proxy-ca")
_UNREADABLE = (FileNotFoundError, ValueError, TypeError, UnsupportedAlgorithm, InvalidSignature, x509.InvalidVersion)


def read_key(path: Path) -> PrivateKeyTypes | None:
    """Return a private key, or None if its file is missing or damaged."""
    try:
        return serialization.load_pem_private_key(path.read_bytes(), None)
    except _UNREADABLE:
        return None


def read_certificate(path: Path) -> x509.Certificate | None:
    """Return a certificate, or None if its file is missing or damaged. A self-signed one's signature is verified."""
    try:
        certificate = x509.load_pem_x509_certificate(path.read_bytes())
        certificate.public_key()
        if certificate.issuer == certificate.subject:
            certificate.verify_directly_issued_by(certificate)
    except _UNREADABLE:
        return None
    return certificate


def has_public_key(path: Path) -> bool:
    try:
        serialization.load_pem_public_key(path.read_bytes())
    except _UNREADABLE:
        return False
    return True


def is_key_of(key: PrivateKeyTypes | None, certificate: x509.Certificate) -> bool:
    return key is not None and key.public_key() == certificate.public_key()


def is_pair(folder: Path, name: str) -> bool:
    """Return whether ``NAME.crt`` and ``NAME.key`` are intact and belong together."""
    certificate = read_certificate(folder / f"{name}.crt")
    return certificate is not None and is_key_of(read_key(folder / f"{name}.key"), certificate)


def issuer_name(folder: Path, key: ec.EllipticCurvePrivateKey) -> x509.Name | None:
    """Return the name under which ``key`` has signed certificates below ``folder``, or None if it has signed none."""
    for certificate in filter(None, map(read_certificate, folder.rglob("*.crt"))):
        try:
            key.public_key().verify(certificate.signature, certificate.tbs_certificate_bytes, ec.ECDSA(hashes.SHA256()))
        except InvalidSignature:
            continue
        return certificate.issuer
    return None


def lost_keys_error(folder: Path, name: str) -> ClusterError:
    """Return the error for the unusable CA or signing key ``name``. It also lists the folder's other ones, since a
    power cut damages several at once.
    """
    lost = [other for other in dict.fromkeys([name, *AUTHORITIES, "sa"]) if other == name or _is_lost(folder, other)]
    keys = ", ".join(str(folder / f"{other}.key") for other in lost)
    files = []
    for other in lost:
        files += _existing_files(folder, other)
    removal = shlex.join(["rm", *map(str, files)])
    return ClusterError(
        f"{keys}: missing, damaged, or not the certificate's ECDSA key. Nothing was replaced.\n"
        "Copy the files from a backup. Or have new keys made: stop the cluster, run this, and start it again:\n"
        f"  {removal}\n"
        "Objects and volumes are kept, but copied kubeconfigs and tokens stop working, and machines must join again."
    )


def _is_lost(folder: Path, name: str) -> bool:
    return bool(_existing_files(folder, name)) and read_key(folder / f"{name}.key") is None


def _existing_files(folder: Path, name: str) -> list[Path]:
    files = [folder / f"{name}.{suffix}" for suffix in ("key", "crt", "pub")]
    return [file for file in files if file.exists()]
