"""Validation of ClusterTrustBundles and PodCertificateRequests: trust anchors, keys and issued certificates."""

import base64
import binascii
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

from minik8s.apimachinery import meta, names
from minik8s.apimachinery.errors import OMITTED, FieldError, invalid_value, not_supported, required, too_long
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.kinds.certificate_rules import (
    Block,
    max_lifetime,
    pem_blocks,
    validate_signer_name,
    validate_user_annotations,
)
from minik8s.apiserver.registry.kinds.conditions import validate_conditions

if TYPE_CHECKING:
    from cryptography.x509 import Certificate

DECISIONS = ("Issued", "Denied", "Failed")
_MAX_BUNDLE = 1024 * 1024
_MAX_REQUEST = 10 * 1024
_MAX_CHAIN = 100 * 1024
_MAX_UID = 128
_SHORTEST = 3600
_REQUEST = "spec.stubPKCS10Request"
_CHAIN = "status.certificateChain"
_MARGIN = timedelta(minutes=10)
_SKEW = timedelta(minutes=5)


# --- trust bundles ----------------------------------------------------------------------------------------------


def validate_bundle(text: str, path: str) -> list[FieldError]:
    """Validate that a trust bundle consists only of distinct PEM-encoded CA certificates."""
    if len(text) > _MAX_BUNDLE:
        return [too_long(path, _MAX_BUNDLE)]
    places: dict[bytes, list[int]] = {}
    problems = []
    for i, block in enumerate(pem_blocks(text.encode())):
        if problem := _anchor_problem(block):
            problems.append(f"entry {i} {problem}")
        else:
            places.setdefault(base64.b64decode(block.body), []).append(i)
    if not problems:
        problems = [] if places else ["at least one trust anchor must be provided"]
        twice = (" ".join(map(str, found)) for found in places.values() if len(found) > 1)
        problems += [f"duplicate trust anchor (indices [{found}])" for found in twice]
    return [invalid_value(path, "<value omitted>", problem) for problem in problems]


def _anchor_problem(block: Block) -> str:
    if block.kind != "CERTIFICATE":
        return f"has bad block type: {block.kind}"
    if b":" in block.body:
        return "has PEM block headers"
    certificate = _certificate(block)
    if certificate is None:
        return "does not parse as X.509"
    from cryptography import x509

    try:
        authority = certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except (ValueError, x509.ExtensionNotFound):
        authority = False
    return "" if authority else "does not have the CA bit set"


def _certificate(block: Block) -> "Certificate | None":
    from cryptography import x509  # imported lazily: it is large

    try:
        return x509.load_der_x509_certificate(base64.b64decode(block.body))
    except (ValueError, binascii.Error):
        return None


# --- PodCertificateRequest spec ---------------------------------------------------------------------------------


def validate_pod_request(spec: Object) -> list[FieldError]:
    signer = spec.get("signerName", "")
    found = validate_signer_name(signer, "spec.signerName")
    found += validate_user_annotations(spec.get("unverifiedUserAnnotations") or {}, "spec.unverifiedUserAnnotations")
    for who in ("pod", "serviceAccount", "node"):
        name = spec.get(f"{who}Name", "")
        uid = spec.get(f"{who}UID", "")
        found += [invalid_value(f"spec.{who}Name", name, p) for p in names.dns1123_subdomain(name)]
        if not uid:
            found.append(invalid_value(f"spec.{who}UID", uid, "must not be empty"))
        elif len(uid) > _MAX_UID:
            found.append(too_long(f"spec.{who}UID", _MAX_UID))
    seconds = spec.get("maxExpirationSeconds", 0)
    longest = max_lifetime(signer)
    if not _SHORTEST <= seconds <= longest:
        detail = f"must be in the range [{_SHORTEST}, {longest}]"
        found.append(invalid_value("spec.maxExpirationSeconds", seconds, detail))
    return found + _stub(spec.get("stubPKCS10Request", ""))


def _stub(encoded: str) -> list[FieldError]:
    """Validate a DER certificate request, which must be signed with a sufficiently strong key."""
    if not encoded:
        detail = "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set"
        return [invalid_value("spec", OMITTED, detail)]
    data = base64.b64decode(encoded)
    if len(data) > _MAX_REQUEST:
        return [too_long(_REQUEST, _MAX_REQUEST)]
    from cryptography import x509
    from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm

    try:
        request = x509.load_der_x509_csr(data)
        problem = _key_problem(request.public_key())
        valid = request.is_signature_valid
    except (ValueError, TypeError):
        return [invalid_value(_REQUEST, OMITTED, "must be a valid PKCS#10 CSR")]
    except (InvalidSignature, UnsupportedAlgorithm):
        valid = False
    if problem is not None:
        return [invalid_value(_REQUEST, *problem)]
    return [] if valid else [invalid_value(_REQUEST, OMITTED, "invalid signature")]


def _key_problem(key: Any) -> tuple[str, str] | None:
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

    if isinstance(key, ed25519.Ed25519PublicKey):
        return None
    if isinstance(key, ec.EllipticCurvePublicKey):
        if key.curve.name in ("secp256r1", "secp384r1", "secp521r1"):
            return None
        return f"curve {key.curve.name}", "elliptic public keys must use curve P256, P384, or P521"
    if isinstance(key, rsa.RSAPublicKey):
        if key.key_size in (3072, 4096):
            return None
        return f"{key.key_size}-bit modulus", "RSA keys must have modulus size 3072 or 4096"
    return OMITTED, "unknown public key type; supported types are Ed25519, ECDSA, and RSA"


# --- PodCertificateRequest status -------------------------------------------------------------------------------


def validate_pod_request_status(new: Object, old: Object) -> list[FieldError]:
    status = new.get("status") or {}
    before = old.get("status") or {}
    conditions = status.get("conditions") or []
    found = list(_decision_problems(conditions)) + validate_conditions(conditions, "status.conditions")
    if found:
        return found
    decision = conditions[0]["type"] if conditions else ""
    if before.get("conditions"):
        same = status == before
        detail = "immutable after PodCertificateRequest is issued, denied, or failed"
    elif decision in ("Denied", "Failed"):
        same = status.keys() <= {"conditions"}
        detail = "non-condition status fields must be empty when denying or failing the PodCertificateRequest"
    elif decision:
        problem = next(_issue_problems(status, old.get("spec") or {}), None)
        return [] if problem is None else [problem]
    else:
        same = status == before
        detail = 'status is immutable unless transitioning to "Issued", "Denied", or "Failed"'
    return [] if same else [invalid_value("status", OMITTED, detail)]


def _decision_problems(conditions: list[Object]) -> Iterator[FieldError]:
    for i, condition in enumerate(conditions):
        kind = condition.get("type", "")
        where = f"status.conditions.[{i}]"
        if kind not in DECISIONS:
            yield not_supported(f"{where}.type", kind, DECISIONS)
            continue
        if i:
            detail = 'There may be at most one condition with type "Issued", "Denied", or "Failed"'
            yield invalid_value(f"{where}.type", kind, detail)
        if condition.get("status") != "True":
            yield not_supported(f"{where}.status", condition.get("status", ""), ("True",))


def _issue_problems(status: Object, spec: Object) -> Iterator[FieldError]:
    """Yield the errors in an issued certificate chain; only the first is reported to the signer."""
    chain = status.get("certificateChain", "")
    if len(chain) > _MAX_CHAIN:
        yield too_long(_CHAIN, _MAX_CHAIN)
        return
    blocks = list(pem_blocks(chain.encode()))
    if not blocks:
        yield invalid_value(_CHAIN, chain, "issued certificate chain must contain at least one certificate")
        return
    if any(block.kind != "CERTIFICATE" for block in blocks):
        yield invalid_value(_CHAIN, chain, "issued certificate chain must consist entirely of CERTIFICATE PEM blocks")
    leaf, *others = map(_certificate, blocks)
    if leaf is None:
        yield invalid_value(_CHAIN, chain, "leaf certificate does not parse as valid X.509")
        return
    from cryptography import x509

    wanted = x509.load_der_x509_csr(base64.b64decode(spec.get("stubPKCS10Request", ""))).public_key()
    if leaf.public_key() != wanted:
        yield invalid_value(_CHAIN, chain, "leaf certificate was not issued to the requested public key")
    yield from _time_problems(status, leaf, spec["maxExpirationSeconds"])
    if None in others:
        yield invalid_value(_CHAIN, chain, "intermediate certificate does not parse as valid X.509")


def _time_problems(status: Object, leaf: "Certificate", longest: int) -> Iterator[FieldError]:
    certified = "must be present and consistent with the issued certificate"
    for field, detail in (
        ("notBefore", certified),
        ("notAfter", certified),
        ("beginRefreshAt", "must be present and in the range [notbefore+10min, notafter-10min]"),
    ):
        if not status.get(field):
            yield required(f"status.{field}", detail)
            return
    begin, end, refresh = (_parse_utc(status[field]) for field in ("notBefore", "notAfter", "beginRefreshAt"))
    if begin != leaf.not_valid_before_utc:
        detail = "must be set to the NotBefore time encoded in the leaf certificate"
        yield invalid_value("status.notBefore", status["notBefore"], detail)
    if abs(begin - _parse_utc(meta.now_rfc3339())) > _SKEW:
        detail = "must be set to within 5 minutes of kube-apiserver's current time"
        yield invalid_value("status.notBefore", status["notBefore"], detail)
    if end != leaf.not_valid_after_utc:
        detail = "must be set to the NotAfter time encoded in the leaf certificate"
        yield invalid_value("status.notAfter", status["notAfter"], detail)
    seconds = int((end - begin).total_seconds())
    if seconds < _SHORTEST:
        yield invalid_value(_CHAIN, seconds, "leaf certificate lifetime must be >= 1 hour")
    if seconds > longest:
        detail = f"leaf certificate lifetime must be <= spec.maxExpirationSeconds ({longest})"
        yield invalid_value(_CHAIN, seconds, detail)
    if refresh < begin + _MARGIN:
        detail = "must be at least 10 minutes after status.notBefore"
        yield invalid_value("status.beginRefreshAt", status["beginRefreshAt"], detail)
    if refresh > end - _MARGIN:
        detail = "must be at least 10 minutes before status.notAfter"
        yield invalid_value("status.beginRefreshAt", status["beginRefreshAt"], detail)


def _parse_utc(text: str) -> datetime:
    return datetime.fromisoformat(text).astimezone(UTC)
