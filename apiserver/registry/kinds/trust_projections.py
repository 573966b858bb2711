"""Validation of the ``clusterTrustBundle`` and ``podCertificate`` sources of projected volumes."""

from minik8s.apimachinery.errors import FieldError, invalid_value, required
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import validate_label_selector
from minik8s.apiserver.registry.kinds.certificate_rules import (
    bundle_name,
    max_lifetime,
    validate_signer_name,
    validate_user_annotations,
)
from minik8s.apiserver.registry.rules import Field, Table

_SHORTEST = 3600
#: The fields of each source that name its files; at least one must be set.
TRUST_FILES = {
    "clusterTrustBundle": ("path",),
    "podCertificate": ("credentialBundlePath", "keyPath", "certificateChainPath"),
}


def validate_trust_bundle(source: Object, path: str) -> list[FieldError]:
    name = source.get("name")
    signer = source.get("signerName")
    if name is not None and signer is not None:
        found = [invalid_value(path, source, "only one of name and signerName may be used")]
    elif name is not None:
        found = [] if name else [required(f"{path}.name", "must be a valid object name")]
        its_signer = name.rpartition(":")[0].replace(":", "/")
        problems = bundle_name(name, its_signer)
        found += [invalid_value(f"{path}.name", name, f"not a valid clustertrustbundlename: {p}") for p in problems]
        if "labelSelector" in source:
            detail = "labelSelector must be unset if name is specified"
            found.append(invalid_value(f"{path}.labelSelector", source["labelSelector"], detail))
    elif signer is not None:
        found = [] if signer else [required(f"{path}.signerName", "must be a valid signer name")]
        found += validate_signer_name(signer, f"{path}.signerName")
        found += validate_label_selector(source.get("labelSelector") or {}, f"{path}.labelSelector")
    else:
        found = [required(path, "either name or signerName must be specified")]
    return found if source.get("path") else [*found, required(f"{path}.path")]


def _lifetime(source: Object, path: str) -> list[FieldError]:
    seconds = source.get("maxExpirationSeconds", _SHORTEST)
    longest = max_lifetime(source.get("signerName", ""))
    if _SHORTEST <= seconds <= longest:
        return []
    limit = f">= {_SHORTEST}" if seconds < _SHORTEST else f"<= {longest}"
    detail = f"if provided, maxExpirationSeconds must be {limit}"
    return [invalid_value(f"{path}.maxExpirationSeconds", seconds, detail)]


def _has_files(source: Object, path: str) -> list[FieldError]:
    fields = TRUST_FILES["podCertificate"]
    if any(source.get(field) for field in fields):
        return []
    return [required(path, "specify at least one of credentialBundlePath, keyPath, and certificateChainPath")]


validate_pod_certificate = Table(
    Field("signerName", rule=validate_signer_name, unset=""),
    Field("userAnnotations", rule=validate_user_annotations),
    Field("keyType", choices=("RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519"), unset=""),
    _lifetime,
    _has_files,
)
