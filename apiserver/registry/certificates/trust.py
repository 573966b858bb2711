"""The strategies of ClusterTrustBundles and PodCertificateRequests."""

from typing import override

from minik8s.api.validation import objectmeta
from minik8s.api.validation.certificate_rules import (
    bundle_name_problems,
    stamp_transition_times,
    validate_signer_domain,
    validate_signer_name,
)
from minik8s.api.validation.rules import unchanged
from minik8s.api.validation.trust_rules import validate_bundle, validate_pod_request, validate_pod_request_status
from minik8s.apimachinery import v1
from minik8s.apimachinery.errors import FieldError, invalid_value
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.strategy import NAME, Strategy
from minik8s.apiserver.registry.templated import labels_cell

_DAY = 24 * 3600


def _signer(obj: v1.ClusterTrustBundle) -> str:
    return str((obj.get("spec") or {}).get("signerName", ""))


class TrustBundleStrategy(Strategy[v1.ClusterTrustBundle]):
    allow_unconditional_update = False
    selectable = ("spec.signerName",)
    columns = (
        NAME,
        Column(
            "SignerName",
            lambda obj, now: _signer(obj) or "<none>",
            description="The signer that the bundle belongs to.",
        ),
    )

    @override
    def selectable_fields(self, obj: v1.ClusterTrustBundle) -> dict[str, str]:
        return super().selectable_fields(obj) | {"spec.signerName": _signer(obj)}

    @override
    def validate_name(self, name: str, prefix: bool) -> list[str]:
        """Accept any name here; ``rules`` checks that it starts with the signer's name."""
        return []

    @override
    def rules(self, obj: v1.ClusterTrustBundle) -> list[FieldError]:
        name = obj["metadata"].get("name", "")
        signer = _signer(obj)
        errors = [invalid_value("metadata.name", name, p) for p in bundle_name_problems(name, signer)] if name else []
        return errors + (validate_signer_name(signer, "spec.signerName") if signer else [])

    @override
    def validate(self, obj: v1.ClusterTrustBundle) -> list[FieldError]:
        errors = super().validate(obj) + validate_signer_domain(obj["spec"])
        return errors + validate_bundle(obj["spec"].get("trustBundle", ""), "spec.trustBundle")

    @override
    def update_rules(self, new: v1.ClusterTrustBundle, old: v1.ClusterTrustBundle) -> list[FieldError]:
        spec = new["spec"]
        old_spec = old["spec"]
        errors = unchanged(spec, old_spec, "spec", "signerName")
        if spec.get("trustBundle") != old_spec.get("trustBundle"):
            errors += validate_bundle(spec.get("trustBundle", ""), "spec.trustBundle")
        return errors


def _state_cell(request: v1.PodCertificateRequest, now: float) -> str:
    conditions = (request.get("status") or {}).get("conditions") or [{}]
    return str(conditions[-1].get("type", "Pending"))


class PodCertificateRequestStrategy(Strategy[v1.PodCertificateRequest]):
    allow_unconditional_update = False
    has_status = True
    selectable = ("spec.signerName", "spec.podName", "spec.nodeName")
    columns = (
        NAME,
        Column("PodName", at("spec.podName"), description="The pod that gets the certificate."),
        Column("ServiceAccountName", at("spec.serviceAccountName"), description="The pod's service account."),
        Column("NodeName", at("spec.nodeName"), description="The pod's node."),
        Column("SignerName", at("spec.signerName"), description="The signer that is asked."),
        Column("State", _state_cell, description="Pending, Issued, Denied or Failed."),
        Column(
            "UnverifiedUserAnnotations",
            at("spec.unverifiedUserAnnotations", None, labels_cell),
            description="The annotations that the pod passes to the signer.",
        ),
    )

    @override
    def selectable_fields(self, obj: v1.PodCertificateRequest) -> dict[str, str]:
        spec = obj.get("spec") or {}
        spec_fields = {f"spec.{field}": spec.get(field, "") for field in ("signerName", "podName", "nodeName")}
        return super().selectable_fields(obj) | spec_fields

    @override
    def default(self, obj: v1.PodCertificateRequest) -> None:
        obj.setdefault("spec", {}).setdefault("maxExpirationSeconds", _DAY)

    @override
    def prepare_for_status_update(self, new: v1.PodCertificateRequest, old: v1.PodCertificateRequest) -> None:
        super().prepare_for_status_update(new, old)
        objectmeta.keep_for_status(new["metadata"], old["metadata"])
        stamp_transition_times(new, old)

    @override
    def rules(self, obj: v1.PodCertificateRequest) -> list[FieldError]:
        return validate_pod_request(obj["spec"]) + validate_signer_domain(obj["spec"])

    @override
    def validate_update(self, new: v1.PodCertificateRequest, old: v1.PodCertificateRequest) -> list[FieldError]:
        return objectmeta.validate_update(new["metadata"], old["metadata"]) + self.immutable(new, old, "spec")

    @override
    def status_rules(self, new: v1.PodCertificateRequest, old: v1.PodCertificateRequest) -> list[FieldError]:
        return validate_pod_request_status(new, old)
