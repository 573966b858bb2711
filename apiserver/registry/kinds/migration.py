"""The strategy of StorageVersionMigrations, which request that all objects of a resource be rewritten in the current
storage form.
"""

from minik8s.apimachinery.errors import FieldError, invalid_value, required
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.kinds.conditions import validate_conditions
from minik8s.apiserver.registry.objectmeta import IMMUTABLE, NON_NEGATIVE
from minik8s.apiserver.registry.strategy import Strategy

_TOGETHER = (
    ("Succeeded", "Failed", "Both success and failed conditions cannot be true at the same time"),
    ("Succeeded", "Running", "Running condition cannot be true when success condition is true"),
    ("Failed", "Running", "Running condition cannot be true when failed condition is true"),
)
_FINAL = {"Succeeded": "Success", "Failed": "Failed"}


def _resource(obj: Object) -> Object:
    return (obj.get("spec") or {}).get("resource") or {}


def _true(obj: Object) -> set[str]:
    conditions = (obj.get("status") or {}).get("conditions") or ()
    return {c.get("type", "") for c in conditions if c.get("status") == "True"}


class StorageVersionMigrationStrategy(Strategy):
    allow_unconditional_update = False
    has_status = True

    def rules(self, obj: Object) -> list[FieldError]:
        there = _resource(obj).get("resource")
        return [] if there else [required("spec.resource.resource", "resource is required")]

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        wanted = _resource(new)
        before = _resource(old)
        changed = (name for name in ("group", "resource") if wanted.get(name, "") != before.get(name, ""))
        return [invalid_value(name, wanted.get(name, ""), IMMUTABLE) for name in changed]

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        status = new.get("status") or {}
        had = (old.get("status") or {}).get("resourceVersion")
        version = status.get("resourceVersion", "")
        where = "status.resourceVersion"
        found: list[FieldError] = []
        if version and not version.removeprefix("-").isdecimal():
            parsed = f'strconv.ParseInt: parsing "{version}": invalid syntax'
            found.append(invalid_value(where, version, f'failed to parse resource version "{version}": {parsed}'))
        elif version.startswith("-"):
            found.append(invalid_value(where, int(version), NON_NEGATIVE))
        conditions = status.get("conditions") or []
        true = _true(new)
        found += validate_conditions(conditions, "status.conditions")
        if had and had != version:
            found.append(invalid_value(where, version, IMMUTABLE))
        problems = [detail for one, other, detail in _TOGETHER if {one, other} <= true]
        lost = _FINAL.keys() & (_true(old) - true)
        problems += [f"{_FINAL[kind]} condition cannot be set to false once it is true" for kind in sorted(lost)]
        return found + [invalid_value("status.conditions", conditions, problem) for problem in problems]
