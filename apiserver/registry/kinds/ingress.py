"""The strategies of Ingresses and IngressClasses."""

from collections.abc import Sequence

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import (
    FieldError,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
    too_long,
)
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.address_rules import validate_ip
from minik8s.apiserver.registry.kinds.autoscaling import REFERENCE
from minik8s.apiserver.registry.kinds.job_rules import domain_prefixed_path
from minik8s.apiserver.registry.kinds.service import ingress_addresses
from minik8s.apiserver.registry.kinds.service_rules import NOT_AN_ADDRESS, validate_host
from minik8s.apiserver.registry.rules import Field, Items, Table, unchanged
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_CLASS = "kubernetes.io/ingress.class"
_CONTROLLER_LENGTH = 250
_BAD_PARTS = ("//", "/./", "/../", "%2f", "%2F")
_BAD_ENDS = ("/..", "/.")
_PATH_TYPES = ("Exact", "ImplementationSpecific", "Prefix")


def _hosts(rules: Sequence[Object]) -> str:
    hosts = [r["host"] for r in rules[:3] if r.get("host")]
    shown = ",".join(hosts) or "*"
    return f"{shown} + {len(rules) - 3} more..." if len(rules) > 3 and hosts else shown


class IngressStrategy(Strategy):
    has_status = True
    has_generation = True
    columns = (
        NAME,
        Column("Class", at("spec.ingressClassName", "<none>"), description="The IngressClass in use."),
        Column("Hosts", at("spec.rules", (), _hosts), description="The host names in the rules."),
        Column("Address", lambda obj, now: ",".join(ingress_addresses(obj)), description="The load balancer's addresses."),
        Column("Ports", at("spec.tls", None, lambda tls: "80, 443" if tls else "80"),
               description="The ports that are served."),
        AGE,
    )  # fmt: skip

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj.get("spec") or {}
        found: list[FieldError] = []
        if not spec.get("rules") and "defaultBackend" not in spec:
            found.append(
                invalid_value("spec", spec.get("rules"), "either `defaultBackend` or `rules` must be specified")
            )
        return found + _SPEC(spec, "spec")

    def validate(self, obj: Object) -> list[FieldError]:
        found = super().validate(obj)
        annotation = (obj["metadata"].get("annotations") or {}).get(_CLASS)
        if annotation is not None and (obj.get("spec") or {}).get("ingressClassName", annotation) != annotation:
            detail = "must match `ingressClassName` when both are specified"
            found.append(invalid_value(f"annotations.{_CLASS}", annotation, detail))
        return found

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        points = ((new.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
        found: list[FieldError] = []
        for i, point in enumerate(points):
            where = f"status.loadBalancer.ingress[{i}]"
            if point.get("ip"):
                found += validate_ip(point["ip"], f"{where}.ip")
            found += validate_host(point.get("hostname", ""), f"{where}.hostname")
        return found


def _host(host: str, path: str) -> list[FieldError]:
    rule = names.wildcard_dns1123_subdomain if "*" in host else names.dns1123_subdomain
    return [invalid_value(path, host, p) for p in rule(host)]


_TLS = Table(Items("hosts", rule=_host), Field("secretName", form=names.dns1123_subdomain))


def _ingress_rule(rule: Object, path: str) -> list[FieldError]:
    found: list[FieldError] = []
    host = rule.get("host")
    if host:
        if not validate_ip(host, path):
            found.append(invalid_value(f"{path}.host", host, NOT_AN_ADDRESS))
        found += _host(host, f"{path}.host")
    if "http" not in rule:
        return found
    return found + Items("paths", need=True, rule=_http_path)(rule["http"], f"{path}.http")


def _http_path(entry: Object, path: str) -> list[FieldError]:
    route = entry.get("path", "")
    kind = entry.get("pathType")
    if kind is None:
        return [required(f"{path}.pathType", "pathType must be specified")]
    found: list[FieldError] = []
    if kind not in _PATH_TYPES:
        found.append(not_supported(f"{path}.pathType", kind, _PATH_TYPES))
    elif (kind != "ImplementationSpecific" or route) and not route.startswith("/"):
        found.append(invalid_value(f"{path}.path", route, "must be an absolute path"))
    if kind in ("Exact", "Prefix"):
        bad = [f"must not contain '{part}'" for part in _BAD_PARTS if part in route]
        bad += [f"cannot end with '{end}'" for end in _BAD_ENDS if route.endswith(end)]
        found += [invalid_value(f"{path}.path", route, detail) for detail in bad]
    return found + _backend(entry.get("backend") or {}, f"{path}.backend")


def _backend(backend: Object, path: str) -> list[FieldError]:
    service = backend.get("service")
    resource = backend.get("resource")
    if service is None and resource is None:
        return [invalid_value(path, "", "resource or service backend is required")]
    if service is not None and resource is not None:
        return [invalid_value(path, "", "cannot set both resource and service backends")]
    if service is None:
        return _REFERENCE(resource or {}, f"{path}.resource")
    found = _SERVICE(service, f"{path}.service")
    port = service.get("port") or {}
    if port.get("name") and port.get("number"):
        found.append(invalid_value(path, "", "cannot set both port name & port number"))
    elif port.get("name"):
        found += [invalid_value(f"{path}.service.port.name", port["name"], p) for p in names.port_name(port["name"])]
    elif port.get("number"):
        number = port["number"]
        found += [invalid_value(f"{path}.service.port.number", number, p) for p in names.port_number(number)]
    else:
        found.append(required(path, "port name or number is required"))
    return found


_REFERENCE = Table(Field("apiGroup", form=names.dns1123_subdomain), REFERENCE)


_SERVICE = Table(Field("name", need=True, form=names.dns1123_label))
_SPEC = Table(
    Field("defaultBackend", rule=_backend),
    Items("rules", rule=_ingress_rule),
    Items("tls", rule=_TLS),
    Field("ingressClassName", form=names.dns1123_subdomain),
)


def _parameters_cell(parameters: Object) -> str:
    if not parameters:
        return "<none>"
    group = f".{parameters['apiGroup']}" if parameters.get("apiGroup") else ""
    return f"{parameters.get('kind', '')}{group}/{parameters.get('name', '')}"


class IngressClassStrategy(Strategy):
    has_generation = True
    columns = (
        NAME,
        Column("Controller", at("spec.controller"), description="The controller that implements the class."),
        Column("Parameters", at("spec.parameters", {}, _parameters_cell), description="The object with the class's settings."),
        AGE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        parameters = (obj.get("spec") or {}).get("parameters")
        if parameters is not None:
            parameters.setdefault("scope", "Cluster")

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj.get("spec") or {}
        controller = spec.get("controller", "")
        found = list[FieldError]()
        if not controller:
            found.append(required("spec.controller"))
        else:
            if len(controller) > _CONTROLLER_LENGTH:
                found.append(too_long("spec.controller", _CONTROLLER_LENGTH))
            found += domain_prefixed_path(controller, "spec.controller")
        if "parameters" in spec:
            found += _parameters(spec["parameters"], "spec.parameters")
        return found

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        return unchanged(new.get("spec") or {}, old.get("spec") or {}, "spec", "controller")


def _parameters(parameters: Object, path: str) -> list[FieldError]:
    found = _REFERENCE(parameters, path)
    scope = parameters.get("scope")
    namespace = parameters.get("namespace")
    if scope is None:
        found.append(required(f"{path}.scope"))
    elif scope not in ("Cluster", "Namespace"):
        found.append(not_supported(f"{path}.scope", scope, ("Cluster", "Namespace")))
    elif scope == "Cluster":
        if namespace is not None:
            found.append(forbidden_field(f"{path}.namespace", "`parameters.scope` is set to 'Cluster'"))
    elif namespace is None:
        found.append(required(f"{path}.namespace", "`parameters.scope` is set to 'Namespace'"))
    else:
        found += [invalid_value(f"{path}.namespace", namespace, p) for p in names.dns1123_label(namespace)]
    return found
