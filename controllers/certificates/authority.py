"""Issues certificates with upstream's permissive signing policy, which grants the approved names and usages."""

import datetime
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.x509.oid import ExtendedKeyUsageOID as Extended
from cryptography.x509.oid import ObjectIdentifier

from minik8s.controllers.certificates.requests import subject
from minik8s.net.x509 import loading

_BACKDATE = datetime.timedelta(minutes=5)
#: Backdating does not shorten lifetimes below this.
_SHORT_LIFETIME = datetime.timedelta(hours=8)
LEAST = datetime.timedelta(minutes=10)
_KEY_USAGES = {
    "signing": "digital_signature",
    "digital signature": "digital_signature",
    "content commitment": "content_commitment",
    "key encipherment": "key_encipherment",
    "key agreement": "key_agreement",
    "data encipherment": "data_encipherment",
    "cert sign": "key_cert_sign",
    "crl sign": "crl_sign",
    "encipher only": "encipher_only",
    "decipher only": "decipher_only",
}
_EXTENDED_KEY_USAGES = {
    "any": Extended.ANY_EXTENDED_KEY_USAGE,
    "server auth": Extended.SERVER_AUTH,
    "client auth": Extended.CLIENT_AUTH,
    "code signing": Extended.CODE_SIGNING,
    "email protection": Extended.EMAIL_PROTECTION,
    "s/mime": Extended.EMAIL_PROTECTION,
    "ipsec end system": ObjectIdentifier("1.3.6.1.5.5.7.3.5"),
    "ipsec tunnel": ObjectIdentifier("1.3.6.1.5.5.7.3.6"),
    "ipsec user": ObjectIdentifier("1.3.6.1.5.5.7.3.7"),
    "timestamping": Extended.TIME_STAMPING,
    "ocsp signing": Extended.OCSP_SIGNING,
    "microsoft sgc": ObjectIdentifier("1.3.6.1.4.1.311.10.3.3"),
    "netscape sgc": ObjectIdentifier("2.16.840.1.113730.4.1"),
}


class CertificateAuthority:
    """A certificate authority. ``longest`` is both the default and the maximum lifetime of its certificates."""

    def __init__(self, certificate: bytes, key: bytes, longest: datetime.timedelta) -> None:
        self._certificate = loading.from_pem(certificate)
        self._key: Any = serialization.load_pem_private_key(key, None)
        self._longest = longest

    @classmethod
    def load(cls, certificate_file: str, key_file: str, longest: float) -> CertificateAuthority:
        """Load the CA from PEM files. Raises OSError or ValueError if they are unusable."""
        seconds = datetime.timedelta(seconds=longest)
        return cls(Path(certificate_file).read_bytes(), Path(key_file).read_bytes(), seconds)

    def sign(
        self, csr: x509.CertificateSigningRequest, usages: list[str], seconds: int | None, now: datetime.datetime
    ) -> bytes:
        """Sign the request ``csr`` and return the certificate as PEM.

        ``seconds`` is the requested lifetime, or None for the CA's default. Raises ValueError for an unknown usage
        or an expired CA.
        """
        lifetime = self._longest if seconds is None else datetime.timedelta(seconds=seconds)
        lifetime = min(max(lifetime, LEAST), self._longest)
        not_after = now + lifetime if lifetime < _SHORT_LIFETIME else now + lifetime - _BACKDATE
        ca_not_after = self._certificate.not_valid_after_utc
        if now >= ca_not_after:
            raise ValueError(f"the signer has expired: NotAfter={ca_not_after}")
        builder = (
            x509.CertificateBuilder()
            .subject_name(subject(csr))
            .issuer_name(self._certificate.subject)
            .public_key(csr.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - _BACKDATE)
            .not_valid_after(min(not_after, ca_not_after))
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        )
        for extension, critical in _extensions(csr, usages, self._certificate):
            builder = builder.add_extension(extension, critical=critical)
        algorithm = None if type(self._key).__name__.startswith("Ed") else hashes.SHA256()
        return builder.sign(self._key, algorithm).public_bytes(serialization.Encoding.PEM)


def _extensions(
    csr: x509.CertificateSigningRequest, usages: list[str], authority: x509.Certificate
) -> list[tuple[x509.ExtensionType, bool]]:
    """Return the certificate's X.509 extensions, each with whether it is critical."""
    unknown = [usage for usage in usages if usage not in _KEY_USAGES and usage not in _EXTENDED_KEY_USAGES]
    if unknown:
        raise ValueError(f"unrecognized usage values: {unknown}")
    extensions: list[tuple[x509.ExtensionType, bool]] = []
    key_usages = {_KEY_USAGES[usage] for usage in usages if usage in _KEY_USAGES}
    if key_usages:
        extensions.append((x509.KeyUsage(**{name: name in key_usages for name in set(_KEY_USAGES.values())}), True))
    purposes = list(dict.fromkeys(_EXTENDED_KEY_USAGES[usage] for usage in usages if usage in _EXTENDED_KEY_USAGES))
    if purposes:
        extensions.append((x509.ExtendedKeyUsage(purposes), False))
    issuer_key: Any = authority.public_key()
    extensions.append((x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_key), False))
    try:
        extensions.append((csr.extensions.get_extension_for_class(x509.SubjectAlternativeName).value, False))
    except x509.ExtensionNotFound:
        pass
    return extensions
