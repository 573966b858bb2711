"""Validation of environment variables, and of downward API references in variables and volumes."""

from collections.abc import Iterable
from typing import Final

from minik8s.api.validation.rules import Field, Table
from minik8s.apimachinery import names, quantity, v1
from minik8s.apimachinery.errors import FieldError, invalid_value, not_supported, required

ENV_FIELDS = (
    "metadata.name", "metadata.namespace", "metadata.uid", "spec.nodeName", "spec.serviceAccountName", "status.hostIP",
    "status.hostIPs", "status.podIP", "status.podIPs",
)  # fmt: skip
#: All pod fields that the downward API knows; each use allows a subset.
_KNOWN_FIELDS = frozenset((
    *ENV_FIELDS, "metadata.annotations", "metadata.labels", "spec.restartPolicy", "spec.schedulerName", "status.phase",
))  # fmt: skip
_RESOURCES = (
    "limits.cpu", "limits.ephemeral-storage", "limits.memory", "requests.cpu", "requests.ephemeral-storage",
    "requests.memory",
)  # fmt: skip
_HUGE_PAGES = ("limits.hugepages-", "requests.hugepages-")
_BYTE_DIVISORS = ("1", *(f"1{p}" for p in "kMGTPE"), *(f"1{p}i" for p in "KMGTPE"))
_ONLY_BYTE_DIVISORS = f"only divisor's values {', '.join(_BYTE_DIVISORS)} are supported"
#: Resource -> its valid divisors, and the error for any other.
_DIVISORS = {
    "cpu": (("1m", "1"), "only divisor's values 1m and 1 are supported with the cpu resource"),
    "memory": (_BYTE_DIVISORS, f"{_ONLY_BYTE_DIVISORS} with the memory resource"),
    "ephemeral-storage": (_BYTE_DIVISORS, f"{_ONLY_BYTE_DIVISORS} with the local ephemeral storage resource"),
    "hugepages": (_BYTE_DIVISORS, f"{_ONLY_BYTE_DIVISORS} with the hugepages resource"),
}
_VALUE_SOURCES: Final = ("fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef")


ENV_VARIABLE = Table(
    Field("name", need=True, form=names.env_var_name),
    lambda variable, path: _validate_value_from(variable, f"{path}.valueFrom") if "valueFrom" in variable else [],
)


def _validate_value_from(variable: v1.EnvVar, path: str) -> list[FieldError]:
    """Validate a variable's ``valueFrom``, which has exactly one source and excludes ``value``."""
    source = variable["valueFrom"]
    present = [kind for kind in _VALUE_SOURCES if kind in source]
    errors: list[FieldError] = []
    if "fieldRef" in present:
        errors += validate_field_ref(source["fieldRef"], ENV_FIELDS, f"{path}.fieldRef")
    if "resourceFieldRef" in present:
        errors += validate_resource_field_ref(source["resourceFieldRef"], f"{path}.resourceFieldRef", volume=False)

    for kind in ("configMapKeyRef", "secretKeyRef"):
        if kind in present:
            errors += _KEY_REF(source[kind], f"{path}.{kind}")
    if "fileKeyRef" in present:
        errors += _FILE_KEY_REF(source["fileKeyRef"], f"{path}.fileKeyRef")
    if not present:
        detail = (
            "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`"
        )
        errors.append(invalid_value(path, "", detail))
    elif variable.get("value"):
        errors.append(invalid_value(path, "", "may not be specified when `value` is not empty"))
    elif len(present) > 1:
        errors.append(invalid_value(path, "", "may not have more than one field specified at a time"))
    return errors


def validate_field_ref(ref: v1.ObjectFieldSelector, allowed: Iterable[str], path: str) -> list[FieldError]:
    """Validate a ``fieldRef``, which names a field, label or annotation of the pod."""
    version = ref.get("apiVersion", "")
    field = ref.get("fieldPath", "")
    if not version:
        return [required(f"{path}.apiVersion")]
    if not field:
        return [required(f"{path}.fieldPath")]

    # A label or annotation is named by a subscript, as in metadata.labels['app'].
    holder, bracket, key = field.removesuffix("']").rpartition("['")
    subscripted = bool(bracket) and field.endswith("']")
    problem = ""
    if version != "v1":
        problem = f"unsupported pod version: {version}"
    elif subscripted:
        if holder not in ("metadata.annotations", "metadata.labels"):
            problem = "field label does not support subscript"
    elif field not in _KNOWN_FIELDS and field != "spec.host":
        problem = f"field label not supported: {field}"
    if problem:
        return [invalid_value(f"{path}.fieldPath", field, f"error converting fieldPath: {problem}")]
    if subscripted:
        key = key.lower() if holder == "metadata.annotations" else key
        return [invalid_value(path, key, p) for p in names.qualified_name(key)]
    field = "spec.nodeName" if field == "spec.host" else field
    return [] if field in allowed else [not_supported(f"{path}.fieldPath", field, sorted(allowed))]


def validate_resource_field_ref(ref: v1.ResourceFieldSelector, path: str, *, volume: bool) -> list[FieldError]:
    """Validate a ``resourceFieldRef`` to a container's request or limit; in a volume it must name the container."""
    resource = ref.get("resource", "")
    errors: list[FieldError] = []
    if volume and not ref.get("containerName"):
        errors.append(required(f"{path}.containerName"))
    elif not resource:
        errors.append(required(f"{path}.resource"))
    elif resource not in _RESOURCES and not resource.startswith(_HUGE_PAGES):
        errors.append(not_supported(f"{path}.resource", resource, _RESOURCES))
    return errors + _validate_divisor(resource, ref.get("divisor", "0"), f"{path}.divisor")


def _validate_divisor(resource: str, divisor: str, path: str) -> list[FieldError]:
    if not quantity.parse(divisor).unscaled:
        return []
    kind = "hugepages" if resource.startswith(_HUGE_PAGES) else resource.partition(".")[2]
    if kind not in _DIVISORS:
        return []
    supported, problem = _DIVISORS[kind]
    return [] if divisor in supported else [invalid_value(path, resource, problem)]


_FILE_KEY_REF = Table(
    Field("key", need=True, form=names.env_var_name),
    Field("volumeName", need=True, form=names.dns1123_label),
    Field("path", need=True, form=lambda path: ["must not contain '..'"] if ".." in path.split("/") else []),
)
_KEY_REF = Table(
    Field("name", form=names.dns1123_subdomain, unset=""),
    Field("key", need=True, form=names.config_map_key),
)


def validate_env_from(sources: list[v1.EnvFromSource], path: str) -> list[FieldError]:
    """Validate a container's ``envFrom``. Each entry names either a ConfigMap or a Secret."""
    errors: list[FieldError] = []
    for i, source in enumerate(sources):
        item_path = f"{path}[{i}]"
        prefix = source.get("prefix")
        if prefix:
            errors += [invalid_value(f"{item_path}.prefix", prefix, problem) for problem in names.env_var_name(prefix)]
        present = [field for field in ("configMapRef", "secretRef") if field in source]
        for kind in present:
            name = source[kind].get("name", "")
            if not name:
                errors.append(required(f"{item_path}.{kind}.name"))
            else:
                problems = names.dns1123_subdomain(names.mask_trailing_dash(name))
                errors += [invalid_value(f"{item_path}.{kind}.name", name, problem) for problem in problems]
        # Upstream reports this error at the list's path, not the entry's.
        if not present:
            errors.append(invalid_value(path, "", "must specify one of: `configMapRef` or `secretRef`"))
        elif len(present) > 1:
            errors.append(invalid_value(path, "", "may not have more than one field specified at a time"))
    return errors
