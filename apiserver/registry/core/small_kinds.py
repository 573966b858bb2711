"""The strategies of the small core/v1 kinds, such as Namespace, ConfigMap, Secret, ServiceAccount and Endpoints."""

import base64
import ipaddress
import itertools
from collections.abc import Iterator, Sequence
from typing import override

from minik8s.api.validation.address_rules import validate_ip, warn_of_ip
from minik8s.api.validation.containers import PROTOCOLS
from minik8s.api.validation.rules import Field, Items, Table
from minik8s.api.validation.service_rules import validate_external_ip
from minik8s.apimachinery import meta, names, v1
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value, required, too_long
from minik8s.apimachinery.schema import JSONParseError, not_an_object, parse_json
from minik8s.apimachinery.table import Cell, Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_MAX_DATA_BYTES = 1024 * 1024
#: How many list items a table cell shows.
_MAX_CELL_ITEMS = 3


# --- ComponentStatus --------------------------------------------------------------------------------------------


def _health_cell(obj: v1.ComponentStatus, now: float) -> str:
    return {"True": "Healthy", "False": "Unhealthy"}.get(obj["conditions"][0]["status"], "Unknown")


def _condition_cell(field: str) -> Cell:
    return lambda obj, now: obj["conditions"][0].get(field, "")


class ComponentStatusStrategy(Strategy[v1.ComponentStatus]):
    columns = (
        NAME,
        Column("Status", _health_cell, description="Healthy, Unhealthy or Unknown."),
        Column("Message", _condition_cell("message"), description="The result of the health check."),
        Column("Error", _condition_cell("error"), description="The health check's error code."),
    )


# --- Namespace --------------------------------------------------------------------------------------------------

_NAME_LABEL = "kubernetes.io/metadata.name"
_STANDARD_FINALIZERS = ("kubernetes", "orphan", "foregroundDeletion")


class NamespaceStrategy(Strategy[v1.Namespace]):
    has_status = True
    selectable = ("status.phase",)
    columns = (NAME, Column("Status", at("status.phase"), description="Active or Terminating."), AGE)

    @override
    def validate_name(self, name: str, prefix: bool) -> list[str]:
        return names.dns1123_label(names.mask_trailing_dash(name) if prefix else name)

    @override
    def default(self, obj: v1.Namespace) -> None:
        obj.setdefault("spec", {})
        obj.setdefault("status", {}).setdefault("phase", "Active")
        if obj["metadata"].get("name"):
            obj["metadata"].setdefault("labels", {})[_NAME_LABEL] = obj["metadata"]["name"]

    @override
    def prepare_for_create(self, obj: v1.Namespace) -> None:
        obj["status"] = {"phase": "Active"}
        finalizers = obj["spec"].setdefault("finalizers", [])
        if "kubernetes" not in finalizers:
            finalizers.append("kubernetes")
        # The name may have been generated after the defaults were set.
        obj["metadata"].setdefault("labels", {})[_NAME_LABEL] = obj["metadata"].get("name", "")

    @override
    def prepare_for_update(self, new: v1.Namespace, old: v1.Namespace) -> None:
        new["spec"] = {**new.get("spec", {}), "finalizers": (old.get("spec") or {}).get("finalizers") or []}
        if not new["spec"]["finalizers"]:
            del new["spec"]["finalizers"]
        new["status"] = old.get("status") or {}

    @override
    def rules(self, obj: v1.Namespace) -> list[FieldError]:
        errors: list[FieldError] = []
        # For a new namespace, upstream's error path has no index.
        is_update = "resourceVersion" in obj["metadata"]
        for i, finalizer in enumerate((obj.get("spec") or {}).get("finalizers") or ()):
            finalizers_path = f"spec.finalizers[{i}]" if is_update else "spec.finalizers"
            problems = names.qualified_name(finalizer)
            errors += [invalid_value(finalizers_path, finalizer, problem) for problem in problems]
            if not problems and "/" not in finalizer and finalizer not in _STANDARD_FINALIZERS:
                detail = "name is neither a standard finalizer name nor is it fully qualified"
                errors.append(invalid_value(finalizers_path, finalizer, detail))
        return errors

    @override
    def status_rules(self, new: v1.Namespace, old: v1.Namespace) -> list[FieldError]:
        phase = (new.get("status") or {}).get("phase")
        if new["metadata"].get("deletionTimestamp"):
            if phase != "Terminating":
                detail = "may only be 'Terminating' if `deletionTimestamp` is not empty"
                return [invalid_value("status.Phase", phase, detail)]
        elif phase != "Active":
            detail = "may only be 'Active' if `deletionTimestamp` is empty"
            return [invalid_value("status.Phase", phase, detail)]
        return []

    @override
    def check_field_label(self, label: str) -> str:
        return "metadata.name" if label == "name" else super().check_field_label(label)

    @override
    def selectable_fields(self, obj: v1.Namespace) -> dict[str, str]:
        phase = (obj.get("status") or {}).get("phase", "")
        return {**super().selectable_fields(obj), "status.phase": phase}


# --- ConfigMap and Secret ---------------------------------------------------------------------------------------


def _decoded_size(encoded: str) -> int:
    """Return the number of bytes that base64 text stands for."""
    return len(encoded.rstrip("=")) * 3 // 4


def _validate_immutable(new: v1.ConfigMap | v1.Secret, old: v1.ConfigMap | v1.Secret, *fields: str) -> list[FieldError]:
    """Reject changes to ``immutable`` and to the data ``fields`` once the stored object is marked immutable."""
    if not old.get("immutable"):
        return []
    detail = "field is immutable when `immutable` is set"
    changed = [] if new.get("immutable") else ["immutable"]
    changed += [field for field in fields if new.get(field) != old.get(field)]
    return [forbidden_field(field, detail) for field in changed]


def _key_count_cell(obj: v1.ConfigMap, now: float) -> int:
    return len(obj.get("data") or ()) + len(obj.get("binaryData") or ())


class ConfigMapStrategy(Strategy[v1.ConfigMap]):
    columns = (
        NAME,
        Column(
            "Data",
            _key_count_cell,
            description="The number of keys.",
        ),
        AGE,
    )

    @override
    def rules(self, obj: v1.ConfigMap) -> list[FieldError]:
        data = obj.get("data") or {}
        binary = obj.get("binaryData") or {}
        errors: list[FieldError] = []
        size = 0
        for key, value in data.items():
            for problem in names.config_map_key(key):
                errors.append(invalid_value(f"data[{key}]", key, problem))
            if key in binary:
                detail = "duplicate of key present in binaryData"
                errors.append(invalid_value(f"data[{key}]", key, detail))
            size += len(value) if value.isascii() else len(value.encode())
        for key, value in binary.items():
            errors += [invalid_value(f"binaryData[{key}]", key, problem) for problem in names.config_map_key(key)]
            size += _decoded_size(value)
        if size > _MAX_DATA_BYTES:
            errors.append(too_long("[]", _MAX_DATA_BYTES))
        return errors

    @override
    def update_rules(self, new: v1.ConfigMap, old: v1.ConfigMap) -> list[FieldError]:
        return _validate_immutable(new, old, "data", "binaryData")


_SERVICE_ACCOUNT = "kubernetes.io/service-account-token"
_ACCOUNT_NAME = "kubernetes.io/service-account.name"
_REQUIRED_KEYS = {
    "kubernetes.io/dockercfg": (".dockercfg",),
    "kubernetes.io/dockerconfigjson": (".dockerconfigjson",),
    "kubernetes.io/ssh-auth": ("ssh-privatekey",),
    "kubernetes.io/tls": ("tls.crt", "tls.key"),
}
_JSON_KEYS = (".dockercfg", ".dockerconfigjson")


class SecretStrategy(Strategy[v1.Secret]):
    selectable = ("type",)
    columns = (
        NAME,
        Column("Type", at("type"), description="The type of the Secret."),
        Column("Data", at("data", (), len), description="The number of keys."),
        AGE,
    )

    @override
    def default(self, obj: v1.Secret) -> None:
        if not obj.get("type"):
            obj["type"] = "Opaque"
        # ``stringData`` is write-only: it is merged into ``data`` and overrides it.
        for key, text in (obj.pop("stringData", None) or {}).items():
            obj.setdefault("data", {})[key] = base64.b64encode(text.encode()).decode()

    @override
    def rules(self, obj: v1.Secret) -> list[FieldError]:
        data = obj.get("data") or {}
        errors: list[FieldError] = []
        for key in data:
            errors += [invalid_value(f"data[{key}]", key, problem) for problem in names.config_map_key(key)]
        if sum(map(_decoded_size, data.values())) > _MAX_DATA_BYTES:
            errors.append(too_long("data", _MAX_DATA_BYTES))
        return errors + _validate_secret_type(obj, data)

    @override
    def update_rules(self, new: v1.Secret, old: v1.Secret) -> list[FieldError]:
        return self.immutable(new, old, "type") + _validate_immutable(new, old, "data")

    @override
    def warnings(self, obj: v1.Secret, old: v1.Secret | None = None) -> list[str]:
        if obj["type"] != "kubernetes.io/tls":
            return []
        from minik8s.apiserver.registry.core.key_pair import key_pair_warnings  # noqa: PLC0415

        return key_pair_warnings(base64.b64decode(obj["data"]["tls.crt"]), base64.b64decode(obj["data"]["tls.key"]))

    @override
    def selectable_fields(self, obj: v1.Secret) -> dict[str, str]:
        return {**super().selectable_fields(obj), "type": obj.get("type", "")}


def _validate_secret_type(secret: v1.Secret, data: dict[str, str]) -> list[FieldError]:
    """Validate that a Secret of a well-known type has the keys that its type requires."""
    kind = secret.get("type")
    if kind == _SERVICE_ACCOUNT:
        account_name = (secret["metadata"].get("annotations") or {}).get(_ACCOUNT_NAME)
        return [] if account_name else [required(f"metadata.annotations[{_ACCOUNT_NAME}]")]
    if kind == "kubernetes.io/basic-auth":
        if "username" in data or "password" in data:
            return []
        return [required("data[username]"), required("data[password]")]
    errors: list[FieldError] = []
    for key in _REQUIRED_KEYS.get(kind or "", ()):
        if key not in data or (key == "ssh-privatekey" and not data[key]):
            errors.append(required(f"data[{key}]"))
        elif key in _JSON_KEYS:
            problems = _json_object_problems(base64.b64decode(data[key]))
            errors += [invalid_value(f"data[{key}]", "<secret contents redacted>", problem) for problem in problems]
    return errors


def _json_object_problems(text: bytes) -> list[str]:
    try:
        value, _ = parse_json(text)
    except JSONParseError as error:
        return [error.detail]
    return [] if value is None or isinstance(value, dict) else [not_an_object(value, "map[string]interface {}")]


# --- ServiceAccount ---------------------------------------------------------------------------------------------


_ENFORCE_SECRETS = "kubernetes.io/enforce-mountable-secrets"


class ServiceAccountStrategy(Strategy[v1.ServiceAccount]):
    allow_create_on_update = False
    columns = (
        NAME,
        Column("Secrets", at("secrets", (), len), description="The number of Secrets listed."),
        AGE,
    )

    @override
    def prepare_for_create(self, obj: v1.ServiceAccount) -> None:
        _keep_only_secret_names(obj)

    @override
    def prepare_for_update(self, new: v1.ServiceAccount, old: v1.ServiceAccount) -> None:
        _keep_only_secret_names(new)

    @override
    def warnings(self, obj: v1.ServiceAccount, old: v1.ServiceAccount | None = None) -> list[str]:
        was_set = old is not None and _ENFORCE_SECRETS in meta.annotations(old)
        if was_set or _ENFORCE_SECRETS not in meta.annotations(obj):
            return []
        advice = "deprecated in v1.32+; prefer separate namespaces to isolate access to mounted secrets"
        return [f"metadata.annotations[{_ENFORCE_SECRETS}]: {advice}"]


def _keep_only_secret_names(account: v1.ServiceAccount) -> None:
    if "secrets" in account:
        account["secrets"] = [{"name": secret["name"]} if "name" in secret else {} for secret in account["secrets"]]


# --- Endpoints --------------------------------------------------------------------------------------------------


def _endpoints_cell(subsets: Sequence[v1.EndpointSubset]) -> str:
    first_endpoints: list[str] = []
    count = 0
    for subset in subsets:
        addresses = subset.get("addresses") or ()
        ports = subset.get("ports") or ()
        count += len(addresses) * max(len(ports), 1)
        # Of all address and port combinations, only those that are shown are built.
        first_endpoints += itertools.islice(_endpoints(addresses, ports), _MAX_CELL_ITEMS)
    return summarize_list(first_endpoints, "<none>", count=count)


class EndpointsStrategy(Strategy[v1.Endpoints]):
    allow_create_on_update = True
    columns = (
        NAME,
        Column("Endpoints", at("subsets", (), _endpoints_cell), description="The ready addresses with their ports."),
        AGE,
    )

    @override
    def default(self, obj: v1.Endpoints) -> None:
        for subset in obj.get("subsets") or ():
            for port in subset.get("ports") or ():
                port.setdefault("protocol", "TCP")

    @override
    def rules(self, obj: v1.Endpoints) -> list[FieldError]:
        return Items("subsets", rule=_validate_subset)(obj, "")

    @override
    def warnings(self, obj: v1.Endpoints, old: v1.Endpoints | None = None) -> list[str]:
        if meta.labels(obj).get("endpoints.kubernetes.io/managed-by") == "endpoint-controller":
            return []
        warnings = []
        for i, subset in enumerate(obj.get("subsets") or ()):
            for field in ("addresses", "notReadyAddresses"):
                for j, address in enumerate(subset.get(field) or ()):
                    warnings += warn_of_ip(address.get("ip", ""), f"subsets[{i}].{field}[{j}].ip")
        return warnings


_PORT = Table(
    Field("port", form=names.port_number, unset=0),
    Field("protocol", choices=PROTOCOLS, unset=""),
    Field("appProtocol", form=names.qualified_name),
)


def _validate_subset(subset: v1.EndpointSubset, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if not subset.get("addresses") and not subset.get("notReadyAddresses"):
        errors.append(required(path, "must specify `addresses` or `notReadyAddresses`"))
    for field in ("addresses", "notReadyAddresses"):
        errors += Items(field, rule=_ADDRESS)(subset, path)
    ports = subset.get("ports") or []
    for i, port in enumerate(ports):
        item_path = f"{path}.ports[{i}]"
        name = port.get("name", "")
        if not name and len(ports) > 1:
            errors.append(required(f"{item_path}.name"))
        errors += [invalid_value(f"{item_path}.name", name, problem) for problem in names.dns1123_label(name) if name]
        errors += _PORT(port, item_path)
    return errors


def validate_endpoint_ip(address: str, path: str) -> list[FieldError]:
    """Validate an endpoint's IP. Loopback addresses are left to ``admission.loopbackendpoints``, since some clusters
    need them.
    """
    errors = validate_ip(address, path)
    if errors or ipaddress.ip_address(address).is_loopback:
        return errors
    return validate_external_ip(address, path)


_ADDRESS = Table(
    Field("ip", rule=validate_endpoint_ip, unset=""),
    Field("hostname", form=names.dns1123_label),
    Field("nodeName", form=names.dns1123_subdomain),
)


def _endpoints(addresses: Sequence[v1.EndpointAddress], ports: Sequence[v1.EndpointPort]) -> Iterator[str]:
    """Yield each address with each port, or the bare addresses if there are no ports."""
    if not ports:
        yield from (address.get("ip", "") for address in addresses)
    for port in ports:
        for address in addresses:
            yield _host_port(address.get("ip", ""), port.get("port", 0))


def _host_port(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def summarize_list(items: list[str], none: str, count: int | None = None) -> str:
    """Join and shorten a list for a table cell, as in ``a,b,c + 2 more...``; an empty list gives ``none``. ``count`` is
    the full length if ``items`` holds only the first few.
    """
    text = ",".join(items[:_MAX_CELL_ITEMS]) or none
    more = (len(items) if count is None else count) - _MAX_CELL_ITEMS
    return f"{text} + {more} more..." if more > 0 else text
