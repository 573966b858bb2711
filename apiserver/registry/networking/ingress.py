"""The strategies of Ingresses and IngressClasses."""

from collections.abc import Sequence
from typing import override

from minik8s.api.validation.address_rules import validate_ip
from minik8s.api.validation.job_rules import validate_domain_prefixed_path
from minik8s.api.validation.rules import Field, Items, Table
from minik8s.api.validation.service_rules import NOT_AN_ADDRESS, validate_host
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
    too_long,
)
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.autoscaling.autoscalers import REFERENCE
from minik8s.apiserver.registry.core.service import balancer_warnings, ingress_addresses
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_CLASS_ANNOTATION = "kubernetes.io/ingress.class"
_MAX_CONTROLLER_LENGTH = 250
_INVALID_SEQUENCES = ("//", "/./", "/../", "%2f", "%2F")
_INVALID_SUFFIXES = ("/..", "/.")
_PATH_TYPES = ("Exact", "ImplementationSpecific", "Prefix")


_MAX_HOSTS_SHOWN = 3


def _hosts_cell(rules: Sequence[v1.IngressRule]) -> str:
    hosts = [rule["host"] for rule in rules[:_MAX_HOSTS_SHOWN] if rule.get("host")]
    text = ",".join(hosts) or "*"
    more = len(rules) - _MAX_HOSTS_SHOWN
    return f"{text} + {more} more..." if more > 0 and hosts else text


class IngressStrategy(Strategy[v1.Ingress]):
    has_status = True
    has_generation = True
    columns = (
        NAME,
        Column("Class", at("spec.ingressClassName", "<none>"), description="The IngressClass in use."),
        Column("Hosts", at("spec.rules", (), _hosts_cell), description="The host names in the rules."),
        Column(
            "Address", lambda obj, now: ",".join(ingress_addresses(obj)), description="The load balancer's addresses."
        ),
        Column(
            "Ports",
            at("spec.tls", None, lambda tls: "80, 443" if tls else "80"),
            description="The ports that are served.",
        ),
        AGE,
    )

    @override
    def rules(self, obj: v1.Ingress) -> list[FieldError]:
        spec = obj.get("spec") or {}
        errors: list[FieldError] = []
        if not spec.get("rules") and "defaultBackend" not in spec:
            detail = "either `defaultBackend` or `rules` must be specified"
            errors.append(invalid_value("spec", spec.get("rules"), detail))
        return errors + _SPEC(spec, "spec")

    @override
    def validate(self, obj: v1.Ingress) -> list[FieldError]:
        errors = super().validate(obj)
        annotation = (obj["metadata"].get("annotations") or {}).get(_CLASS_ANNOTATION)
        if annotation is not None and (obj.get("spec") or {}).get("ingressClassName", annotation) != annotation:
            detail = "must match `ingressClassName` when both are specified"
            errors.append(invalid_value(f"annotations.{_CLASS_ANNOTATION}", annotation, detail))
        return errors

    @override
    def warnings(self, obj: v1.Ingress, old: v1.Ingress | None = None) -> list[str]:
        has_annotation = _CLASS_ANNOTATION in (obj["metadata"].get("annotations") or {})
        if old is not None or not has_annotation or "ingressClassName" in obj["spec"]:
            return []
        return [f"annotation \"{_CLASS_ANNOTATION}\" is deprecated, please use 'spec.ingressClassName' instead"]

    @override
    def status_warnings(self, obj: v1.Ingress) -> list[str]:
        return balancer_warnings(obj)

    @override
    def status_rules(self, new: v1.Ingress, old: v1.Ingress) -> list[FieldError]:
        entries = ((new.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
        errors: list[FieldError] = []
        for i, entry in enumerate(entries):
            item_path = f"status.loadBalancer.ingress[{i}]"
            if entry.get("ip"):
                errors += validate_ip(entry["ip"], f"{item_path}.ip")
            errors += validate_host(entry.get("hostname", ""), f"{item_path}.hostname")
        return errors


def _validate_host(host: str, path: str) -> list[FieldError]:
    rule = names.wildcard_dns1123_subdomain if "*" in host else names.dns1123_subdomain
    return [invalid_value(path, host, p) for p in rule(host)]


_TLS = Table(Items("hosts", rule=_validate_host), Field("secretName", form=names.dns1123_subdomain))


def _validate_ingress_rule(rule: v1.IngressRule, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    host = rule.get("host")
    if host:
        is_ip = not validate_ip(host, path)
        if is_ip:
            errors.append(invalid_value(f"{path}.host", host, NOT_AN_ADDRESS))
        errors += _validate_host(host, f"{path}.host")
    if "http" not in rule:
        return errors
    return errors + Items("paths", need=True, rule=_validate_http_path)(rule["http"], f"{path}.http")


def _validate_http_path(entry: v1.HTTPIngressPath, path: str) -> list[FieldError]:
    route = entry.get("path", "")
    kind = entry.get("pathType")
    if kind is None:
        return [required(f"{path}.pathType", "pathType must be specified")]
    errors: list[FieldError] = []
    if kind not in _PATH_TYPES:
        errors.append(not_supported(f"{path}.pathType", kind, _PATH_TYPES))
    elif (kind != "ImplementationSpecific" or route) and not route.startswith("/"):
        errors.append(invalid_value(f"{path}.path", route, "must be an absolute path"))
    if kind in ("Exact", "Prefix"):
        problems = [f"must not contain '{part}'" for part in _INVALID_SEQUENCES if part in route]
        problems += [f"cannot end with '{end}'" for end in _INVALID_SUFFIXES if route.endswith(end)]
        errors += [invalid_value(f"{path}.path", route, detail) for detail in problems]
    return errors + _validate_backend(entry.get("backend") or {}, f"{path}.backend")


def _validate_backend(backend: v1.IngressBackend, path: str) -> list[FieldError]:
    """Validate a backend: either a resource, or a Service with a port's name or number."""
    service = backend.get("service")
    resource = backend.get("resource")
    if service is None and resource is None:
        return [invalid_value(path, "", "resource or service backend is required")]
    if service is not None and resource is not None:
        return [invalid_value(path, "", "cannot set both resource and service backends")]
    if service is None:
        return _REFERENCE(resource or {}, f"{path}.resource")

    errors = _SERVICE(service, f"{path}.service")
    port = service.get("port") or {}
    if port.get("name") and port.get("number"):
        errors.append(invalid_value(path, "", "cannot set both port name & port number"))
    elif port.get("name"):
        for problem in names.port_name(port["name"]):
            errors.append(invalid_value(f"{path}.service.port.name", port["name"], problem))
    elif port.get("number"):
        number = port["number"]
        for problem in names.port_number(number):
            errors.append(invalid_value(f"{path}.service.port.number", number, problem))
    else:
        errors.append(required(path, "port name or number is required"))
    return errors


_REFERENCE = Table(Field("apiGroup", form=names.dns1123_subdomain), REFERENCE)


_SERVICE = Table(Field("name", need=True, form=names.dns1123_label))
_SPEC = Table(
    Field("defaultBackend", rule=_validate_backend),
    Items("rules", rule=_validate_ingress_rule),
    Items("tls", rule=_TLS),
    Field("ingressClassName", form=names.dns1123_subdomain),
)


def _parameters_cell(parameters: v1.IngressClassParametersReference) -> str:
    if not parameters:
        return "<none>"
    group = f".{parameters['apiGroup']}" if parameters.get("apiGroup") else ""
    return f"{parameters.get('kind', '')}{group}/{parameters.get('name', '')}"


class IngressClassStrategy(Strategy[v1.IngressClass]):
    has_generation = True
    columns = (
        NAME,
        Column("Controller", at("spec.controller"), description="The controller that implements the class."),
        Column(
            "Parameters",
            at("spec.parameters", {}, _parameters_cell),
            description="The object with the class's settings.",
        ),
        AGE,
    )

    @override
    def default(self, obj: v1.IngressClass) -> None:
        parameters = (obj.get("spec") or {}).get("parameters")
        if parameters is not None:
            parameters.setdefault("scope", "Cluster")

    @override
    def rules(self, obj: v1.IngressClass) -> list[FieldError]:
        spec = obj.get("spec") or {}
        controller = spec.get("controller", "")
        errors: list[FieldError] = []
        if not controller:
            errors.append(required("spec.controller"))
        else:
            if len(controller) > _MAX_CONTROLLER_LENGTH:
                errors.append(too_long("spec.controller", _MAX_CONTROLLER_LENGTH))
            errors += validate_domain_prefixed_path(controller, "spec.controller")
        if "parameters" in spec:
            errors += _validate_parameters(spec["parameters"], "spec.parameters")
        return errors

    @override
    def update_rules(self, new: v1.IngressClass, old: v1.IngressClass) -> list[FieldError]:
        return self.immutable(new, old, "spec.controller")


def _validate_parameters(parameters: v1.IngressClassParametersReference, path: str) -> list[FieldError]:
    errors = _REFERENCE(parameters, path)
    scope = parameters.get("scope")
    namespace = parameters.get("namespace")
    if scope is None:
        errors.append(required(f"{path}.scope"))
    elif scope not in ("Cluster", "Namespace"):
        errors.append(not_supported(f"{path}.scope", scope, ("Cluster", "Namespace")))
    elif scope == "Cluster":
        if namespace is not None:
            errors.append(forbidden_field(f"{path}.namespace", "`parameters.scope` is set to 'Cluster'"))
    elif namespace is None:
        errors.append(required(f"{path}.namespace", "`parameters.scope` is set to 'Namespace'"))
    else:
        errors += [invalid_value(f"{path}.namespace", namespace, problem) for problem in names.dns1123_label(namespace)]
    return errors
