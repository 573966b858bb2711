"""The signature algorithms that Go accepts in a chain."""

from minik8s.net.x509.certificate import Certificate


def key_type_of(certificate: Certificate) -> str | None:
    """Return the type of key that signed a certificate; None for an algorithm that Go refuses, such as SHA-1."""
    return certificate.signer_key_type
