"""Validation of the ``clusterTrustBundle`` and ``podCertificate`` sources of projected volumes."""

from typing import Final

from minik8s.api.validation.certificate_rules import (
    bundle_name_problems,
    max_lifetime,
    validate_signer_name,
    validate_user_annotations,
)
from minik8s.api.validation.rules import Field, Table
from minik8s.apimachinery import v1
from minik8s.apimachinery.errors import FieldError, invalid_value, required
from minik8s.apimachinery.selectors import validate_label_selector

_MIN_EXPIRATION_SECONDS = 3600
#: The fields of each source that name its files; at least one must be set.
CERTIFICATE_FILES: Final = ("credentialBundlePath", "keyPath", "certificateChainPath")


def validate_trust_bundle(source: v1.ClusterTrustBundleProjection, path: str) -> list[FieldError]:
    """Validate a ``clusterTrustBundle`` source, which selects bundles either by name or by signer."""
    name = source.get("name")
    signer = source.get("signerName")
    if name is not None and signer is not None:
        errors = [invalid_value(path, source, "only one of name and signerName may be used")]
    elif name is not None:
        errors = [] if name else [required(f"{path}.name", "must be a valid object name")]
        signer_in_name = name.rpartition(":")[0].replace(":", "/")
        problems = bundle_name_problems(name, signer_in_name)
        for problem in problems:
            errors.append(invalid_value(f"{path}.name", name, f"not a valid clustertrustbundlename: {problem}"))
        if "labelSelector" in source:
            detail = "labelSelector must be unset if name is specified"
            errors.append(invalid_value(f"{path}.labelSelector", source["labelSelector"], detail))
    elif signer is not None:
        errors = [] if signer else [required(f"{path}.signerName", "must be a valid signer name")]
        errors += validate_signer_name(signer, f"{path}.signerName")
        errors += validate_label_selector(source.get("labelSelector") or {}, f"{path}.labelSelector")
    else:
        errors = [required(path, "either name or signerName must be specified")]
    if not source.get("path"):
        errors.append(required(f"{path}.path"))
    return errors


def _validate_lifetime(source: v1.PodCertificateProjection, path: str) -> list[FieldError]:
    seconds = source.get("maxExpirationSeconds", _MIN_EXPIRATION_SECONDS)
    max_seconds = max_lifetime(source.get("signerName", ""))
    if _MIN_EXPIRATION_SECONDS <= seconds <= max_seconds:
        return []
    limit = f">= {_MIN_EXPIRATION_SECONDS}" if seconds < _MIN_EXPIRATION_SECONDS else f"<= {max_seconds}"
    detail = f"if provided, maxExpirationSeconds must be {limit}"
    return [invalid_value(f"{path}.maxExpirationSeconds", seconds, detail)]


def _validate_file_paths(source: v1.PodCertificateProjection, path: str) -> list[FieldError]:
    if any(source.get(field) for field in CERTIFICATE_FILES):
        return []
    return [required(path, "specify at least one of credentialBundlePath, keyPath, and certificateChainPath")]


validate_pod_certificate = Table(
    Field("signerName", rule=validate_signer_name, unset=""),
    Field("userAnnotations", rule=validate_user_annotations),
    Field("keyType", choices=("RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519"), unset=""),
    _validate_lifetime,
    _validate_file_paths,
)
