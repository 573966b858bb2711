"""Validation of CustomResourceDefinitions; ``schema`` validates their schemas. Upstream:
``ValidateCustomResourceDefinition``.

If all versions have the same schema, subresources, columns or selectable fields, upstream reports errors under the
top-level path (``spec.validation``) rather than a version's (``spec.versions[0].schema``). So does this module.
"""

from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

from minik8s.apimachinery import errors, meta, names
from minik8s.apimachinery.errors import FieldError, invalid_value, not_supported, required
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions import schema as schemas
from minik8s.apiserver.registry.duplicates import repeated
from minik8s.apiserver.registry.kinds.admission_rules import validate_client
from minik8s.apiserver.registry.rules import unchanged

APPROVED = "api-approved.kubernetes.io"
_SEE = "see https://github.com/kubernetes/enhancements/pull/1111"
_REVIEWS = ("v1", "v1beta1")
_COLUMN_TYPES = ("boolean", "date", "integer", "number", "string")
_COLUMN_FORMATS = ("byte", "date", "date-time", "double", "float", "int32", "int64", "password")
_SELECTABLE_TYPES = ("string", "boolean", "integer")
_NOT_SELECTABLE = (
    "must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed."
)
_MOST_SELECTABLE = 8
_LONGEST_WARNING = 256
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
    found = _spec(spec, old)
    if old is not None:
        found += _immutable(spec, old)
    found += validate_names(status.get("acceptedNames") or {}, "status.acceptedNames")
    found += _stored_versions(status.get("storedVersions") or [], spec.get("versions") or [])
    found += _approval(new, old)
    if spec.get("preserveUnknownFields") and not (old and old["spec"].get("preserveUnknownFields")):
        detail = (
            "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead"
        )
        found.append(invalid_value("spec.preserveUnknownFields", True, detail))
    return found


# --- spec -----------------------------------------------------------------------------------------------------------


def _spec(spec: Object, old: Object | None) -> list[FieldError]:
    group = spec.get("group", "")
    versions = spec.get("versions") or []
    called = spec.get("names") or {}
    found: list[FieldError] = []
    if not group:
        found.append(required("spec.group"))
    elif problems := names.dns1123_subdomain(group):
        found.append(invalid_value("spec.group", group, ",".join(problems)))
    elif "." not in group:
        found.append(invalid_value("spec.group", group, "should be a domain with at least one dot"))
    found += _one_of("spec.scope", spec.get("scope", ""), ("Cluster", "Namespaced"))
    found += _versions(spec, versions, old)
    if len({v.get("name") for v in versions}) < len(versions):
        found.append(invalid_value("spec.versions", versions, "must contain unique version names"))
    if sum(bool(v.get("storage")) for v in versions) != 1:
        detail = "must have exactly one version marked as storage version"
        found.append(invalid_value("spec.versions", versions, detail))
    found += [required(f"spec.names.{f}") for f in ("plural", "singular", "kind", "listKind") if not called.get(f)]
    found += validate_names(called, "spec.names")
    return found + _conversion(spec.get("conversion") or {}, old)


def _one_of(path: str, value: str, choices: tuple[str, ...]) -> list[FieldError]:
    if not value:
        return [required(path)]
    return [] if value in choices else [not_supported(path, value, choices)]


def validate_names(called: Object, path: str) -> list[FieldError]:
    """Validate the format of a CRD's names; missing names are not errors here."""
    found: list[FieldError] = []
    mixed = "may have mixed case, but should otherwise match: "
    for field in ("plural", "singular", "kind", "listKind"):
        name = called.get(field, "")
        cased = field in ("kind", "listKind")
        if name and (problems := names.dns1035_label(name.lower() if cased else name)):
            found.append(invalid_value(f"{path}.{field}", name, (mixed if cased else "") + ",".join(problems)))
    found += _labels(called.get("shortNames") or (), f"{path}.shortNames")
    kind = called.get("kind", "")
    if kind and kind == called.get("listKind"):
        found.append(invalid_value(f"{path}.listKind", kind, "kind and listKind may not be the same"))
    return found + _labels(called.get("categories") or (), f"{path}.categories")


def _labels(values: Any, path: str) -> list[FieldError]:
    checked = ((i, value, names.dns1035_label(value)) for i, value in enumerate(values))
    return [invalid_value(f"{path}[{i}]", value, ",".join(problems)) for i, value, problems in checked if problems]


# --- versions -------------------------------------------------------------------------------------------------------


def _parts(versions: list[Object]) -> Iterator[tuple[str, str, Object]]:
    """Yield ``(field, error path, version)`` for each per-version field to validate: schema, subresources, printer
    columns and selectable fields.

    A field that is equal in all versions is yielded once, with its top-level path.
    """
    for field, shared in _SHARED.items():
        if versions and all(v.get(field) == versions[0].get(field) for v in versions):
            yield field, f"spec.{shared}", versions[0]
        else:
            yield from ((field, f"spec.versions[{i}].{field}", v) for i, v in enumerate(versions))


def _versions(spec: Object, versions: list[Object], old: Object | None) -> list[FieldError]:
    found: list[FieldError] = []
    for i, version in enumerate(versions):
        if problems := names.dns1035_label(version.get("name", "")):
            found.append(invalid_value(f"spec.versions[{i}].name", version.get("name", ""), ",".join(problems)))
        found += _deprecation(version, f"spec.versions[{i}].deprecationWarning")
        if "openAPIV3Schema" not in (version.get("schema") or {}):
            found.append(required(f"spec.versions[{i}].schema.openAPIV3Schema"))
    before = {v["name"]: v for v in old["spec"]["versions"]} if old is not None else {}
    for field, path, version in _parts(versions):
        value = version.get(field)
        if not value:
            continue
        if field == "schema":
            found += _schema(version, path, before.get(version.get("name", "")))
        elif field == "subresources":
            found += _scale(value.get("scale"), f"{path}.scale")
        elif field == "selectableFields":
            found += _selectable(value, (version.get("schema") or {}).get("openAPIV3Schema") or {}, path)
        else:
            found += [error for i, column in enumerate(value) for error in _column(column, f"{path}[{i}]")]
    return found


def _schema(version: Object, path: str, old: Object | None) -> list[FieldError]:
    """Validate a version's schema, unless it is unchanged from ``old``."""
    if old is not None and old.get("schema") == version["schema"]:
        return []
    has_status = "status" in (version.get("subresources") or {})
    given = version["schema"].get("openAPIV3Schema")
    return schemas.check(given, f"{path}.openAPIV3Schema", has_status=has_status) if given is not None else []


def _deprecation(version: Object, path: str) -> list[FieldError]:
    warning = version.get("deprecationWarning")
    if warning is None:
        return []
    problems = [] if version.get("deprecated") else ["can only be set for deprecated versions"]
    if len(warning.encode()) > _LONGEST_WARNING:
        problems.append(f"must be <= {_LONGEST_WARNING} characters long")
    if not warning:
        problems.append("must not be an empty string")
    bad = next((i for i, c in enumerate(warning) if not c.isprintable()), None)
    if bad is not None:
        at = len(warning[:bad].encode())
        text = "must only contain printable UTF-8 characters; non-printable character found at index "
        problems.append(f"{text}{at}")
    return [invalid_value(path, warning, problem) for problem in problems]


def _scale(scale: Object | None, path: str) -> list[FieldError]:
    if scale is None:
        return []
    found: list[FieldError] = []
    for field, root in (("specReplicasPath", ".spec"), ("statusReplicasPath", ".status")):
        found += _path_below(scale.get(field, ""), f"{path}.{field}", root, f"{root}.")
    if labels := scale.get("labelSelectorPath"):
        found += _path_below(labels, f"{path}.labelSelectorPath", "either .spec or .status", ".spec.", ".status.")
    return found


def _path_below(value: str, path: str, named: str, *roots: str) -> list[FieldError]:
    if not value:
        return [required(path)]
    if not value.startswith("."):
        return [invalid_value(path, value, "must be a simple json path starting with .")]
    return [] if value.startswith(roots) else [invalid_value(path, value, f"should be a json path under {named}")]


def _column(column: Object, path: str) -> list[FieldError]:
    kind = column.get("type", "")
    form = column.get("format", "")
    where = column.get("jsonPath", "")
    found = [] if column.get("name") else [required(f"{path}.name")]
    detail = f"must be one of {','.join(_COLUMN_TYPES)}"
    if not kind:
        found.append(required(f"{path}.type", detail))
    elif kind not in _COLUMN_TYPES:
        found.append(invalid_value(f"{path}.type", kind, detail))
    if form and form not in _COLUMN_FORMATS:
        found.append(invalid_value(f"{path}.format", form, f"must be one of {','.join(_COLUMN_FORMATS)}"))
    if not where:
        found.append(required(f"{path}.JSONPath"))
    elif not where.startswith("."):
        found.append(invalid_value(f"{path}.JSONPath", where, "must be a simple json path starting with ."))
    return found


def _selectable(fields: list[Object], schema: Object, path: str) -> list[FieldError]:
    found: list[FieldError] = []
    distinct: set[str] = set()
    for i, field in enumerate(fields):
        at = f"{path}[{i}].jsonPath"
        where = field.get("jsonPath", "")
        if not where:
            found.append(required(at))
            continue
        try:
            name, node = schemas.find_field(schema, where, brackets=False)
        except ValueError as error:
            found.append(invalid_value(at, where, f"is an invalid path: {error}"))
            continue
        if name.partition(".")[0] == "metadata":
            found.append(invalid_value(at, where, "must not point to fields in metadata"))
        if node.get("type") not in _SELECTABLE_TYPES:
            found.append(invalid_value(at, where, _NOT_SELECTABLE))
        if name in distinct:
            found.append(errors.duplicate(at, where))
        distinct.add(name)
    if len(distinct) > _MOST_SELECTABLE:
        found.append(errors.too_many(path, len(distinct), _MOST_SELECTABLE))
    return found


# --- conversion -----------------------------------------------------------------------------------------------------


def _conversion(conversion: Object, old: Object | None) -> list[FieldError]:
    path = "spec.conversion"
    webhook = conversion.get("webhook")
    found = _one_of(f"{path}.strategy", conversion.get("strategy", ""), ("None", "Webhook"))
    versions = (webhook or {}).get("conversionReviewVersions") or []
    client = (webhook or {}).get("clientConfig")
    if conversion.get("strategy") != "Webhook":
        detail = "should not be set when strategy is not set to Webhook"
        found += [errors.forbidden_field(f"{path}.webhookClientConfig", detail)] if client is not None else []
        return found + ([errors.forbidden_field(f"{path}.conversionReviewVersions", detail)] if versions else [])
    if client is None:
        found.append(required(f"{path}.webhookClientConfig", "required when strategy is set to Webhook"))
    else:
        found += validate_client(client, f"{path}.webhookClientConfig")
    return found + _review_versions(versions, f"{path}.conversionReviewVersions", old)


def _review_versions(versions: list[str], path: str, old: Object | None) -> list[FieldError]:
    if not versions:
        return [required(path)]
    found: list[FieldError] = []
    for i, (version, again) in enumerate(zip(versions, repeated(versions), strict=True)):
        problems = ["duplicate version"] if again else names.dns1035_label(version)
        found += [invalid_value(f"{path}[{i}]", version, problem) for problem in problems]
    webhook = ((old or {}).get("spec", {}).get("conversion") or {}).get("webhook") or {}
    stored = webhook.get("conversionReviewVersions") or _REVIEWS
    if set(stored) & set(_REVIEWS) and not set(versions) & set(_REVIEWS):
        found.append(invalid_value(path, versions, f"must include at least one of {', '.join(_REVIEWS)}"))
    return found


# --- changes, status, approval --------------------------------------------------------------------------------------


def _immutable(spec: Object, old: Object) -> list[FieldError]:
    """Reject changes of an established CRD's scope and kind, which stored objects depend on."""
    before = old["spec"]
    found = []
    new_names = spec.get("names") or {}
    old_names = before.get("names") or {}
    if meta.condition_is_true(old, "Established"):
        found += unchanged(spec, before, "spec", "scope") + unchanged(new_names, old_names, "spec.names", "kind")
    return found + unchanged(spec, before, "spec", "group") + unchanged(new_names, old_names, "spec.names", "plural")


def _stored_versions(stored: list[str], versions: list[Object]) -> list[FieldError]:
    path = "status.storedVersions"
    if not stored:
        return [invalid_value(path, None, "must have at least one stored version")]
    known = {v.get("name") for v in versions}
    there = set(stored)
    storage = [v.get("name", "") for v in versions if v.get("storage")]
    found = [invalid_value(path, stored, f"must have the storage version {v}") for v in storage if v not in there]
    text = (
        "missing from spec.versions; {0} was previously a storage version, and must remain in spec.versions until a storage "
        "migration ensures no data remains persisted in {0} and removes {0} from status.storedVersions"
    )
    return found + [invalid_value(f"{path}[{i}]", v, text.format(v)) for i, v in enumerate(stored) if v not in known]


def is_protected(group: str) -> bool:
    """Return whether a group belongs to the Kubernetes project, so that its CRDs need the API approval annotation."""
    return f".{group}".endswith((".k8s.io", ".kubernetes.io"))


def approval(annotations: dict[str, str]) -> tuple[str, str, str]:
    """Return the status, reason and message of a CRD's API approval condition."""
    given = annotations.get(APPROVED, "")
    needs = f"protected groups must have approval annotation {errors.quote(APPROVED)}"
    if not given:
        return "False", "MissingAnnotation", f"{needs}, {_SEE}"
    if given.startswith("unapproved"):
        return "False", "UnapprovedAnnotation", f"not approved: {errors.quote(given)}"
    try:
        url = urlsplit(given)
    except ValueError:
        url = urlsplit("")
    if url.scheme and url.netloc:
        return "True", "ApprovedAnnotation", f"approved in {given}"
    return "False", "InvalidAnnotation", f'{needs} with either a URL or a reason starting with "unapproved", {_SEE}'


def _approval(new: Object, old: Object | None) -> list[FieldError]:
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
