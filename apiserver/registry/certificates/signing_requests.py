"""The strategy of CertificateSigningRequests. Upstream: ``pkg/registry/certificates``."""

from typing import override

from minik8s.api.validation.certificate_rules import (
    keep_decisions,
    stamp_conditions,
    validate_request,
    validate_request_update,
    validate_signer_domain,
)
from minik8s.api.validation.objectmeta import validate_update as validate_metadata_update
from minik8s.apimachinery import v1
from minik8s.apimachinery.duration import human
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy


def _condition(obj: v1.CertificateSigningRequest, now: float) -> str:
    """Format the Condition column, such as ``Approved,Issued``."""
    status = obj.get("status") or {}
    conditions = {condition.get("type") for condition in status.get("conditions") or ()}
    if "Denied" in conditions:
        states = ["Denied"]
    elif "Approved" in conditions:
        states = ["Approved"]
    else:
        states = ["Pending"]
    if "Failed" in conditions:
        states.append("Failed")
    if status.get("certificate"):
        states.append("Issued")
    return ",".join(states)


def _requested_duration(obj: v1.CertificateSigningRequest, now: float) -> str:
    seconds = (obj.get("spec") or {}).get("expirationSeconds")
    return human(seconds) if seconds is not None else "<none>"


class CertificateRequestStrategy(Strategy[v1.CertificateSigningRequest]):
    has_status = True
    selectable = ("spec.signerName",)
    columns = (
        NAME,
        AGE,
        Column("SignerName", at("spec.signerName", "<none>"), description="The signer that is asked."),
        Column("Requestor", at("spec.username"), description="The user who made the request."),
        Column("RequestedDuration", _requested_duration, description="The requested lifetime of the certificate."),
        Column("Condition", _condition, description="Whether the request is approved, denied or issued."),
    )

    @override
    def validate_name(self, name: str, prefix: bool) -> list[str]:
        """Accept any name."""
        return []

    @override
    def prepare_for_update(self, new: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest) -> None:
        super().prepare_for_update(new, old)
        new["spec"] = old.get("spec") or {}

    @override
    def prepare_for_status_update(self, new: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest) -> None:
        super().prepare_for_status_update(new, old)
        keep_decisions(new, old)
        stamp_conditions(new, old)

    def before_approval_update(self, new: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest) -> None:
        self._carry_over(new, old)
        self.prepare_for_approval(new, old)
        self._raise_if_invalid(new, self._update_problems(new, old, decides=True))

    def prepare_for_approval(self, new: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest) -> None:
        """Reset everything but the conditions to the stored object; ``/approval`` only adds Approved and Denied
        conditions.
        """
        conditions = (new.get("status") or {}).get("conditions")
        new["spec"] = old.get("spec") or {}
        new["status"] = (old.get("status") or {}).copy()
        if conditions:
            new["status"]["conditions"] = conditions
        else:
            new["status"].pop("conditions", None)
        stamp_conditions(new, old)

    @override
    def rules(self, obj: v1.CertificateSigningRequest) -> list[FieldError]:
        return validate_request(obj) + validate_signer_domain(obj.get("spec") or {})

    @override
    def validate_update(self, new: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest) -> list[FieldError]:
        return self._update_problems(new, old)

    @override
    def validate_status_update(
        self, new: v1.CertificateSigningRequest, old: v1.CertificateSigningRequest
    ) -> list[FieldError]:
        return self._update_problems(new, old, signs=True)

    def _update_problems(
        self,
        new: v1.CertificateSigningRequest,
        old: v1.CertificateSigningRequest,
        *,
        decides: bool = False,
        signs: bool = False,
    ) -> list[FieldError]:
        errors = validate_request_update(new, old, decides=decides, signs=signs)
        return errors + validate_metadata_update(new["metadata"], old["metadata"])

    @override
    def selectable_fields(self, obj: v1.CertificateSigningRequest) -> dict[str, str]:
        signer = (obj.get("spec") or {}).get("signerName", "")
        return {**super().selectable_fields(obj), "spec.signerName": signer}
