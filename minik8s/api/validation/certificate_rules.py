"""Validation of CertificateSigningRequests and of their approval and status updates. Upstream:
``pkg/apis/certificates/validation``.
"""

import base64
import binascii
import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.objectmeta import validate_annotations
from minik8s.apimachinery import meta, names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    quote,
    required,
    too_long,
)

_USAGES = (
    "any", "cert sign", "client auth", "code signing", "content commitment", "crl sign", "data encipherment",
    "decipher only", "digital signature", "email protection", "encipher only", "ipsec end system", "ipsec tunnel",
    "ipsec user", "key agreement", "key encipherment", "microsoft sgc", "netscape sgc", "ocsp signing", "s/mime",
    "server auth", "signing", "timestamping",
)  # fmt: skip
_LEGACY_SIGNER = "kubernetes.io/legacy-unknown"
_DECISIONS = ("Approved", "Denied")
_FINAL = (*_DECISIONS, "Failed")
_MAX_DOMAIN = 253
_MAX_SIGNER_NAME = 571
_MIN_EXPIRATION_SECONDS = 600
_DAY = 24 * 3600
_BAD_SIGNATURE = {
    "RSAPublicKey": "crypto/rsa: verification error",
    "ECPublicKey": "x509: ECDSA verification failure",
    "Ed25519PublicKey": "x509: Ed25519 verification failure",
}
#: Matches the first or last line of a PEM block and captures its type.
_PEM_BOUNDARY = re.compile(rb"-----BEGIN ([A-Z0-9 ]*)-----[ \t\r]*\n|-----END ([A-Z0-9 ]*)-----")


type _Request = v1.CertificateSigningRequest | v1.PodCertificateRequest
type _WithSigner = (
    v1.CertificateSigningRequestSpec
    | v1.PodCertificateRequestSpec
    | v1.ClusterTrustBundleSpec
    | v1.ClusterTrustBundleProjection
    | v1.PodCertificateProjection
)


def validate_request(
    csr: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest | None = None
) -> list[FieldError]:
    """Validate a CertificateSigningRequest, tolerating violations that ``old`` already had."""
    spec = csr.get("spec") or {}
    old_spec = (old or {}).get("spec") or {}
    errors = _validate_pem_request(spec.get("request", ""))
    errors += _validate_usages(spec.get("usages") or [], old_spec.get("usages") or [])

    signer = spec.get("signerName", "")
    if signer == _LEGACY_SIGNER and old_spec.get("signerName") != _LEGACY_SIGNER:
        detail = "the legacy signerName is not allowed via this API version"
        errors.append(invalid_value("spec.signerName", signer, detail))
    else:
        errors += validate_signer_name(signer, "spec.signerName")

    seconds = spec.get("expirationSeconds", _MIN_EXPIRATION_SECONDS)
    if seconds < _MIN_EXPIRATION_SECONDS:
        detail = "may not specify a duration less than 600 seconds (10 minutes)"
        errors.append(invalid_value("spec.expirationSeconds", seconds, detail))

    errors += _validate_conditions(csr, old)
    certificate = _issued_certificate(csr)
    if old is None or certificate != _issued_certificate(old):
        errors += _validate_certificate(certificate)
    return errors


def _validate_usages(usages: list[str], old_usages: list[str]) -> list[FieldError]:
    allow_unknown = any(usage not in _USAGES for usage in old_usages)
    allow_duplicates = any(repeated(old_usages))
    errors = [] if usages else [required("spec.usages")]
    for i, usage in enumerate(usages):
        if usage not in _USAGES and not allow_unknown:
            errors.append(not_supported(f"spec.usages[{i}]", usage, _USAGES))
    for i, is_duplicate in enumerate(repeated(usages)):
        if is_duplicate and not allow_duplicates:
            errors.append(duplicate(f"spec.usages[{i}]", usages[i]))
    return errors


def validate_signer_name(name: str, path: str) -> list[FieldError]:
    """Validate a signer name of the form ``domain/path``, where both parts are dot-separated labels."""
    if not name:
        return [required(path)]
    segments = name.split("/")
    if len(segments) != 2:
        detail = "must be a fully qualified domain and path of the form 'example.com/signer-name'"
        return [invalid_value(path, name, detail)]
    errors: list[FieldError] = []
    if len(segments[0]) > _MAX_DOMAIN:
        errors.append(too_long(path, _MAX_DOMAIN))
    errors += _validate_dns_labels(segments[0], names.dns1123_label, path)
    if len(name) > _MAX_SIGNER_NAME:
        errors.append(too_long(path, _MAX_SIGNER_NAME))
    return errors + _validate_dns_labels(segments[1], names.dns1123_subdomain, path)


def validate_signer_domain(spec: _WithSigner, path: str = "spec") -> list[FieldError]:
    """Refuse a signer's domain of one label. Only for a new object: such names were stored by <= 0.7.0."""
    domain, slash, _ = (spec.get("signerName") or "").partition("/")
    if not slash or "." in domain:
        return []
    detail = "should be a domain with at least two segments separated by dots"
    return [invalid_value(f"{path}.signerName", domain, detail)]


def bundle_name_problems(name: str, signer: str) -> list[str]:
    """Return the problems with a ClusterTrustBundle's name, given its signer, which may be empty."""
    prefix = signer.replace("/", ":") + ":" if signer else ""
    if not name.startswith(prefix):
        return [f"ClusterTrustBundle for signerName {signer} must be named with prefix {prefix}"]
    if not signer and ":" in name:
        return ['ClusterTrustBundle without signer name must not have ":" in its name']
    return names.dns1123_subdomain(name.removeprefix(prefix))


def max_lifetime(signer: str) -> int:
    """Return the longest certificate lifetime, in seconds, that a pod may request from a signer: one day for
    Kubernetes' own signers.
    """
    domain = signer.partition("/")[0]
    return _DAY if domain == "kubernetes.io" or domain.endswith(".kubernetes.io") else 91 * _DAY


def validate_user_annotations(annotations: dict[str, str], path: str) -> list[FieldError]:
    """Validate the user annotations that a pod passes to its signer; each key needs a domain prefix."""
    errors = validate_annotations(annotations, path)
    if errors:
        return errors
    unprefixed = [key.lower() for key in annotations if "/" not in key]
    return [invalid_value(path, key, 'must be a domain-prefixed key (such as "acme.io/foo")') for key in unprefixed]


def _validate_dns_labels(segment: str, rule: Callable[[str], list[str]], path: str) -> list[FieldError]:
    for label in segment.split("."):
        if problems := rule(label):
            return [invalid_value(path, segment, f"validating label {quote(label)}: {problem}") for problem in problems]
    return []


def _validate_pem_request(encoded: str) -> list[FieldError]:
    """Validate ``spec.request``: a PEM certificate request with a valid self-signature."""
    data = base64.b64decode(encoded)
    problem = _request_problem(data)
    if problem is None:
        return []
    return [invalid_value("spec.request", encoded or None, problem)]


class Block(NamedTuple):
    """A PEM block: its type, the text between its boundary lines, and the text including them."""

    kind: str
    body: bytes
    whole: bytes


def pem_blocks(data: bytes) -> Iterator[Block]:
    """Yield the PEM blocks of a text in one pass. A block is a BEGIN line whose next END line has the same type."""
    begin: re.Match[bytes] | None = None
    for mark in _PEM_BOUNDARY.finditer(data):
        if begin is not None and mark[2] == begin[1]:
            yield Block(begin[1].decode(), data[begin.end() : mark.start()], data[begin.start() : mark.end()])
        begin = mark if mark[1] is not None else None


def _request_problem(data: bytes) -> str | None:
    """Return Go's error message if the data is not a correctly signed PEM certificate request."""
    block = next(pem_blocks(data), None)
    if block is None or block.kind != "CERTIFICATE REQUEST":
        return "PEM block type must be CERTIFICATE REQUEST"
    # Imported lazily: the package is large, and only certificate requests need it.
    from cryptography import x509  # noqa: PLC0415
    from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm  # noqa: PLC0415

    try:
        request = x509.load_pem_x509_csr(block.whole)
        valid = request.is_signature_valid
    except (ValueError, TypeError) as error:
        return f"asn1: structure error: {error}"
    except InvalidSignature, UnsupportedAlgorithm:
        return "x509: cannot verify signature: algorithm unimplemented"
    if valid:
        return None
    key_type = type(request.public_key()).__name__.removeprefix("_")
    return _BAD_SIGNATURE.get(key_type, _BAD_SIGNATURE["RSAPublicKey"])


def _validate_certificate(encoded: str) -> list[FieldError]:
    problem = _certificate_problem(base64.b64decode(encoded)) if encoded else None
    return [] if problem is None else [invalid_value("status.certificate", "<certificate data>", problem)]


def _certificate_problem(data: bytes) -> str | None:
    from minik8s.net.x509 import loading  # noqa: PLC0415 - cryptography is large

    blocks = list(pem_blocks(data))
    for block in blocks:
        if block.kind != "CERTIFICATE":
            return f"only CERTIFICATE PEM blocks are allowed, found {quote(block.kind)}"
        if b":" in block.body:
            return "no PEM block headers are permitted"
        try:
            loading.checked(loading.from_der(base64.b64decode(block.body)))
        except loading.NegativeSerialNumber as error:
            return str(error)
        except (ValueError, binascii.Error) as error:
            return f"x509: malformed certificate: {error}"
    return None if blocks else "must contain at least one CERTIFICATE PEM block"


def _issued_certificate(csr: v1.CertificateSigningRequest) -> str:
    return str((csr.get("status") or {}).get("certificate", ""))


def _conditions_of(csr: v1.CertificateSigningRequest) -> list[v1.Condition]:
    return (csr.get("status") or {}).get("conditions") or []


def _conditions_of_type(csr: v1.CertificateSigningRequest, kind: str) -> list[v1.Condition]:
    return [condition for condition in _conditions_of(csr) if condition.get("type") == kind]


def _validate_conditions(
    csr: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest | None
) -> list[FieldError]:
    """Validate a request's conditions, tolerating the kinds of violation that ``old`` already had."""
    old_types = [condition.get("type", "") for condition in _conditions_of(old)] if old else []
    allow_both_decisions = all(decision in old_types for decision in _DECISIONS)
    allow_duplicates = any(repeated(old_types))

    errors: list[FieldError] = []
    seen: set[str] = set()
    for i, condition in enumerate(_conditions_of(csr)):
        item_path = f"status.conditions[{i}]"
        kind = condition.get("type", "")
        status = condition.get("status", "")
        if not kind and "" not in old_types:
            errors.append(required(f"{item_path}.type"))
        allowed = ("True",) if kind in _FINAL else ("False", "True", "Unknown")
        if not status:
            errors.append(required(f"{item_path}.status"))
        elif status not in allowed:
            errors.append(not_supported(f"{item_path}.status", status, allowed))
        contradicts = kind in _DECISIONS and seen.intersection(_DECISIONS) - {kind}
        if contradicts and not allow_both_decisions:
            detail = "Approved and Denied conditions are mutually exclusive"
            errors.append(invalid_value("status.conditions", kind, detail))
        if kind in seen and not allow_duplicates:
            errors.append(duplicate(f"{item_path}.type", kind))
        seen.add(kind)
    return errors


def validate_request_update(
    new: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest, *, decides: bool, signs: bool
) -> list[FieldError]:
    """Validate an update of a CertificateSigningRequest.

    ``decides`` is true for an update through ``/approval``, the only one that may add Approved or Denied conditions.
    ``signs`` is true for an update through ``/status``.
    """
    conditions_path = "status.conditions"
    errors = validate_request(new, old)
    for kind in _FINAL:
        if len(_conditions_of_type(new, kind)) < len(_conditions_of_type(old, kind)):
            errors.append(forbidden_field(conditions_path, f"updates may not remove a condition of type {quote(kind)}"))
    for kind in () if decides else _DECISIONS:
        new_conditions = _conditions_of_type(new, kind)
        old_conditions = _conditions_of_type(old, kind)
        if len(new_conditions) > len(old_conditions):
            errors.append(forbidden_field(conditions_path, f"updates may not add a condition of type {quote(kind)}"))
        elif len(new_conditions) == len(old_conditions) and new_conditions != old_conditions:
            detail = f"updates may not modify a condition of type {quote(kind)}\n"
            errors.append(forbidden_field(conditions_path, detail))

    old_certificate = _issued_certificate(old)
    if _issued_certificate(new) != old_certificate:
        if not signs:
            errors.append(forbidden_field("status.certificate", "updates may not set certificate content"))
        elif old_certificate:
            detail = "updates may not modify existing certificate content"
            errors.append(forbidden_field("status.certificate", detail))
    return errors


def keep_decisions(new: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest) -> None:
    """Keep the stored Approved and Denied conditions, so that a signer need not repeat them exactly."""
    for kind in _DECISIONS:
        old_conditions = _conditions_of_type(old, kind)
        if len(old_conditions) == len(_conditions_of_type(new, kind)):
            stored = iter(old_conditions)
            conditions = (new.get("status") or {}).get("conditions") or []
            conditions[:] = [next(stored) if c.get("type") == kind else c for c in conditions]


def stamp_conditions(new: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest) -> None:
    """Set each condition's ``lastUpdateTime`` and ``lastTransitionTime`` unless the client did."""
    now = meta.now_rfc3339()
    for condition in (new.get("status") or {}).get("conditions") or ():
        if not condition.get("lastUpdateTime"):
            condition["lastUpdateTime"] = now
    stamp_transition_times(new, old)


def stamp_transition_times(new: _Request, old: _Request) -> None:
    """Set each condition's ``lastTransitionTime`` unless the client did."""
    now = meta.now_rfc3339()
    old_times = {
        (c.get("type"), c.get("status")): c.get("lastTransitionTime")
        for c in (old.get("status") or {}).get("conditions") or ()
    }
    for condition in (new.get("status") or {}).get("conditions") or ():
        if not condition.get("lastTransitionTime"):
            condition["lastTransitionTime"] = old_times.get((condition.get("type"), condition.get("status"))) or now
