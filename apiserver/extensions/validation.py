"""Validation of CustomResourceDefinitions; ``schema`` validates their schemas. Upstream:
``ValidateCustomResourceDefinition``.

If all versions have the same schema, subresources, columns or selectable fields, upstream reports errors under the
top-level path (``spec.validation``) rather than a version's (``spec.versions[0].schema``). So does this module.
"""

import base64
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

from minik8s.api.validation.admission_rules import validate_client
from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.rules import unchanged
from minik8s.apimachinery import errors, meta, names
from minik8s.apimachinery.errors import FieldError, invalid_value, not_supported, required
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.strfmt import format_named
from minik8s.apiserver.extensions import schema as schemas
from minik8s.net.x509.verify import Pool
from minik8s.util.formats import jsonvalue

APPROVED = "api-approved.kubernetes.io"
_SEE = "see https://github.com/kubernetes/enhancements/pull/1111"
_REVIEW_VERSIONS = ("v1", "v1beta1")
_COLUMN_TYPES = ("boolean", "date", "integer", "number", "string")
_COLUMN_FORMATS = ("byte", "date", "date-time", "double", "float", "int32", "int64", "password")
_SELECTABLE_TYPES = ("string", "boolean", "integer")
_NOT_SELECTABLE = (
    "must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed."
)
_MAX_SELECTABLE = 8
_MAX_WARNING_LENGTH = 256
#: A version's field -> the top-level path used when all versions agree.
_SHARED = {
    "schema": "validation",
    "subresources": "subresources",
    "additionalPrinterColumns": "additionalPrinterColumns",
    "selectableFields": "selectableFields",
}


def validate(new: Object, old: Object | None = None) -> list[FieldError]:
    """Return the validation errors in a CRD's ``spec`` and ``status``, and in their change from ``old``."""
    spec = new["spec"]
    status = new.get("status") or {}
    field_errors = _validate_spec(spec, old)
    if old is not None:
        field_errors += _validate_immutable(spec, old)
    field_errors += validate_names(status.get("acceptedNames") or {}, "status.acceptedNames")
    field_errors += _validate_stored_versions(status.get("storedVersions") or [], spec.get("versions") or [])
    field_errors += _validate_approval(new, old)
    if spec.get("preserveUnknownFields") and not (old and old["spec"].get("preserveUnknownFields")):
        detail = (
            "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead"
        )
        field_errors.append(invalid_value("spec.preserveUnknownFields", True, detail))
    return field_errors


# --- spec -----------------------------------------------------------------------------------------------------------


def _validate_spec(spec: Object, old: Object | None) -> list[FieldError]:
    group = spec.get("group", "")
    versions = spec.get("versions") or []
    crd_names = spec.get("names") or {}
    field_errors: list[FieldError] = []
    if not group:
        field_errors.append(required("spec.group"))
    elif problems := names.dns1123_subdomain(group):
        field_errors.append(invalid_value("spec.group", group, ",".join(problems)))
    elif "." not in group:
        field_errors.append(invalid_value("spec.group", group, "should be a domain with at least one dot"))
    field_errors += _validate_choice("spec.scope", spec.get("scope", ""), ("Cluster", "Namespaced"))
    field_errors += _validate_versions(spec, versions, old)
    if len({v.get("name") for v in versions}) < len(versions):
        field_errors.append(invalid_value("spec.versions", versions, "must contain unique version names"))
    if sum(bool(v.get("storage")) for v in versions) != 1:
        detail = "must have exactly one version marked as storage version"
        field_errors.append(invalid_value("spec.versions", versions, detail))

    for f in ("plural", "singular", "kind", "listKind"):
        if not crd_names.get(f):
            field_errors.append(required(f"spec.names.{f}"))
    field_errors += validate_names(crd_names, "spec.names")
    return field_errors + _validate_conversion(spec.get("conversion") or {}, old)


def _validate_choice(path: str, value: str, choices: tuple[str, ...]) -> list[FieldError]:
    if not value:
        return [required(path)]
    return [] if value in choices else [not_supported(path, value, choices)]


def validate_names(called: Object, path: str) -> list[FieldError]:
    """Validate the format of a CRD's names; missing names are not errors here."""
    field_errors: list[FieldError] = []
    mixed = "may have mixed case, but should otherwise match: "
    for field in ("plural", "singular", "kind", "listKind"):
        name = called.get(field, "")
        is_camel_case = field in ("kind", "listKind")
        if name and (problems := names.dns1035_label(name.lower() if is_camel_case else name)):
            field_errors.append(
                invalid_value(f"{path}.{field}", name, (mixed if is_camel_case else "") + ",".join(problems))
            )
    field_errors += _validate_dns_labels(called.get("shortNames") or (), f"{path}.shortNames")
    kind = called.get("kind", "")
    if kind and kind == called.get("listKind"):
        field_errors.append(invalid_value(f"{path}.listKind", kind, "kind and listKind may not be the same"))
    return field_errors + _validate_dns_labels(called.get("categories") or (), f"{path}.categories")


def _validate_dns_labels(values: Any, path: str) -> list[FieldError]:
    field_errors: list[FieldError] = []
    for i, value in enumerate(values):
        if problems := names.dns1035_label(value):
            field_errors.append(invalid_value(f"{path}[{i}]", value, ",".join(problems)))
    return field_errors


# --- versions -------------------------------------------------------------------------------------------------------


def _version_fields(versions: list[Object]) -> Iterator[tuple[str, str, Object]]:
    """Yield ``(field, error path, version)`` for each per-version field to validate: schema, subresources, printer
    columns and selectable fields.

    A field that is equal in all versions is yielded once, with its top-level path.
    """
    for field, shared in _SHARED.items():
        if _is_shared(versions, field):
            yield field, f"spec.{shared}", versions[0]
        else:
            yield from ((field, f"spec.versions[{i}].{field}", v) for i, v in enumerate(versions))


def _is_shared(versions: list[Object], field: str) -> bool:
    return bool(versions) and all(jsonvalue.equal(v.get(field), versions[0].get(field)) for v in versions[1:])


def _validate_versions(spec: Object, versions: list[Object], old: Object | None) -> list[FieldError]:
    field_errors: list[FieldError] = []
    for i, version in enumerate(versions):
        if problems := names.dns1035_label(version.get("name", "")):
            field_errors.append(invalid_value(f"spec.versions[{i}].name", version.get("name", ""), ",".join(problems)))
        field_errors += _validate_deprecation(version, f"spec.versions[{i}].deprecationWarning")
        if "openAPIV3Schema" not in (version.get("schema") or {}):
            field_errors.append(required(f"spec.versions[{i}].schema.openAPIV3Schema"))

    old_versions = old["spec"]["versions"] if old is not None else []
    old_by_name = {version["name"]: version for version in old_versions}
    with_status = _with_status(versions)
    gaining_status = with_status - _with_status(old_versions)
    problem = _selectable_placement_problem(versions)
    # stored by <= 0.7.0: a CRD may already have this problem
    is_new_problem = problem and problem != _selectable_placement_problem(old_versions)
    for field, path, version in _version_fields(versions):
        name = version.get("name", "")
        value = version.get(field)
        if not value:
            continue
        if field == "schema":
            field_errors += _validate_schema(
                value, path, old_by_name.get(name), has_status=name in with_status, gains_status=name in gaining_status
            )
        elif field == "subresources":
            field_errors += _validate_scale(value.get("scale"), f"{path}.scale")
        elif field == "selectableFields":
            schema = (version.get("schema") or {}).get("openAPIV3Schema") or {}
            if is_new_problem:
                field_errors.append(invalid_value(path, "", problem))
            else:
                field_errors += _validate_selectable(value, schema, path)
        else:
            for i, column in enumerate(value):
                field_errors += _validate_column(column, f"{path}[{i}]")
    return field_errors


def _validate_schema(
    schema: Object, path: str, old_version: Object | None, *, has_status: bool, gains_status: bool
) -> list[FieldError]:
    """Validate a version's schema. If it is unchanged, only check that it allows a new ``status`` subresource."""
    root = schema.get("openAPIV3Schema")
    if root is None:
        return []
    path = f"{path}.openAPIV3Schema"
    if old_version is None or not jsonvalue.equal(old_version.get("schema"), schema):
        return schemas.check(root, path, has_status=has_status)
    return schemas.validate_root_with_status(root, path) if gains_status else []


def _with_status(versions: list[Object]) -> set[str]:
    """Return the names of the versions whose schema is used with the ``status`` subresource, also by sharing it."""
    own = {version.get("name", "") for version in versions if "status" in (version.get("subresources") or {})}
    return {version.get("name", "") for version in versions} if own and _is_shared(versions, "schema") else own


def _validate_deprecation(version: Object, path: str) -> list[FieldError]:
    warning = version.get("deprecationWarning")
    if warning is None:
        return []
    if not version.get("deprecated"):
        return [invalid_value(path, warning, "can only be set for deprecated versions")]
    problems: list[str] = []
    if len(warning.encode()) > _MAX_WARNING_LENGTH:
        problems.append(f"must be <= {_MAX_WARNING_LENGTH} characters long")
    if not warning:
        problems.append("must not be an empty string")
    unprintable = next((i for i, c in enumerate(warning) if not c.isprintable()), None)
    if unprintable is not None:
        offset = len(warning[:unprintable].encode())
        text = "must only contain printable UTF-8 characters; non-printable character found at index "
        problems.append(f"{text}{offset}")
    return [invalid_value(path, warning, problem) for problem in problems]


def _validate_scale(scale: Object | None, path: str) -> list[FieldError]:
    if scale is None:
        return []
    field_errors: list[FieldError] = []
    for field, root in (("specReplicasPath", ".spec"), ("statusReplicasPath", ".status")):
        field_errors += _validate_json_path(scale.get(field, ""), f"{path}.{field}", root, f"{root}.")
    if labels := scale.get("labelSelectorPath"):
        field_errors += _validate_json_path(
            labels, f"{path}.labelSelectorPath", "either .spec or .status", ".spec.", ".status."
        )
    return field_errors


def _validate_json_path(value: str, path: str, roots_text: str, *roots: str) -> list[FieldError]:
    if not value:
        return [required(path)]
    if not value.startswith("."):
        return [invalid_value(path, value, "must be a simple json path starting with .")]
    return [] if value.startswith(roots) else [invalid_value(path, value, f"should be a json path under {roots_text}")]


def _validate_column(column: Object, path: str) -> list[FieldError]:
    kind = column.get("type", "")
    form = column.get("format", "")
    json_path = column.get("jsonPath", "")
    field_errors = [] if column.get("name") else [required(f"{path}.name")]
    detail = f"must be one of {','.join(_COLUMN_TYPES)}"
    if not kind:
        field_errors.append(required(f"{path}.type", detail))
    elif kind not in _COLUMN_TYPES:
        field_errors.append(invalid_value(f"{path}.type", kind, detail))
    if form and form not in _COLUMN_FORMATS:
        field_errors.append(invalid_value(f"{path}.format", form, f"must be one of {','.join(_COLUMN_FORMATS)}"))
    if not json_path:
        field_errors.append(required(f"{path}.JSONPath"))
    elif not json_path.startswith("."):
        field_errors.append(invalid_value(f"{path}.JSONPath", json_path, "must be a simple json path starting with ."))
    return field_errors


def _selectable_placement_problem(versions: list[Object]) -> str:
    """Return upstream's error if the versions share their selectable fields but not their schema, or the reverse.

    Upstream moves what all versions share to the top level, and then looks for the schema beside the fields.
    """
    if not any(version.get("selectableFields") for version in versions):
        return ""
    has_shared_schema = _is_shared(versions, "schema")
    if _is_shared(versions, "selectableFields"):
        return "" if has_shared_schema else "may only be set when validations.schema is included"
    return "may only be set when `version.schema.openAPIV3Schema` is not included" if has_shared_schema else ""


def _validate_selectable(fields: list[Object], schema: Object, path: str) -> list[FieldError]:
    field_errors: list[FieldError] = []
    distinct: set[str] = set()
    for i, field in enumerate(fields):
        field_path = f"{path}[{i}].jsonPath"
        json_path = field.get("jsonPath", "")
        if not json_path:
            field_errors.append(required(field_path))
            continue
        try:
            name, node = schemas.find_field(schema, json_path, brackets=False)
        except ValueError as error:
            field_errors.append(invalid_value(field_path, json_path, f"is an invalid path: {error}"))
            continue
        if name.partition(".")[0] == "metadata":
            field_errors.append(invalid_value(field_path, json_path, "must not point to fields in metadata"))
        if node.get("type") not in _SELECTABLE_TYPES:
            field_errors.append(invalid_value(field_path, json_path, _NOT_SELECTABLE))
        if name in distinct:
            field_errors.append(errors.duplicate(field_path, json_path))
        distinct.add(name)
    if len(distinct) > _MAX_SELECTABLE:
        field_errors.append(errors.too_many(path, len(distinct), _MAX_SELECTABLE))
    return field_errors


# --- conversion -----------------------------------------------------------------------------------------------------


def _validate_conversion(conversion: Object, old: Object | None) -> list[FieldError]:
    path = "spec.conversion"
    webhook = conversion.get("webhook")
    old_conversion = (old["spec"].get("conversion") or {}) if old is not None else {}
    field_errors = _validate_choice(f"{path}.strategy", conversion.get("strategy", ""), ("None", "Webhook"))
    versions = (webhook or {}).get("conversionReviewVersions") or []
    client = (webhook or {}).get("clientConfig")
    if conversion.get("strategy") != "Webhook":
        detail = "should not be set when strategy is not set to Webhook"
        if client is not None:
            field_errors.append(errors.forbidden_field(f"{path}.webhookClientConfig", detail))
        if versions:
            field_errors.append(errors.forbidden_field(f"{path}.conversionReviewVersions", detail))
        return field_errors
    if client is None:
        field_errors.append(required(f"{path}.webhookClientConfig", "required when strategy is set to Webhook"))
    else:
        field_errors += validate_client(client, f"{path}.webhookClientConfig")
        # Until a CRD is established, its bundle may be a placeholder that a CA injector replaces.
        must_stay_valid = old is not None and meta.condition_is_true(old, "Established")
        if must_stay_valid and (problem := ca_bundle_problem(conversion)) and not ca_bundle_problem(old_conversion):
            field_errors.append(invalid_value(f"{path}.webhookClientConfig.caBundle", client["caBundle"], problem))
    return field_errors + _validate_review_versions(versions, f"{path}.conversionReviewVersions", old)


def ca_bundle(conversion: Object) -> bytes:
    """Return the decoded ``caBundle`` in a CRD's ``spec.conversion``, which is empty if there is none."""
    return base64.b64decode(((conversion.get("webhook") or {}).get("clientConfig") or {}).get("caBundle") or "")


def ca_bundle_problem(conversion: Object) -> str:
    """Return why the ``caBundle`` in a CRD's ``spec.conversion`` is unusable; empty if it is usable or absent."""
    if bundle := ca_bundle(conversion):
        try:
            Pool.from_pem(bundle)
        except ValueError as error:
            return str(error)
    return ""


def _validate_review_versions(versions: list[str], path: str, old: Object | None) -> list[FieldError]:
    if not versions:
        return [required(path)]
    field_errors: list[FieldError] = []
    for i, (version, is_duplicate) in enumerate(zip(versions, repeated(versions), strict=True)):
        problems = ["duplicate version"] if is_duplicate else names.dns1035_label(version)
        field_errors += [invalid_value(f"{path}[{i}]", version, problem) for problem in problems]
    webhook = ((old or {}).get("spec", {}).get("conversion") or {}).get("webhook") or {}
    stored = webhook.get("conversionReviewVersions") or _REVIEW_VERSIONS
    if set(stored) & set(_REVIEW_VERSIONS) and not set(versions) & set(_REVIEW_VERSIONS):
        detail = f"must include at least one of {', '.join(_REVIEW_VERSIONS)}"
        field_errors.append(invalid_value(path, versions, detail))
    return field_errors


# --- changes, status, approval --------------------------------------------------------------------------------------


def _validate_immutable(spec: Object, old: Object) -> list[FieldError]:
    """Reject changes of an established CRD's scope and kind, which stored objects depend on."""
    old_spec = old["spec"]
    field_errors = []
    new_names = spec.get("names") or {}
    old_names = old_spec.get("names") or {}
    if meta.condition_is_true(old, "Established"):
        field_errors += unchanged(spec, old_spec, "spec", "scope") + unchanged(
            new_names, old_names, "spec.names", "kind"
        )
    return (
        field_errors
        + unchanged(spec, old_spec, "spec", "group")
        + unchanged(new_names, old_names, "spec.names", "plural")
    )


def _validate_stored_versions(stored: list[str], versions: list[Object]) -> list[FieldError]:
    """Validate that ``storedVersions`` has the storage version, and only versions that the spec defines."""
    path = "status.storedVersions"
    if not stored:
        return [invalid_value(path, None, "must have at least one stored version")]
    defined = {v.get("name") for v in versions}
    stored_names = set(stored)
    storage = [v.get("name", "") for v in versions if v.get("storage")]
    field_errors = [
        invalid_value(path, stored, f"must have the storage version {v}") for v in storage if v not in stored_names
    ]
    text = (
        "missing from spec.versions; {0} was previously a storage version, and must remain in spec.versions "
        "until a storage migration ensures no data remains persisted in {0} and removes {0} from "
        "status.storedVersions"
    )
    return field_errors + [
        invalid_value(f"{path}[{i}]", v, text.format(v)) for i, v in enumerate(stored) if v not in defined
    ]


def is_protected(group: str) -> bool:
    """Return whether a group belongs to the Kubernetes project, so that its CRDs need the API approval annotation."""
    return f".{group}".endswith((".k8s.io", ".kubernetes.io"))


def approval(annotations: dict[str, str]) -> tuple[str, str, str]:
    """Return the status, reason and message of a CRD's API approval condition."""
    annotation = annotations.get(APPROVED, "")
    needs = f"protected groups must have approval annotation {errors.quote(APPROVED)}"
    if not annotation:
        return "False", "MissingAnnotation", f"{needs}, {_SEE}"
    if annotation.startswith("unapproved"):
        return "False", "UnapprovedAnnotation", f"not approved: {errors.quote(annotation)}"
    if _is_url(annotation):
        return "True", "ApprovedAnnotation", f"approved in {annotation}"
    return "False", "InvalidAnnotation", f'{needs} with either a URL or a reason starting with "unapproved", {_SEE}'


def _is_url(text: str) -> bool:
    is_uri = format_named("uri")
    assert is_uri is not None
    try:
        url = urlsplit(text)
    except ValueError:
        return False
    return is_uri(text) and bool(url.scheme and url.netloc.rpartition("@")[2])


def _validate_approval(new: Object, old: Object | None) -> list[FieldError]:
    if not is_protected(new["spec"].get("group", "")):
        return []
    annotations = meta.annotations(new)
    _, reason, text = approval(annotations)
    if old is not None and approval(meta.annotations(old))[1] == reason:
        return []
    path = f"metadata.annotations[{APPROVED}]"
    if reason == "MissingAnnotation":
        return [required(path, text)]
    return [invalid_value(path, annotations[APPROVED], text)] if reason == "InvalidAnnotation" else []
