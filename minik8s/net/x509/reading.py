"""Fills a ``Certificate`` from what cryptography has parsed, and refuses what only Go's parser would refuse."""

import re
import warnings
from typing import Any

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import ExtensionOID, PublicKeyAlgorithmOID, SignatureAlgorithmOID

from minik8s.net.x509 import names
from minik8s.net.x509.fields import Fields

_NEVER_CRITICAL = (x509.SubjectKeyIdentifier, x509.AuthorityKeyIdentifier, x509.AuthorityInformationAccess)
_KEY_USAGE_BITS = 0xFF80
_CURVES = (ec.SECP224R1, ec.SECP256R1, ec.SECP384R1, ec.SECP521R1)
_MIN_RSA_BITS = 1024
_DIGESTS = ("sha256", "sha384", "sha512")
#: What cryptography raises besides ValueError. TypeError and KeyError come from a name whose value is no string.
_MALFORMED = (
    x509.InvalidVersion, x509.DuplicateExtension, x509.UnsupportedGeneralNameType, UnsupportedAlgorithm,
    TypeError, KeyError,
)  # fmt: skip


def read(raw: bytes, fields: Fields) -> None:
    """Set the fields of a DER certificate. Raises ValueError."""
    try:
        with warnings.catch_warnings(action="ignore"):  # Go writes serial numbers of zero, and long common names
            _read(x509.load_der_x509_certificate(raw), fields)
    except _MALFORMED as error:
        raise ValueError(error) from None


def _read(parsed: x509.Certificate, fields: Fields) -> None:
    if parsed.serial_number < 0:
        raise ValueError("negative serial number")
    fields.version = parsed.version.value + 1
    fields.issuer = parsed.issuer.public_bytes()
    fields.subject = parsed.subject.public_bytes()
    fields.attributes = [(attribute.oid.dotted_string, str(attribute.value)) for attribute in parsed.subject]
    fields.not_before = parsed.not_valid_before_utc.timestamp()
    fields.not_after = parsed.not_valid_after_utc.timestamp()
    fields.signer_key_type = _signer_key_type(parsed)
    _read_key(parsed, fields)
    fields.extensions = {}
    for extension in parsed.extensions if fields.version == 3 else ():
        oid = extension.oid.dotted_string
        if extension.critical and isinstance(extension.value, _NEVER_CRITICAL):
            raise ValueError(f"extension {oid} incorrectly marked critical")
        fields.extensions[oid] = extension.value.public_bytes()
        if not _read_extension(extension.value, fields) and extension.critical:
            fields.has_unhandled_critical_extension = True


def _read_extension(value: x509.ExtensionType, fields: Fields) -> bool:
    """Set the fields of one extension, and return whether Go understands all of it."""
    match value:
        case x509.BasicConstraints():
            fields.is_ca = value.ca
            fields.max_path_length = value.path_length
        case x509.KeyUsage():
            bits = value.public_bytes()[3:]  # after the tag, the length and the number of unused bits
            fields.key_usage = int.from_bytes(bits.ljust(2, b"\0")) & _KEY_USAGE_BITS
        case x509.ExtendedKeyUsage():
            fields.extended_key_usage = tuple(usage.dotted_string for usage in value)
        case x509.SubjectKeyIdentifier():
            fields.subject_key_id = value.digest
        case x509.AuthorityKeyIdentifier():
            fields.authority_key_id = value.key_identifier or b""
        case x509.SubjectAlternativeName():
            fields.alternative_names = names.read_alternative_names(value)
            return bool(fields.alternative_names)
        case x509.NameConstraints():
            fields.constraints = names.Constraints(value)
            return fields.constraints.is_understood
        case x509.CertificatePolicies():
            fields.policies = tuple(policy.policy_identifier.dotted_string for policy in value)
            if len(set(fields.policies)) < len(fields.policies):
                raise ValueError("invalid certificate policies")
        case x509.PolicyConstraints():
            fields.require_explicit_policy = value.require_explicit_policy
            fields.inhibit_policy_mapping = value.inhibit_policy_mapping
        case x509.InhibitAnyPolicy():
            fields.inhibit_any_policy = value.skip_certs
        case _ if value.oid == ExtensionOID.POLICY_MAPPINGS:
            fields.policy_mappings = _policy_mappings(value.public_bytes())
        case _:
            return isinstance(value, x509.CRLDistributionPoints)
    return True


def _policy_mappings(encoded: bytes) -> tuple[tuple[str, str], ...]:
    """Read a sequence of pairs of object identifiers: the one extension of Go's that cryptography does not parse."""
    identifiers = []
    # Each is a tag and a length, after the tags and lengths of the sequences that begin there.
    while header := re.match(rb"(?s)(?:\x30(?:[\x00-\x7f]|\x81.|\x82..))*\x06([\x01-\x7f])", encoded):
        end = header.end() + ord(header[1])
        groups = re.findall(rb"[\x80-\xff]{0,126}[\x00-\x7f]", encoded[header.end() : end])  # numbers in base 128
        first, *arcs = (int("".join(f"{byte & 0x7F:07b}" for byte in group), 2) for group in groups)
        root = min(first // 40, 2)
        identifiers.append(".".join(map(str, (root, first - 40 * root, *arcs))))
        encoded = encoded[end:]
    if encoded:
        raise ValueError("invalid policy mappings")
    return tuple(zip(identifiers[::2], identifiers[1::2], strict=True))


def _read_key(parsed: x509.Certificate, fields: Fields) -> None:
    known = (PublicKeyAlgorithmOID.RSAES_PKCS1_v1_5, PublicKeyAlgorithmOID.EC_PUBLIC_KEY, PublicKeyAlgorithmOID.ED25519)
    if parsed.public_key_algorithm_oid not in known:
        return
    key = parsed.public_key()
    fields.public_key = key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    if fields.public_key not in parsed.tbs_certificate_bytes:
        raise ValueError("unsupported encoding of the public key")  # such as a compressed point
    if isinstance(key, rsa.RSAPublicKey):
        numbers = key.public_numbers()
        is_usable = key.key_size >= _MIN_RSA_BITS and 1 < numbers.e < 1 << 31 and numbers.n & numbers.e & 1
        fields.key_type = "RSA" if is_usable else ""
        fields.key_bits = key.key_size
    elif isinstance(key, ec.EllipticCurvePublicKey):
        if not isinstance(key.curve, _CURVES):
            raise ValueError("unsupported elliptic curve")
        fields.key_type = "ECDSA"
        fields.key_bits = key.key_size
    else:
        fields.key_type = "Ed25519"


def _signer_key_type(parsed: x509.Certificate) -> str | None:
    if parsed.signature_algorithm_oid == SignatureAlgorithmOID.ED25519:
        return "Ed25519"
    try:
        digest = parsed.signature_hash_algorithm
        scheme: Any = parsed.signature_algorithm_parameters
    except UnsupportedAlgorithm, ValueError:
        return None  # which does not matter in a root
    if digest is None or digest.name not in _DIGESTS:
        return None
    if type(scheme) is padding.PSS:
        # Go demands one digest for the message and the mask, and a salt of that size. Neither has a public accessor.
        has_same_digest = scheme.mgf._algorithm.name == digest.name  # noqa: SLF001
        is_uniform = has_same_digest and scheme._salt_length == digest.digest_size  # noqa: SLF001
        return "RSA" if is_uniform else None
    if isinstance(scheme, ec.ECDSA):
        return "ECDSA"
    return "RSA" if isinstance(scheme, padding.PKCS1v15) else None
