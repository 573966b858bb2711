"""Signs certificates, also such as no library would write."""

import datetime
import functools
import ssl
from dataclasses import dataclass, field
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa

_KEYS: dict[str, Any] = {
    "P-224": lambda: ec.generate_private_key(ec.SECP224R1()),
    "P-256": lambda: ec.generate_private_key(ec.SECP256R1()),
    "P-384": lambda: ec.generate_private_key(ec.SECP384R1()),
    "P-521": lambda: ec.generate_private_key(ec.SECP521R1()),
    "secp256k1": lambda: ec.generate_private_key(ec.SECP256K1()),
    "RSA-1024": lambda: rsa.generate_private_key(65537, 1024),
    "RSA-2048": lambda: rsa.generate_private_key(65537, 2048),
    "Ed25519": ed25519.Ed25519PrivateKey.generate,
    "Ed448": ed448.Ed448PrivateKey.generate,
}
#: Each digest, and the ends of its object identifiers with RSA and with ECDSA.
_DIGESTS = {
    "SHA-1": (hashes.SHA1(), "05", "01"),
    "SHA-224": (hashes.SHA224(), "0e", "0301"),
    "SHA-256": (hashes.SHA256(), "0b", "0302"),
    "SHA-384": (hashes.SHA384(), "0c", "0303"),
    "SHA-512": (hashes.SHA512(), "0d", "0304"),
}
_PSS_WITH_SHA256 = bytes.fromhex(
    "a00f300d06096086480165030402010500a11c301a06092a864886f70d010108300d06096086480165030402010500"
)


@dataclass
class Template:
    """What a certificate says. ``extensions`` maps a label to an extension, or to None for its absence."""

    subject: x509.Name
    extensions: dict[str, x509.ExtensionType | None]
    critical: set[str] = field(default_factory=lambda: {"basic"})
    key: str = "P-256"
    version: int = 3
    serial: int = 7
    days: tuple[int, int] = (-1, 2)
    #: How this certificate's key signs others.
    digest: str = "SHA-256"
    pss_salt: int | None = None
    #: Whether an unrelated key makes the signature on this certificate.
    is_forged: bool = False
    #: Whether the issuer is named in capitals, which OpenSSL takes for the same name.
    shouts_issuer: bool = False


@functools.cache
def private_key(kind: str, owner: str) -> Any:
    """Return a key. All chains share them, because RSA keys are slow to make."""
    return _KEYS[kind]()


def key_pem(key: Any) -> bytes:
    encryption = serialization.NoEncryption()
    return key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption)


def encode(tag: int, *parts: bytes) -> bytes:
    """Return a DER value."""
    content = b"".join(parts)
    size = len(content).to_bytes((len(content).bit_length() + 7) // 8 or 1)
    return bytes([tag]) + (size if len(content) < 0x80 else bytes([0x80 + len(size)]) + size) + content


def issue(template: Template, key: Any, issuer: Template, issuer_key: Any) -> str:
    """Return the PEM certificate for ``key``."""
    algorithm, arguments = _algorithm(issuer)
    issuer_name = issuer.subject
    if template.shouts_issuer:
        issuer_name = x509.Name([x509.NameAttribute(part.oid, str(part.value).upper()) for part in issuer_name])
    now = datetime.datetime.now(datetime.UTC)
    dates = (encode(0x17, f"{now + datetime.timedelta(days):%y%m%d%H%M%SZ}".encode()) for days in template.days)
    extensions = [
        encode(0x30, _oid(value.oid), b"\x01\x01\xff" * (label in template.critical), encode(4, value.public_bytes()))
        for label, value in template.extensions.items()
        if value is not None
    ]
    signed = encode(
        0x30,
        encode(0xA0, encode(2, bytes([template.version - 1]))) if template.version > 1 else b"",
        encode(2, template.serial.to_bytes(template.serial.bit_length() // 8 + 1, signed=True)),
        algorithm,
        issuer_name.public_bytes(),
        encode(0x30, *dates),
        template.subject.public_bytes(),
        key.public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo),
        encode(0xA3, encode(0x30, *extensions)) if template.version == 3 and extensions else b"",
    )
    signer = private_key(issuer.key, "forger") if template.is_forged else issuer_key
    return ssl.DER_cert_to_PEM_cert(encode(0x30, signed, algorithm, encode(3, b"\0", signer.sign(signed, *arguments))))


def _algorithm(issuer: Template) -> tuple[bytes, tuple[Any, ...]]:
    """Return the identifier of an issuer's signature algorithm, and the arguments for signing with it."""
    digest, with_rsa, with_ecdsa = _DIGESTS[issuer.digest]
    if issuer.key.startswith("Ed"):
        return encode(0x30, encode(6, bytes.fromhex("2b6570" if issuer.key == "Ed25519" else "2b6571"))), ()
    if not issuer.key.startswith("RSA"):
        return encode(0x30, encode(6, bytes.fromhex(f"2a8648ce3d04{with_ecdsa}"))), (ec.ECDSA(digest),)
    if issuer.pss_salt is None:
        identifier = encode(6, bytes.fromhex(f"2a864886f70d0101{with_rsa}"))
        return encode(0x30, identifier, b"\x05\x00"), (padding.PKCS1v15(), digest)
    parameters = encode(0x30, _PSS_WITH_SHA256, encode(0xA2, encode(2, bytes([issuer.pss_salt]))))
    pss = padding.PSS(padding.MGF1(hashes.SHA256()), issuer.pss_salt)
    return encode(0x30, encode(6, bytes.fromhex("2a864886f70d01010a")), parameters), (pss, hashes.SHA256())


def _oid(oid: x509.ObjectIdentifier) -> bytes:
    return x509.ExtendedKeyUsage([oid]).public_bytes()[2:]
