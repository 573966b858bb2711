"""The strategy of CustomResourceDefinitions: defaults, columns and deletion.

Their validation is in ``extensions.validation``, which is imported when one is written.
"""

from typing import override

from minik8s.api.validation import objectmeta
from minik8s.apimachinery import meta, names
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.encoding.numbers import without_whole_floats
from minik8s.apiserver.registry.strategy import NAME, Strategy
from minik8s.util.world import current_world

#: Keeps a deleted CRD until its custom resources are gone.
CLEANUP_FINALIZER = "customresourcecleanup.apiextensions.k8s.io"
#: The annotation that lists, with commas, the versions that updates have removed from a CRD. Only the server writes it.
REMOVED_VERSIONS = "minik8s.io/removed-versions"


def _created_cell(obj: Object, now: float) -> str:
    return str(obj["metadata"].get("creationTimestamp") or "0001-01-01T00:00:00Z")


def _versions_cell(obj: Object, now: float) -> str:
    served = [version for version in (obj.get("spec") or {}).get("versions") or () if version.get("served")]
    return ",".join(sorted(version["name"] + ("(storage)" if version.get("storage") else "") for version in served))


def _short_names_cell(obj: Object, now: float) -> str:
    return ",".join(((obj.get("spec") or {}).get("names") or {}).get("shortNames") or ())


def _established_cell(obj: Object, now: float) -> bool:
    return meta.condition_is_true(obj, "Established")


def _record_storage_version(obj: Object) -> None:
    """Add the CRD's storage version to ``status.storedVersions``."""
    stored = obj.setdefault("status", {}).setdefault("storedVersions", [])
    versions = obj["spec"].get("versions") or ()
    version = next((entry.get("name", "") for entry in versions if entry.get("storage")), "")
    if version and version not in stored:
        stored.append(version)


def removed_versions(crd: Object) -> set[str]:
    """Return the names of the versions that have left a CRD, except those that left under 0.7.0 or earlier."""
    recorded = (crd["metadata"].get("annotations") or {}).get(REMOVED_VERSIONS)
    return set(recorded.split(",")) - _version_names(crd) if recorded else set()


def _version_names(crd: Object) -> set[str]:
    return {entry.get("name", "") for entry in crd["spec"].get("versions") or ()}


def _record_removed_versions(crd: Object, removed: set[str]) -> None:
    metadata = crd["metadata"]
    annotations = {k: v for k, v in (metadata.get("annotations") or {}).items() if k != REMOVED_VERSIONS}
    if removed:
        annotations[REMOVED_VERSIONS] = ",".join(sorted(removed))
    if annotations:
        metadata["annotations"] = annotations
    else:
        metadata.pop("annotations", None)


class CustomResourceDefinitionStrategy(Strategy):
    has_status = True
    has_generation = True
    allow_unconditional_update = False
    columns = (
        NAME,
        Column("Scope", at("spec.scope"), description="Whether its objects are cluster-wide or in namespaces."),
        Column("Versions", _versions_cell, description="The versions that are served."),
        Column("Created At", _created_cell, "date", description=objectmeta.CREATED_DESCRIPTION),
        Column("Group", at("spec.group"), description="The API group.", priority=1),
        Column("Kind", at("spec.names.kind"), description="The kind of its objects.", priority=1),
        Column("ShortNames", _short_names_cell, description="The short names of the resource.", priority=1),
        Column("Established", _established_cell, "boolean", description="Whether it is served.", priority=1),
    )

    @override
    def default(self, obj: Object) -> None:
        spec = without_whole_floats(obj["spec"])
        obj["spec"] = spec
        crd_names = spec.setdefault("names", {})
        if kind := crd_names.get("kind"):
            crd_names["singular"] = crd_names.get("singular") or kind.lower()
            crd_names["listKind"] = crd_names.get("listKind") or f"{kind}List"
        conversion = spec.setdefault("conversion", {"strategy": "None"})
        if conversion.get("webhook") == {"conversionReviewVersions": []}:  # an empty one, as it is decoded
            del conversion["webhook"]
        service = ((conversion.get("webhook") or {}).get("clientConfig") or {}).get("service")
        if service is not None:
            service.setdefault("port", 443)
        if not (obj.get("status") or {}).get("storedVersions"):
            _record_storage_version(obj)

    @override
    def prepare_for_create(self, obj: Object) -> None:
        super().prepare_for_create(obj)
        _record_storage_version(obj)
        _record_removed_versions(obj, set())

    @override
    def prepare_for_update(self, new: Object, old: Object) -> None:
        super().prepare_for_update(new, old)
        stored_versions = list(old["status"].get("storedVersions") or ())
        new["status"] = {**old["status"], "storedVersions": stored_versions}
        _record_storage_version(new)
        _record_removed_versions(new, (removed_versions(old) | _version_names(old)) - _version_names(new))

    @override
    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        super().prepare_for_status_update(new, old)
        _record_removed_versions(new, removed_versions(old))

    @override
    def before_delete(self, obj: Object) -> None:
        if meta.is_deleting(obj):
            return
        meta.add_finalizer(obj, CLEANUP_FINALIZER)
        message = "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon"
        condition = {"type": "Terminating", "status": "True", "reason": "InstanceDeletionPending", "message": message}
        meta.set_condition(obj.setdefault("status", {}), condition, meta.format_time(current_world().time()))

    @override
    def validate(self, obj: Object) -> list[FieldError]:
        spec = obj["spec"]
        expected = f"{(spec.get('names') or {}).get('plural', '')}.{spec.get('group', '')}"

        def validate_name(name: str, prefix: bool) -> list[str]:
            problems = names.dns1123_subdomain(names.mask_trailing_dash(name) if prefix else name)
            if name != expected:
                return [*problems, 'must be spec.names.plural+"."+spec.group']
            return problems

        return objectmeta.validate(obj["metadata"], False, validate_name) + self.rules(obj)

    @override
    def rules(self, obj: Object) -> list[FieldError]:
        from minik8s.apiserver.extensions import validation  # noqa: PLC0415

        return validation.validate(obj)

    @override
    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        from minik8s.apiserver.extensions import validation  # noqa: PLC0415

        return objectmeta.validate_update(new["metadata"], old["metadata"]) + validation.validate(new, old)

    @override
    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        from minik8s.apiserver.extensions.schema.warnings import schema_warnings  # noqa: PLC0415

        warnings = schema_warnings(obj)
        known = set(schema_warnings(old)) if warnings and old is not None else set()
        return [warning for warning in warnings if warning not in known]

    @override
    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        from minik8s.apiserver.extensions import validation  # noqa: PLC0415

        return validation.validate_names((new.get("status") or {}).get("acceptedNames") or {}, "status.acceptedNames")
