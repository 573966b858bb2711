"""Loads other people's certificates with cryptography, which warns of a serial number that is not positive.

RFC 5280 forbids such a number. But Go has written zero, as have some public roots, and Go still reads it. It refuses
only a negative one. All functions raise ValueError for a malformed certificate.
"""

import warnings
from contextlib import AbstractContextManager

from cryptography import x509
from cryptography.utils import CryptographyDeprecationWarning


class NegativeSerialNumber(ValueError):
    def __init__(self) -> None:
        super().__init__("x509: negative serial number")


def from_der(der: bytes) -> x509.Certificate:
    with _quietly():
        return x509.load_der_x509_certificate(der)


def from_pem(pem: bytes) -> x509.Certificate:
    """Return the first certificate."""
    with _quietly():
        return x509.load_pem_x509_certificate(pem)


def all_from_pem(pem: bytes) -> list[x509.Certificate]:
    with _quietly():
        return x509.load_pem_x509_certificates(pem)


def checked(certificate: x509.Certificate) -> x509.Certificate:
    """Return the certificate, unless Go's ``ParseCertificate`` refuses its serial number."""
    with _quietly():
        if certificate.serial_number < 0:
            raise NegativeSerialNumber
    return certificate


def _quietly() -> AbstractContextManager[None]:
    return warnings.catch_warnings(action="ignore", category=CryptographyDeprecationWarning)
