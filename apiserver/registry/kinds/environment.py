"""Validation of environment variables, and of downward API references in variables and volumes."""

from collections.abc import Iterable

from minik8s.apimachinery import names, quantity
from minik8s.apimachinery.errors import FieldError, invalid_value, not_supported, required
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.rules import Field, Table

ENV_FIELDS = (
    "metadata.name", "metadata.namespace", "metadata.uid", "spec.nodeName", "spec.serviceAccountName", "status.hostIP",
    "status.hostIPs", "status.podIP", "status.podIPs",
)  # fmt: skip
#: All pod fields that the downward API knows; each use allows a subset.
_LABELS = frozenset((
    *ENV_FIELDS, "metadata.annotations", "metadata.labels", "spec.restartPolicy", "spec.schedulerName", "status.phase",
))  # fmt: skip
_RESOURCES = (
    "limits.cpu", "limits.ephemeral-storage", "limits.memory", "requests.cpu", "requests.ephemeral-storage", "requests.memory",
)  # fmt: skip
_HUGE_PAGES = ("limits.hugepages-", "requests.hugepages-")
_BYTES = ("1", *(f"1{p}" for p in "kMGTPE"), *(f"1{p}i" for p in "KMGTPE"))
_DIVISORS = {
    "cpu": (("1m", "1"), "only divisor's values 1m and 1 are supported with the cpu resource"),
    "memory": (_BYTES, f"only divisor's values {', '.join(_BYTES)} are supported with the memory resource"),
    "ephemeral-storage": (
        _BYTES, f"only divisor's values {', '.join(_BYTES)} are supported with the local ephemeral storage resource",
    ),
    "hugepages": (_BYTES, f"only divisor's values {', '.join(_BYTES)} are supported with the hugepages resource"),
}  # fmt: skip


ENV_VARIABLE = Table(
    Field("name", need=True, form=names.env_var_name),
    lambda variable, path: _value_from(variable, f"{path}.valueFrom") if "valueFrom" in variable else [],
)


def _value_from(variable: Object, path: str) -> list[FieldError]:
    source = variable["valueFrom"]
    given = [
        f for f in ("fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef") if f in source
    ]
    found: list[FieldError] = []
    if "fieldRef" in given:
        found += validate_field_ref(source["fieldRef"], ENV_FIELDS, f"{path}.fieldRef")
    if "resourceFieldRef" in given:
        found += validate_resource_field_ref(source["resourceFieldRef"], f"{path}.resourceFieldRef", volume=False)
    for kind in ("configMapKeyRef", "secretKeyRef"):
        if kind in given:
            found += _KEY(source[kind], f"{path}.{kind}")
    if "fileKeyRef" in given:
        found += _FILE_KEY(source["fileKeyRef"], f"{path}.fileKeyRef")
    if not given:
        detail = (
            "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`"
        )
        found.append(invalid_value(path, "", detail))
    elif variable.get("value"):
        found.append(invalid_value(path, "", "may not be specified when `value` is not empty"))
    elif len(given) > 1:
        found.append(invalid_value(path, "", "may not have more than one field specified at a time"))
    return found


def validate_field_ref(ref: Object, allowed: Iterable[str], path: str) -> list[FieldError]:
    """Validate a ``fieldRef``, which names a field, label or annotation of the pod."""
    version = ref.get("apiVersion", "")
    field = ref.get("fieldPath", "")
    if not version:
        return [required(f"{path}.apiVersion")]
    if not field:
        return [required(f"{path}.fieldPath")]
    why = ""
    holder, subscripted, key = field.removesuffix("']").rpartition("['") if field.endswith("']") else ("", "", "")
    if version != "v1":
        why = f"unsupported pod version: {version}"
    elif subscripted:
        if holder not in ("metadata.annotations", "metadata.labels"):
            why = "field label does not support subscript"
    elif field not in _LABELS and field != "spec.host":
        why = f"field label not supported: {field}"
    if why:
        return [invalid_value(f"{path}.fieldPath", field, f"error converting fieldPath: {why}")]
    if subscripted:
        key = key.lower() if holder == "metadata.annotations" else key
        return [invalid_value(path, key, p) for p in names.qualified_name(key)]
    field = "spec.nodeName" if field == "spec.host" else field
    return [] if field in allowed else [not_supported(f"{path}.fieldPath", field, sorted(allowed))]


def validate_resource_field_ref(ref: Object, path: str, *, volume: bool) -> list[FieldError]:
    """Validate a ``resourceFieldRef`` to a container's request or limit; in a volume it must name the container."""
    resource = ref.get("resource", "")
    found: list[FieldError] = []
    if volume and not ref.get("containerName"):
        found.append(required(f"{path}.containerName"))
    elif not resource:
        found.append(required(f"{path}.resource"))
    elif resource not in _RESOURCES and not resource.startswith(_HUGE_PAGES):
        found.append(not_supported(f"{path}.resource", resource, _RESOURCES))
    return found + _divisor(resource, ref.get("divisor", "0"), f"{path}.divisor")


def _divisor(resource: str, divisor: str, path: str) -> list[FieldError]:
    if not quantity.parse(divisor).unscaled:
        return []
    kind = "hugepages" if resource.startswith(_HUGE_PAGES) else resource.partition(".")[2]
    supported, why = _DIVISORS.get(kind, ((divisor,), ""))
    return [] if divisor in supported else [invalid_value(path, resource, why)]


_FILE_KEY = Table(
    Field("key", need=True, form=names.env_var_name),
    Field("volumeName", need=True, form=names.dns1123_label),
    Field("path", need=True, form=lambda path: ["must not contain '..'"] if ".." in path.split("/") else []),
)
_KEY = Table(
    Field("name", form=names.dns1123_subdomain, unset=""),
    Field("key", need=True, form=names.config_map_key),
)


def validate_env_from(sources: list[Object], path: str) -> list[FieldError]:
    found: list[FieldError] = []
    for i, source in enumerate(sources):
        where = f"{path}[{i}]"
        prefix = source.get("prefix")
        if prefix:
            found += [invalid_value(f"{where}.prefix", prefix, p) for p in names.env_var_name(prefix)]
        given = [f for f in ("configMapRef", "secretRef") if f in source]
        for kind in given:
            name = source[kind].get("name", "")
            if not name:
                found.append(required(f"{where}.{kind}.name"))
            else:
                problems = names.dns1123_subdomain(names.mask_trailing_dash(name))
                found += [invalid_value(f"{where}.{kind}.name", name, p) for p in problems]
        # Upstream reports this error at the list's path, not the entry's.
        if not given:
            found.append(invalid_value(path, "", "must specify one of: `configMapRef` or `secretRef`"))
        elif len(given) > 1:
            found.append(invalid_value(path, "", "may not have more than one field specified at a time"))
    return found
