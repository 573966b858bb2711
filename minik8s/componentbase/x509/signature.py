"""The signature algorithms that Go accepts in a chain."""

from minik8s.componentbase.x509 import _der as der
from minik8s.componentbase.x509._der import Element
from minik8s.componentbase.x509.certificate import Certificate

#: RSA and ECDSA with SHA-256, SHA-384 and SHA-512, and Ed25519.
_KEY_TYPES = {
    **{f"1.2.840.113549.1.1.{number}": "RSA" for number in (11, 12, 13)},
    **{f"1.2.840.10045.4.3.{number}": "ECDSA" for number in (2, 3, 4)},
    "1.3.101.112": "Ed25519",
}
_PSS = "1.2.840.113549.1.1.10"
_MGF1 = "1.2.840.113549.1.1.8"
_DIGEST_BITS = {"2.16.840.1.101.3.4.2.1": 256, "2.16.840.1.101.3.4.2.2": 384, "2.16.840.1.101.3.4.2.3": 512}


def key_type_of(certificate: Certificate) -> str | None:
    """Return the type of key that signed a certificate; None for an algorithm that Go refuses, such as SHA-1."""
    try:
        identifier, *parameters = certificate.signature_algorithm.children()
        is_pss = identifier.oid() == _PSS and _is_uniform(parameters[0])
        return "RSA" if is_pss else _KEY_TYPES.get(identifier.oid())
    except (ValueError, IndexError):
        return None


def _is_uniform(pss_parameters: Element) -> bool:
    """Return whether RSASSA-PSS uses one digest for the message and the mask, and a salt of that size."""
    digest, mask, salt = (der.single(field.content) for field in pss_parameters.children())
    mask_function, mask_digest = mask.children()
    oid = digest.children()[0].oid()
    has_one_digest = mask_function.oid() == _MGF1 and mask_digest.children()[0].oid() == oid
    return has_one_digest and _DIGEST_BITS.get(oid) == salt.integer() * 8
