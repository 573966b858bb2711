"""Validation of ClusterTrustBundles and PodCertificateRequests: trust anchors, keys and issued certificates."""

import base64
import binascii
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

from minik8s.api.validation.certificate_rules import (
    Block,
    max_lifetime,
    pem_blocks,
    validate_signer_name,
    validate_user_annotations,
)
from minik8s.api.validation.conditions import validate_conditions
from minik8s.apimachinery import meta, names, v1
from minik8s.apimachinery.errors import OMITTED, FieldError, invalid_value, not_supported, required, too_long

if TYPE_CHECKING:
    from cryptography.x509 import Certificate

DECISIONS = ("Issued", "Denied", "Failed")
_MAX_BUNDLE = 1024 * 1024
_MAX_REQUEST = 10 * 1024
_MAX_CHAIN = 100 * 1024
_MAX_UID = 128
_MIN_LIFETIME_SECONDS = 3600
_REQUEST_PATH = "spec.stubPKCS10Request"
_CHAIN_PATH = "status.certificateChain"
_REFRESH_MARGIN = timedelta(minutes=10)
_MAX_CLOCK_SKEW = timedelta(minutes=5)


# --- trust bundles ----------------------------------------------------------------------------------------------


def validate_bundle(text: str, path: str) -> list[FieldError]:
    """Validate that a trust bundle consists only of distinct PEM-encoded CA certificates."""
    if len(text.encode()) > _MAX_BUNDLE:
        return [too_long(path, _MAX_BUNDLE)]
    indexes_by_anchor: dict[bytes, list[int]] = {}
    problems = []
    for i, block in enumerate(pem_blocks(text.encode())):
        if problem := _anchor_problem(block):
            problems.append(f"entry {i} {problem}")
        else:
            indexes_by_anchor.setdefault(base64.b64decode(block.body), []).append(i)
    if not problems:
        problems = [] if indexes_by_anchor else ["at least one trust anchor must be provided"]
        for indexes in indexes_by_anchor.values():
            if len(indexes) > 1:
                problems.append(f"duplicate trust anchor (indices [{' '.join(map(str, indexes))}])")
    return [invalid_value(path, "<value omitted>", problem) for problem in problems]


def _anchor_problem(block: Block) -> str:
    if block.kind != "CERTIFICATE":
        return f"has bad block type: {block.kind}"
    if b":" in block.body:
        return "has PEM block headers"
    certificate = _parse_certificate(block)
    if certificate is None:
        return "does not parse as X.509"
    from cryptography import x509  # noqa: PLC0415

    try:
        is_ca = certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except ValueError, x509.ExtensionNotFound:
        is_ca = False
    return "" if is_ca else "does not have the CA bit set"


def _parse_certificate(block: Block) -> Certificate | None:
    from minik8s.net.x509 import loading  # noqa: PLC0415 - cryptography is large

    try:
        return loading.checked(loading.from_der(base64.b64decode(block.body)))
    except ValueError, binascii.Error:
        return None


# --- PodCertificateRequest spec ---------------------------------------------------------------------------------


def validate_pod_request(spec: v1.PodCertificateRequestSpec) -> list[FieldError]:
    signer = spec.get("signerName", "")
    errors = validate_signer_name(signer, "spec.signerName")
    errors += validate_user_annotations(spec.get("unverifiedUserAnnotations") or {}, "spec.unverifiedUserAnnotations")
    for name_field, uid_field in (
        ("podName", "podUID"),
        ("serviceAccountName", "serviceAccountUID"),
        ("nodeName", "nodeUID"),
    ):
        name = spec.get(name_field, "")
        uid = spec.get(uid_field, "")
        errors += [invalid_value(f"spec.{name_field}", name, problem) for problem in names.dns1123_subdomain(name)]
        if not uid:
            errors.append(invalid_value(f"spec.{uid_field}", uid, "must not be empty"))
        elif len(uid.encode()) > _MAX_UID:
            errors.append(too_long(f"spec.{uid_field}", _MAX_UID))
    seconds = spec.get("maxExpirationSeconds", 0)
    max_seconds = max_lifetime(signer)
    if not _MIN_LIFETIME_SECONDS <= seconds <= max_seconds:
        detail = f"must be in the range [{_MIN_LIFETIME_SECONDS}, {max_seconds}]"
        errors.append(invalid_value("spec.maxExpirationSeconds", seconds, detail))
    return errors + _validate_stub_request(spec.get("stubPKCS10Request", ""))


def _validate_stub_request(encoded: str) -> list[FieldError]:
    """Validate a DER certificate request, which must be signed with a sufficiently strong key."""
    if not encoded:
        detail = "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set"
        return [invalid_value("spec", OMITTED, detail)]
    data = base64.b64decode(encoded)
    if len(data) > _MAX_REQUEST:
        return [too_long(_REQUEST_PATH, _MAX_REQUEST)]
    from cryptography import x509  # noqa: PLC0415
    from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm  # noqa: PLC0415

    try:
        request = x509.load_der_x509_csr(data)
        problem = _key_problem(request.public_key())
        valid = request.is_signature_valid
    except ValueError, TypeError:
        return [invalid_value(_REQUEST_PATH, OMITTED, "must be a valid PKCS#10 CSR")]
    except InvalidSignature, UnsupportedAlgorithm:
        valid = False
    if problem is not None:
        return [invalid_value(_REQUEST_PATH, *problem)]
    return [] if valid else [invalid_value(_REQUEST_PATH, OMITTED, "invalid signature")]


def _key_problem(key: Any) -> tuple[str, str] | None:
    """Return the bad value and the error's detail if a public key is too weak or of an unknown type."""
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa  # noqa: PLC0415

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


def validate_pod_request_status(new: v1.PodCertificateRequest, old: v1.PodCertificateRequest) -> list[FieldError]:
    """Validate a status update, which may only issue, deny or fail a pending request."""
    status = new.get("status") or {}
    old_status = old.get("status") or {}
    conditions = status.get("conditions") or []
    errors = list(_decision_problems(conditions)) + validate_conditions(conditions, "status.conditions")
    if errors:
        return errors
    decision = conditions[0]["type"] if conditions else ""
    if old_status.get("conditions"):
        is_valid = status == old_status
        detail = "immutable after PodCertificateRequest is issued, denied, or failed"
    elif decision in ("Denied", "Failed"):
        is_valid = status.keys() <= {"conditions"}
        detail = "non-condition status fields must be empty when denying or failing the PodCertificateRequest"
    elif decision:
        problem = next(_issue_problems(status, old.get("spec") or {}), None)
        return [] if problem is None else [problem]
    else:
        is_valid = status == old_status
        detail = 'status is immutable unless transitioning to "Issued", "Denied", or "Failed"'
    return [] if is_valid else [invalid_value("status", OMITTED, detail)]


def _decision_problems(conditions: list[v1.Condition]) -> Iterator[FieldError]:
    for i, condition in enumerate(conditions):
        kind = condition.get("type", "")
        item_path = f"status.conditions.[{i}]"
        if kind not in DECISIONS:
            yield not_supported(f"{item_path}.type", kind, DECISIONS)
            continue
        if i:
            detail = 'There may be at most one condition with type "Issued", "Denied", or "Failed"'
            yield invalid_value(f"{item_path}.type", kind, detail)
        if condition.get("status") != "True":
            yield not_supported(f"{item_path}.status", condition.get("status", ""), ("True",))


def _issue_problems(status: v1.PodCertificateRequestStatus, spec: v1.PodCertificateRequestSpec) -> Iterator[FieldError]:
    """Yield the errors in an issued certificate chain; only the first is reported to the signer."""
    chain = status.get("certificateChain", "")
    if len(chain) > _MAX_CHAIN:
        yield too_long(_CHAIN_PATH, _MAX_CHAIN)
        return
    blocks = list(pem_blocks(chain.encode()))
    if not blocks:
        yield invalid_value(_CHAIN_PATH, chain, "issued certificate chain must contain at least one certificate")
        return
    if any(block.kind != "CERTIFICATE" for block in blocks):
        yield invalid_value(
            _CHAIN_PATH, chain, "issued certificate chain must consist entirely of CERTIFICATE PEM blocks"
        )
    leaf, *intermediates = map(_parse_certificate, blocks)
    if leaf is None:
        yield invalid_value(_CHAIN_PATH, chain, "leaf certificate does not parse as valid X.509")
        return
    from cryptography import x509  # noqa: PLC0415

    requested_key = x509.load_der_x509_csr(base64.b64decode(spec.get("stubPKCS10Request", ""))).public_key()
    if leaf.public_key() != requested_key:
        yield invalid_value(_CHAIN_PATH, chain, "leaf certificate was not issued to the requested public key")
    yield from _time_problems(status, leaf, spec["maxExpirationSeconds"])
    if None in intermediates:
        yield invalid_value(_CHAIN_PATH, chain, "intermediate certificate does not parse as valid X.509")


def _time_problems(status: v1.PodCertificateRequestStatus, leaf: Certificate, max_seconds: int) -> Iterator[FieldError]:
    """Yield errors where the status' times contradict the leaf certificate, the clock or the request."""
    must_match = "must be present and consistent with the issued certificate"
    for field, detail in (
        ("notBefore", must_match),
        ("notAfter", must_match),
        ("beginRefreshAt", "must be present and in the range [notbefore+10min, notafter-10min]"),
    ):
        if not status.get(field):
            yield required(f"status.{field}", detail)
            return

    begin, end, refresh = (_parse_utc(status[field]) for field in ("notBefore", "notAfter", "beginRefreshAt"))
    if begin != leaf.not_valid_before_utc:
        detail = "must be set to the NotBefore time encoded in the leaf certificate"
        yield invalid_value("status.notBefore", status["notBefore"], detail)
    if abs(begin - _parse_utc(meta.now_rfc3339())) > _MAX_CLOCK_SKEW:
        detail = "must be set to within 5 minutes of kube-apiserver's current time"
        yield invalid_value("status.notBefore", status["notBefore"], detail)
    if end != leaf.not_valid_after_utc:
        detail = "must be set to the NotAfter time encoded in the leaf certificate"
        yield invalid_value("status.notAfter", status["notAfter"], detail)

    seconds = int((end - begin).total_seconds())
    if seconds < _MIN_LIFETIME_SECONDS:
        yield invalid_value(_CHAIN_PATH, seconds, "leaf certificate lifetime must be >= 1 hour")
    if seconds > max_seconds:
        detail = f"leaf certificate lifetime must be <= spec.maxExpirationSeconds ({max_seconds})"
        yield invalid_value(_CHAIN_PATH, seconds, detail)
    if refresh < begin + _REFRESH_MARGIN:
        detail = "must be at least 10 minutes after status.notBefore"
        yield invalid_value("status.beginRefreshAt", status["beginRefreshAt"], detail)
    if refresh > end - _REFRESH_MARGIN:
        detail = "must be at least 10 minutes before status.notAfter"
        yield invalid_value("status.beginRefreshAt", status["beginRefreshAt"], detail)


def _parse_utc(text: str) -> datetime:
    return datetime.fromisoformat(text).astimezone(UTC)
