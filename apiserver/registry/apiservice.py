"""The strategy of APIServices, which assign a group-version to this server or to one behind a Service.

``aggregation`` acts on them, and is imported once one names a Service.
"""

import base64
from typing import override

from minik8s.api.validation import objectmeta
from minik8s.apimachinery import errors, meta, names, v1
from minik8s.apimachinery.errors import FieldError, Literal
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

AVAILABLE = "Available"
LOCAL = {
    "type": AVAILABLE,
    "status": "True",
    "reason": "Local",
    "message": "Local APIServices are always available",
}
_STATUSES = ("True", "False", "Unknown")
_MAX_GROUP_PRIORITY = 20_000
_MAX_VERSION_PRIORITY = 1000


def _service_cell(service: v1.APIServiceReference | None) -> str:
    return "Local" if service is None else f"{service.get('namespace', '')}/{service.get('name', '')}"


def _available_cell(obj: v1.APIService, now: float) -> str:
    condition = meta.get_condition(obj, AVAILABLE) or {"status": "Unknown"}
    status = str(condition["status"])
    reason = condition.get("reason")
    return f"{status} ({reason})" if reason and status != "True" else status


class APIServiceStrategy(Strategy[v1.APIService]):
    has_status = True
    allow_unconditional_update = False
    columns = (
        NAME,
        Column(
            "Service", at("spec.service", None, _service_cell), description="The Service behind this API, or Local."
        ),
        Column("Available", _available_cell, description="Whether the API can be reached."),
        AGE,
    )

    @override
    def default(self, obj: v1.APIService) -> None:
        service = obj["spec"].get("service")
        if service is not None:
            service.setdefault("port", 443)

    @override
    def prepare_for_create(self, obj: v1.APIService) -> None:
        obj["status"] = {}
        if obj["spec"].get("service") is None:
            meta.set_condition(obj["status"], LOCAL)

    @override
    def prepare_for_status_update(self, new: v1.APIService, old: v1.APIService) -> None:
        super().prepare_for_status_update(new, old)
        objectmeta.keep_for_status(new["metadata"], old["metadata"])

    @override
    def validate(self, obj: v1.APIService) -> list[FieldError]:
        spec = obj["spec"]
        expected = f"{spec.get('version', '')}.{spec.get('group', '')}"

        def validate_name(name: str, prefix: bool) -> list[str]:
            if problems := names.path_segment_name(name):
                return problems
            return [] if name == expected else [f'must be `spec.version+"."+spec.group`: {errors.quote(expected)}']

        return objectmeta.validate(obj["metadata"], False, validate_name) + self.rules(obj)

    @override
    def validate_update(self, new: v1.APIService, old: v1.APIService) -> list[FieldError]:
        return objectmeta.validate_update(new["metadata"], old["metadata"]) + self.validate(new)

    @override
    def rules(self, obj: v1.APIService) -> list[FieldError]:
        spec = obj["spec"]
        group = spec.get("group", "")
        version = spec.get("version", "")
        field_errors: list[FieldError] = []
        if not group and version != "v1":
            text = "only v1 may have an empty group and it better be legacy kube"
            field_errors.append(errors.required("spec.group", text))
        if group:
            field_errors += [
                errors.invalid_value("spec.group", group, detail) for detail in names.dns1123_subdomain(group)
            ]
        field_errors += [
            errors.invalid_value("spec.version", version, detail) for detail in names.dns1035_label(version)
        ]
        for field, limit in (("groupPriorityMinimum", _MAX_GROUP_PRIORITY), ("versionPriority", _MAX_VERSION_PRIORITY)):
            if not 0 < spec.get(field, 0) <= limit:
                detail = f"must be positive and less than {limit}"
                field_errors.append(errors.invalid_value(f"spec.{field}", spec.get(field, 0), detail))
        return field_errors + _validate_service(spec)

    @override
    def status_rules(self, new: v1.APIService, old: v1.APIService) -> list[FieldError]:
        conditions = (new.get("status") or {}).get("conditions") or []
        return [
            errors.not_supported(f"status.conditions[{i}].status", condition.get("status", ""), _STATUSES)
            for i, condition in enumerate(conditions)
            if condition.get("status") not in _STATUSES
        ]


def _validate_service(spec: v1.APIServiceSpec) -> list[FieldError]:
    """Validate an APIService's Service reference and TLS settings. A local APIService has neither."""
    service = spec.get("service")
    bundle = spec.get("caBundle")
    skip_tls_verify = spec.get("insecureSkipTLSVerify")
    field_errors: list[FieldError] = []
    if service is None:
        if bundle:
            size = Literal(errors.quote(f"{len(base64.b64decode(bundle))} bytes"))
            detail = "local APIServices may not have a caBundle"
            field_errors.append(errors.invalid_value("spec.caBundle", size, detail))
        if skip_tls_verify:
            detail = "local APIServices may not have insecureSkipTLSVerify"
            field_errors.append(errors.invalid_value("spec.insecureSkipTLSVerify", True, detail))
        return field_errors

    for field in ("namespace", "name"):
        if not service.get(field):
            field_errors.append(errors.required(f"spec.service.{field}"))
    if problems := names.port_number(service["port"]):
        detail = "port is not valid: " + ", ".join(problems)
        field_errors.append(errors.invalid_value("spec.service.port", service["port"], detail))
    if skip_tls_verify and bundle:
        detail = "may not be true if caBundle is present"
        field_errors.append(errors.invalid_value("spec.insecureSkipTLSVerify", True, detail))
    return field_errors
