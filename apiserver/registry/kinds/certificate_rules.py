"""Validation of CertificateSigningRequests and of their approval and status updates. Upstream:
``pkg/apis/certificates/validation``.
"""

import base64
import binascii
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from minik8s.apimachinery import meta, names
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
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.duplicates import repeated
from minik8s.apiserver.registry.objectmeta import validate_annotations

_USAGES = (
    "any", "cert sign", "client auth", "code signing", "content commitment", "crl sign", "data encipherment",
    "decipher only", "digital signature", "email protection", "encipher only", "ipsec end system", "ipsec tunnel",
    "ipsec user", "key agreement", "key encipherment", "microsoft sgc", "netscape sgc", "ocsp signing", "s/mime",
    "server auth", "signing", "timestamping",
)  # fmt: skip
_LEGACY_SIGNER = "kubernetes.io/legacy-unknown"
_DECISIONS = ("Approved", "Denied")
_FINAL = (*_DECISIONS, "Failed")
_SUBDOMAIN_LENGTH = 253
_SIGNER_LENGTH = 571
_SHORTEST = 600
_DAY = 24 * 3600
_FORGED = {
    "RSAPublicKey": "crypto/rsa: verification error",
    "ECPublicKey": "x509: ECDSA verification failure",
    "Ed25519PublicKey": "x509: Ed25519 verification failure",
}
#: Matches the first or last line of a PEM block and captures its type.
_PEM_END = re.compile(rb"-----BEGIN ([A-Z0-9 ]*)-----[ \t\r]*\n|-----END ([A-Z0-9 ]*)-----")


def validate_request(csr: Object, old: Object | None = None) -> list[FieldError]:
    """Validate a CertificateSigningRequest, tolerating violations that ``old`` already had."""
    spec = csr.get("spec") or {}
    before = (old or {}).get("spec") or {}
    found = _request(spec.get("request", ""))
    usages = spec.get("usages") or []
    if not usages:
        found.append(required("spec.usages"))
    if all(u in _USAGES for u in before.get("usages") or ()):
        unknown = [(i, u) for i, u in enumerate(usages) if u not in _USAGES]
        found += [not_supported(f"spec.usages[{i}]", u, _USAGES) for i, u in unknown]
    if len(set(before.get("usages") or ())) == len(before.get("usages") or ()):
        found += [duplicate(f"spec.usages[{i}]", usages[i]) for i, again in enumerate(repeated(usages)) if again]
    signer = spec.get("signerName", "")
    if signer == _LEGACY_SIGNER and before.get("signerName") != _LEGACY_SIGNER:
        detail = "the legacy signerName is not allowed via this API version"
        found.append(invalid_value("spec.signerName", signer, detail))
    else:
        found += validate_signer_name(signer, "spec.signerName")
    seconds = spec.get("expirationSeconds", _SHORTEST)
    if seconds < _SHORTEST:
        detail = "may not specify a duration less than 600 seconds (10 minutes)"
        found.append(invalid_value("spec.expirationSeconds", seconds, detail))
    found += _conditions(csr, old)
    certificate = (csr.get("status") or {}).get("certificate", "")
    if old is None or certificate != (old.get("status") or {}).get("certificate", ""):
        found += _certificate(certificate)
    return found


def validate_signer_name(name: str, path: str) -> list[FieldError]:
    """Validate a signer name of the form ``domain/path``, where both parts are dot-separated labels."""
    if not name:
        return [required(path)]
    segments = name.split("/")
    if len(segments) != 2:
        detail = "must be a fully qualified domain and path of the form 'example.com/signer-name'"
        return [invalid_value(path, name, detail)]
    found: list[FieldError] = []
    if len(segments[0]) > _SUBDOMAIN_LENGTH:
        found.append(too_long(path, _SUBDOMAIN_LENGTH))
    found += _labels(segments[0], names.dns1123_label, path)
    if len(name) > _SIGNER_LENGTH:
        found.append(too_long(path, _SIGNER_LENGTH))
    return found + _labels(segments[1], names.dns1123_subdomain, path)


def bundle_name(name: str, signer: str) -> list[str]:
    """Return the problems with a ClusterTrustBundle's name, given its signer, which may be empty."""
    start = signer.replace("/", ":") + ":" if signer else ""
    if not name.startswith(start):
        return [f"ClusterTrustBundle for signerName {signer} must be named with prefix {start}"]
    if not signer and ":" in name:
        return ['ClusterTrustBundle without signer name must not have ":" in its name']
    return names.dns1123_subdomain(name.removeprefix(start))


def max_lifetime(signer: str) -> int:
    """Return the longest certificate lifetime, in seconds, that a pod may request from a signer: one day for
    Kubernetes' own signers.
    """
    domain = signer.partition("/")[0]
    return _DAY if domain == "kubernetes.io" or domain.endswith(".kubernetes.io") else 91 * _DAY


def validate_user_annotations(annotations: dict[str, str], path: str) -> list[FieldError]:
    """Validate the user annotations that a pod passes to its signer; each key needs a domain prefix."""
    found = validate_annotations(annotations, path)
    if found:
        return found
    bare = [key.lower() for key in annotations if "/" not in key]
    return [invalid_value(path, key, 'must be a domain-prefixed key (such as "acme.io/foo")') for key in bare]


def _labels(segment: str, rule: Any, path: str) -> list[FieldError]:
    for label in segment.split("."):
        if problems := rule(label):
            return [invalid_value(path, segment, f"validating label {quote(label)}: {p}") for p in problems]
    return []


def _request(encoded: str) -> list[FieldError]:
    """Validate ``spec.request``: a PEM certificate request with a valid self-signature."""
    data = base64.b64decode(encoded)
    problem = _request_problem(data)
    if problem is None:
        return []
    return [invalid_value("spec.request", encoded or None, problem)]


class Block(NamedTuple):
    kind: str
    body: bytes
    whole: bytes


def pem_blocks(data: bytes) -> Iterator[Block]:
    """Yield the PEM blocks of a text in one pass. A block is a BEGIN line whose next END line has the same type."""
    begin: re.Match[bytes] | None = None
    for mark in _PEM_END.finditer(data):
        if begin is not None and mark[2] == begin[1]:
            yield Block(begin[1].decode(), data[begin.end() : mark.start()], data[begin.start() : mark.end()])
        begin = mark if mark[1] is not None else None


def _request_problem(data: bytes) -> str | None:
    block = next(pem_blocks(data), None)
    if block is None or block.kind != "CERTIFICATE REQUEST":
        return "PEM block type must be CERTIFICATE REQUEST"
    # Imported lazily: the package is large, and only certificate requests need it.
    from cryptography import x509
    from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm

    try:
        request = x509.load_pem_x509_csr(block.whole)
        valid = request.is_signature_valid
    except (ValueError, TypeError) as e:
        return f"asn1: structure error: {e}"
    except (InvalidSignature, UnsupportedAlgorithm):
        return "x509: cannot verify signature: algorithm unimplemented"
    return (
        None if valid else _FORGED.get(type(request.public_key()).__name__.removeprefix("_"), _FORGED["RSAPublicKey"])
    )


def _certificate(encoded: str) -> list[FieldError]:
    problem = _certificate_problem(base64.b64decode(encoded)) if encoded else None
    return [] if problem is None else [invalid_value("status.certificate", "<certificate data>", problem)]


def _certificate_problem(data: bytes) -> str | None:
    from cryptography import x509  # imported lazily: it is large

    blocks = list(pem_blocks(data))
    for block in blocks:
        if block.kind != "CERTIFICATE":
            return f"only CERTIFICATE PEM blocks are allowed, found {quote(block.kind)}"
        if b":" in block.body:
            return "no PEM block headers are permitted"
        try:
            x509.load_der_x509_certificate(base64.b64decode(block.body))
        except (ValueError, binascii.Error) as e:
            return f"x509: malformed certificate: {e}"
    return None if blocks else "must contain at least one CERTIFICATE PEM block"


def _of_type(csr: Object, kind: str) -> list[Object]:
    return [c for c in (csr.get("status") or {}).get("conditions") or () if c.get("type") == kind]


def _conditions(csr: Object, old: Object | None) -> list[FieldError]:
    found: list[FieldError] = []
    undecided = old is None or not all(_of_type(old, kind) for kind in _DECISIONS)
    kinds = [c.get("type", "") for c in (csr.get("status") or {}).get("conditions") or ()]
    before = [c.get("type", "") for c in ((old or {}).get("status") or {}).get("conditions") or ()]
    again = repeated(kinds)
    distinct = len(set(before)) == len(before)
    decided: set[str] = set()
    for i, condition in enumerate((csr.get("status") or {}).get("conditions") or ()):
        where = f"status.conditions[{i}]"
        kind = kinds[i]
        status = condition.get("status", "")
        if not kind and "" not in before:
            found.append(required(f"{where}.type"))
        allowed = ("True",) if kind in _FINAL else ("False", "True", "Unknown")
        if not status:
            found.append(required(f"{where}.status"))
        elif status not in allowed:
            found.append(not_supported(f"{where}.status", status, allowed))
        if undecided and kind in _DECISIONS and decided - {kind}:
            detail = "Approved and Denied conditions are mutually exclusive"
            found.append(invalid_value("status.conditions", kind, detail))
        if again[i] and distinct:
            found.append(duplicate(f"{where}.type", kind))
        if kind in _DECISIONS:
            decided.add(kind)
    return found


def validate_request_update(new: Object, old: Object, *, decides: bool, signs: bool) -> list[FieldError]:
    """Validate an update of a CertificateSigningRequest.

    ``decides`` is true for an update through ``/approval``, the only one that may add Approved or Denied conditions.
    ``signs`` is true for an update through ``/status``.
    """
    where = "status.conditions"
    found = validate_request(new, old)
    for kind in _FINAL:
        if len(_of_type(new, kind)) < len(_of_type(old, kind)):
            found.append(forbidden_field(where, f"updates may not remove a condition of type {quote(kind)}"))
    for kind in () if decides else _DECISIONS:
        now = _of_type(new, kind)
        before = _of_type(old, kind)
        if len(now) > len(before):
            found.append(forbidden_field(where, f"updates may not add a condition of type {quote(kind)}"))
        elif len(now) == len(before) and now != before:
            detail = f"updates may not modify a condition of type {quote(kind)}\n"
            found.append(forbidden_field(where, detail))
    issued, had = ((o.get("status") or {}).get("certificate", "") for o in (new, old))
    if issued != had:
        if not signs:
            found.append(forbidden_field("status.certificate", "updates may not set certificate content"))
        elif had:
            detail = "updates may not modify existing certificate content"
            found.append(forbidden_field("status.certificate", detail))
    return found


def keep_decisions(new: Object, old: Object) -> None:
    """Keep the stored Approved and Denied conditions in a status update, so that a signer need not repeat them exactly."""
    for kind in _DECISIONS:
        before = _of_type(old, kind)
        if len(before) == len(_of_type(new, kind)):
            kept = iter(before)
            conditions = (new.get("status") or {}).get("conditions") or []
            conditions[:] = [next(kept) if c.get("type") == kind else c for c in conditions]


def stamp_conditions(new: Object, old: Object) -> None:
    """Set each condition's ``lastUpdateTime`` and ``lastTransitionTime`` unless the client did."""
    now = meta.now_rfc3339()
    for condition in (new.get("status") or {}).get("conditions") or ():
        if not condition.get("lastUpdateTime"):
            condition["lastUpdateTime"] = now
    stamp_transition_times(new, old)


def stamp_transition_times(new: Object, old: Object) -> None:
    """Set each condition's ``lastTransitionTime`` unless the client did."""
    now = meta.now_rfc3339()
    before = {
        (c.get("type"), c.get("status")): c.get("lastTransitionTime")
        for c in (old.get("status") or {}).get("conditions") or ()
    }
    for condition in (new.get("status") or {}).get("conditions") or ():
        if not condition.get("lastTransitionTime"):
            condition["lastTransitionTime"] = before.get((condition.get("type"), condition.get("status"))) or now
