"""The strategy of StorageVersionMigrations, which request that all objects of a resource be rewritten in the current
storage form.
"""

from typing import override

from minik8s.api.validation.conditions import validate_conditions
from minik8s.api.validation.objectmeta import IMMUTABLE, NON_NEGATIVE, keep_for_status
from minik8s.apimachinery import v1
from minik8s.apimachinery.errors import FieldError, invalid_value, required
from minik8s.apiserver.registry.strategy import Strategy

_EXCLUSIVE_CONDITIONS = (
    ("Succeeded", "Failed", "Both success and failed conditions cannot be true at the same time"),
    ("Succeeded", "Running", "Running condition cannot be true when success condition is true"),
    ("Failed", "Running", "Running condition cannot be true when failed condition is true"),
)
#: A condition that must stay true once it is -> its name in the error message.
_FINAL = {"Succeeded": "Success", "Failed": "Failed"}


def _resource(obj: v1.StorageVersionMigration) -> v1.GroupResource:
    return (obj.get("spec") or {}).get("resource") or {}


def _true_conditions(obj: v1.StorageVersionMigration) -> set[str]:
    conditions = (obj.get("status") or {}).get("conditions") or ()
    return {c.get("type", "") for c in conditions if c.get("status") == "True"}


class StorageVersionMigrationStrategy(Strategy[v1.StorageVersionMigration]):
    allow_unconditional_update = False
    has_status = True

    @override
    def prepare_for_status_update(self, new: v1.StorageVersionMigration, old: v1.StorageVersionMigration) -> None:
        super().prepare_for_status_update(new, old)
        keep_for_status(new["metadata"], old["metadata"])

    @override
    def rules(self, obj: v1.StorageVersionMigration) -> list[FieldError]:
        resource_name = _resource(obj).get("resource")
        return [] if resource_name else [required("spec.resource.resource", "resource is required")]

    @override
    def update_rules(self, new: v1.StorageVersionMigration, old: v1.StorageVersionMigration) -> list[FieldError]:
        resource = _resource(new)
        old_resource = _resource(old)
        return [
            invalid_value(name, resource.get(name, ""), IMMUTABLE)
            for name in ("group", "resource")
            if resource.get(name, "") != old_resource.get(name, "")
        ]

    @override
    def status_rules(self, new: v1.StorageVersionMigration, old: v1.StorageVersionMigration) -> list[FieldError]:
        """Validate a status update. The resource version is set once, and a final condition stays true."""
        status = new.get("status") or {}
        old_version = (old.get("status") or {}).get("resourceVersion")
        version = status.get("resourceVersion", "")
        field_path = "status.resourceVersion"
        errors: list[FieldError] = []
        if version and not version.removeprefix("-").isdecimal():
            cause = f'strconv.ParseInt: parsing "{version}": invalid syntax'
            errors.append(invalid_value(field_path, version, f'failed to parse resource version "{version}": {cause}'))
        elif version.startswith("-"):
            errors.append(invalid_value(field_path, int(version), NON_NEGATIVE))
        conditions = status.get("conditions") or []
        true_conditions = _true_conditions(new)
        errors += validate_conditions(conditions, "status.conditions")
        if old_version and old_version != version:
            errors.append(invalid_value(field_path, version, IMMUTABLE))
        problems = [detail for first, second, detail in _EXCLUSIVE_CONDITIONS if {first, second} <= true_conditions]
        revoked = _FINAL.keys() & (_true_conditions(old) - true_conditions)
        problems += [f"{_FINAL[kind]} condition cannot be set to false once it is true" for kind in sorted(revoked)]
        return errors + [invalid_value("status.conditions", conditions, problem) for problem in problems]
