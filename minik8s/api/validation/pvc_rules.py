"""Validation of PersistentVolumeClaim specs, including those in templates."""

from typing import cast

from minik8s.api.validation.objectmeta import validate_annotations, validate_labels
from minik8s.api.validation.rules import Field, Table
from minik8s.apimachinery import meta, names, quantity, v1
from minik8s.apimachinery.errors import FieldError, Literal, forbidden_field, invalid_value, not_supported, required
from minik8s.apimachinery.selectors import validate_label_selector

_ACCESS_MODES = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")
_LEGACY_SOURCES = (("", "PersistentVolumeClaim"), ("snapshot.storage.k8s.io", "VolumeSnapshot"))
VOLUME_MODES = ("Block", "Filesystem")


def validate_access_modes(modes: list[str] | None, path: str) -> list[FieldError]:
    modes = modes or []
    errors = [not_supported(path, mode, _ACCESS_MODES) for mode in modes if mode not in _ACCESS_MODES]
    if "ReadWriteOncePod" in modes and any(mode in _ACCESS_MODES and mode != "ReadWriteOncePod" for mode in modes):
        errors.append(forbidden_field(path, "may not use ReadWriteOncePod with other access modes"))
    return errors


def validate_claim_template(template: v1.PersistentVolumeClaimTemplate, path: str) -> list[FieldError]:
    """Validate an ephemeral volume's claim template, whose metadata may have only labels and annotations."""
    metadata = template.get("metadata") or {}
    errors = validate_annotations(metadata.get("annotations") or {}, f"{path}.metadata.annotations")
    errors += validate_labels(metadata.get("labels") or {}, f"{path}.metadata.labels")
    others = [field for field, value in meta.omit(metadata, "annotations", "labels").items() if value is not None]
    errors += [forbidden_field(f"{path}.metadata.{field}", "cannot be set") for field in others]
    return errors + validate_claim_spec(template.get("spec") or {}, f"{path}.spec")


def validate_claim_spec(spec: v1.PersistentVolumeClaimSpec, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if not spec.get("accessModes"):
        errors.append(required(f"{path}.accessModes", "at least 1 access mode is required"))
    errors += validate_label_selector(spec.get("selector"), f"{path}.selector")
    errors += validate_access_modes(spec.get("accessModes"), f"{path}.accessModes")
    size = ((spec.get("resources") or {}).get("requests") or {}).get("storage")
    field_path = f"{path}.resources[storage]"
    if size is None:
        errors.append(required(field_path))
    elif quantity.parse(size).sign <= 0:
        errors.append(invalid_value(field_path, size, "must be greater than zero"))
    if spec.get("storageClassName"):
        problems = names.dns1123_subdomain(spec["storageClassName"])
        errors += [invalid_value(f"{path}.storageClassName", spec["storageClassName"], problem) for problem in problems]
    if spec.get("volumeMode", "Filesystem") not in VOLUME_MODES:
        errors.append(not_supported(f"{path}.volumeMode", spec["volumeMode"], VOLUME_MODES))
    return errors + _SOURCES(spec, path) + _validate_sources_agree(spec, path) + _ATTRIBUTES_CLASS(spec, path)


_ATTRIBUTES_CLASS = Table(
    Field("volumeAttributesClassName", form=lambda name: names.dns1123_subdomain(name) if name else [])
)


def _validate_api_group(source: v1.TypedLocalObjectReference | v1.TypedObjectReference, path: str) -> list[FieldError]:
    kind = source.get("kind", "")
    if source.get("apiGroup") or kind == "PersistentVolumeClaim":
        return []
    return [invalid_value(path, kind, "must be 'PersistentVolumeClaim' when referencing the default apiGroup")]


#: Validates a claim's data source: another claim, or an object that a volume populator handles.
_DATA_SOURCE = Table(
    Field("name", need=True),
    Field("kind", need=True),
    _validate_api_group,
    Field("apiGroup", form=lambda group: names.dns1123_subdomain(group) if group else []),
    Field("namespace", form=lambda namespace: names.dns1123_label(namespace) if namespace else []),
)
_SOURCES = Table(Field("dataSource", rule=_DATA_SOURCE), Field("dataSourceRef", rule=_DATA_SOURCE))


def as_reference(source: v1.TypedLocalObjectReference) -> v1.TypedObjectReference:
    """Return a ``dataSource`` as a ``dataSourceRef``, which has the same fields and an optional namespace."""
    return cast(v1.TypedObjectReference, source.copy())


def normalize_data_sources(spec: v1.PersistentVolumeClaimSpec) -> None:
    """If only one of a claim's ``dataSource`` and ``dataSourceRef`` is set, copy it to the other, in place (KEP-1495).

    A lone ``dataSource`` that names neither a PersistentVolumeClaim nor a VolumeSnapshot is dropped instead. A
    ``dataSourceRef`` with a namespace is not copied.
    """
    source = spec.get("dataSource")
    reference = spec.get("dataSourceRef")
    if source is not None and reference is None:
        if (source.get("apiGroup") or "", source.get("kind")) in _LEGACY_SOURCES:
            spec["dataSourceRef"] = as_reference(source)
        else:
            del spec["dataSource"]
    elif source is None and reference is not None and not reference.get("namespace"):
        spec["dataSource"] = meta.omit(reference, "namespace")


def _validate_sources_agree(spec: v1.PersistentVolumeClaimSpec, path: str) -> list[FieldError]:
    """Validate that ``dataSource`` and ``dataSourceRef`` agree if both are set."""
    source = spec.get("dataSource")
    reference = spec.get("dataSourceRef")
    if source is None or reference is None:
        return []
    bad_value = Literal(f"{path}.dataSource")
    if reference.get("namespace"):
        detail = "may not be specified when dataSourceRef.namespace is specified"
        return [invalid_value(path, bad_value, detail)]
    same = all(source.get(f) == reference.get(f) for f in ("apiGroup", "kind", "name"))
    return [] if same else [invalid_value(path, bad_value, "must match dataSourceRef")]
