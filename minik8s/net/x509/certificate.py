"""The fields of a certificate (RFC 5280, section 4) to which Go's rules refer."""

import binascii
import functools
import re
from collections.abc import Iterator
from typing import override

from minik8s.net.x509.fields import Fields

COMMON_NAME = "2.5.4.3"
ORGANIZATION = "2.5.4.10"

SUBJECT_KEY_ID = "2.5.29.14"
KEY_USAGE = "2.5.29.15"
ALTERNATIVE_NAMES = "2.5.29.17"
BASIC_CONSTRAINTS = "2.5.29.19"
AUTHORITY_KEY_ID = "2.5.29.35"
EXTENDED_KEY_USAGE = "2.5.29.37"

#: Bits of ``Certificate.key_usage``.
DIGITAL_SIGNATURE = 0x8000
CERTIFICATE_SIGN = 0x0400

_PEM = re.compile(rb"^-----BEGIN CERTIFICATE-----[ \t\r]*\n([A-Za-z0-9+/=\s]*)^-----END CERTIFICATE-----\s*?$", re.M)


class CertificateError(ValueError):
    """A certificate is malformed or not trusted. The message is Go's, because users search for it."""

    @override
    def __str__(self) -> str:
        return f"x509: {super().__str__()}"


class Certificate(Fields):
    """A parsed certificate. Get one from :func:`parse`, and do not change it.

    ``raw``, ``issuer``, ``subject`` and ``public_key`` are DER. ``key_type`` is ``RSA``, ``ECDSA``, ``Ed25519``, or
    empty for a key with which Go verifies nothing.
    """

    def __init__(self, raw: bytes) -> None:
        from minik8s.net.x509 import reading  # noqa: PLC0415 - cryptography is large

        self.raw = raw
        reading.read(raw, self)

    def subject_values(self, attribute: str) -> list[str]:
        """Return the values that the subject has for an attribute, such as ``ORGANIZATION``."""
        return [value for oid, value in self.attributes if oid == attribute]

    @property
    def common_name(self) -> str:
        """The subject's last common name, or empty."""
        return ["", *self.subject_values(COMMON_NAME)][-1]


@functools.lru_cache(32)
def parse(raw: bytes) -> Certificate:
    """Parse a DER certificate. Raises CertificateError."""
    try:
        return Certificate(raw)
    except (ValueError, OverflowError) as error:
        raise CertificateError(f"malformed certificate: {error}; issue it again as RFC 5280 requires") from None


def pem_blocks(pem: bytes) -> Iterator[bytes]:
    """Yield the DER of each certificate in a PEM text, and skip everything else."""
    for block in _PEM.finditer(pem):
        try:
            yield binascii.a2b_base64(b"".join(block[1].split()), strict_mode=True)
        except binascii.Error:
            continue
