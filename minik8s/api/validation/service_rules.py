"""Validation of Services, and predicates for which addresses and ports a Service needs allocated."""

import ipaddress
from typing import Literal

from minik8s.api.validation.address_rules import validate_cidr, validate_ip
from minik8s.api.validation.containers import PROTOCOLS
from minik8s.api.validation.objectmeta import validate_labels
from minik8s.api.validation.probes import validate_port_or_name
from minik8s.api.validation.rules import Field, Items, Table, struct
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
)

_TYPES = ("ClusterIP", "ExternalName", "LoadBalancer", "NodePort")
_SOURCE_RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges"
TOPOLOGY_MODE = "service.kubernetes.io/topology-mode"
TOPOLOGY_HINTS = "service.kubernetes.io/topology-aware-hints"
_BALANCER_ONLY = "may only be used when `type` is 'LoadBalancer'"
NOT_AN_ADDRESS = "must be a DNS name, not an IP address"
_SET_ONCE = "may not change once set"
_MAX_AFFINITY_SECONDS = 86400


# --- what a Service needs allocated -----------------------------------------------------------------------------


def is_headless(spec: v1.ServiceSpec) -> bool:
    return spec.get("clusterIP") == "None" or (spec.get("clusterIPs") or [""])[0] == "None"


def wants_cluster_ip(spec: v1.ServiceSpec) -> bool:
    """Return whether a Service needs a ClusterIP; ExternalName and headless Services do not."""
    return spec.get("type") in ("ClusterIP", "NodePort", "LoadBalancer") and not is_headless(spec)


def wants_node_ports(spec: v1.ServiceSpec) -> bool:
    if spec.get("type") == "NodePort":
        return True
    return spec.get("type") == "LoadBalancer" and spec.get("allocateLoadBalancerNodePorts", True)


def wants_health_check_port(spec: v1.ServiceSpec) -> bool:
    return spec.get("type") == "LoadBalancer" and spec.get("externalTrafficPolicy") == "Local"


def has_cluster_ip(spec: v1.ServiceSpec) -> bool:
    return bool(spec.get("clusterIP")) and spec["clusterIP"] != "None"


def externally_accessible(spec: v1.ServiceSpec) -> bool:
    return spec.get("type") in ("LoadBalancer", "NodePort") or (
        spec.get("type") == "ClusterIP" and bool(spec.get("externalIPs"))
    )


# --- rules ------------------------------------------------------------------------------------------------------


def validate_service(obj: v1.Service) -> list[FieldError]:
    spec = obj["spec"]
    kind = spec.get("type", "")
    ports = spec.get("ports") or []
    errors = _validate_topology_annotations(obj["metadata"].get("annotations") or {})
    if not ports and not is_headless(spec) and kind != "ExternalName":
        errors.append(required("spec.ports"))
    errors += _validate_for_type(kind, spec)
    seen_names: set[str] = set()
    for i, port in enumerate(ports):
        errors += _validate_port(port, len(ports) > 1, seen_names, f"spec.ports[{i}]")
    errors += validate_labels(spec.get("selector") or {}, "spec.selector")
    errors += _validate_affinity(spec)
    if kind != "ExternalName":
        errors += validate_cluster_ips(spec)
    errors += Items("externalIPs", rule=validate_external_ip)(spec, "spec")
    if kind not in _TYPES:
        errors.append(not_supported("spec.type", kind, _TYPES) if kind else required("spec.type"))
    errors += _validate_distinct_ports(kind, ports)
    errors += _validate_source_ranges(kind, obj)
    errors += _validate_balancer_fields(kind, spec)
    errors += _validate_traffic_policies(kind, spec)
    return errors


def _validate_topology_annotations(annotations: dict[str, str]) -> list[FieldError]:
    mode = annotations.get(TOPOLOGY_MODE)
    if mode is None or annotations.get(TOPOLOGY_HINTS, mode) == mode:
        return []
    detail = f"must match annotations[{TOPOLOGY_HINTS}] when both are specified"
    return [invalid_value(f"metadata.annotations[{TOPOLOGY_MODE}]", mode, detail)]


def _validate_for_type(kind: str, spec: v1.ServiceSpec) -> list[FieldError]:
    errors: list[FieldError] = []
    if kind in ("LoadBalancer", "NodePort") and is_headless(spec):
        errors.append(invalid_value("spec.clusterIPs[0]", "None", f"may not be set to 'None' for {kind} services"))
    if kind == "ExternalName":
        for field in ("clusterIPs", "ipFamilies", "ipFamilyPolicy"):
            if field in spec:
                errors.append(forbidden_field(f"spec.{field}", "may not be set for ExternalName services"))
        external_name = spec.get("externalName", "").removesuffix(".")
        if not external_name:
            errors.append(required("spec.externalName"))
        for problem in names.dns1123_subdomain(external_name):
            if external_name:
                errors.append(invalid_value("spec.externalName", external_name, problem))
    return errors


def _validate_distinct_ports(kind: str, ports: list[v1.ServicePort]) -> list[FieldError]:
    """Reject ports and node ports that repeat with the same protocol, and node ports of a ClusterIP Service."""
    errors: list[FieldError] = []
    if kind == "ClusterIP":
        for i, port in enumerate(ports):
            if port.get("nodePort"):
                node_port_path = f"spec.ports[{i}].nodePort"
                errors.append(forbidden_field(node_port_path, "may not be used when `type` is 'ClusterIP'"))
    node_ports: set[tuple[str, int]] = set()
    for i, port in enumerate(ports):
        protocol = port.get("protocol", "")
        number = port.get("nodePort", 0)
        if number and (protocol, number) in node_ports:
            errors.append(duplicate(f"spec.ports[{i}].nodePort", number))
        node_ports.add((protocol, number))

    seen: set[tuple[str, int]] = set()
    for i, port in enumerate(ports):
        protocol = port.get("protocol", "")
        number = port.get("port", 0)
        if (protocol, number) in seen:
            bad_value = struct({}, name="", protocol=protocol, appProtocol=None, port=number, targetPort=0, nodePort=0)
            errors.append(duplicate(f"spec.ports[{i}]", bad_value))
        seen.add((protocol, number))
    return errors


_PORT = Table(
    Field("port", form=names.port_number, unset=0),
    Field("protocol", need=True, choices=PROTOCOLS),
    Field("targetPort", rule=validate_port_or_name, unset=0),
    Field("appProtocol", form=names.qualified_name),
)


def _validate_port(port: v1.ServicePort, needs_name: bool, seen_names: set[str], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    name = port.get("name", "")
    if name:
        errors += [invalid_value(f"{path}.name", name, problem) for problem in names.dns1123_label(name)]
        if name in seen_names:
            errors.append(duplicate(f"{path}.name", name))
        seen_names.add(name)
    elif needs_name:
        errors.append(required(f"{path}.name"))
    return errors + _PORT(port, path)


def _validate_affinity(spec: v1.ServiceSpec) -> list[FieldError]:
    affinity = spec.get("sessionAffinity", "")
    config = spec.get("sessionAffinityConfig")
    if not affinity:
        return [required("spec.sessionAffinity")]
    if affinity not in ("ClientIP", "None"):
        return [not_supported("spec.sessionAffinity", affinity, ("ClientIP", "None"))]
    path = "spec.sessionAffinityConfig"
    if affinity == "None":
        if config is None:
            return []
        return [forbidden_field(path, "must not be set when session affinity is None")]
    if config is None:
        return [required(path, "when session affinity type is ClientIP")]
    if "clientIP" not in config:
        return [required(f"{path}.clientIP", "when session affinity type is ClientIP")]

    seconds = config["clientIP"].get("timeoutSeconds")
    if seconds is None:
        return [required(f"{path}.clientIP.timeoutSeconds", "when session affinity type is ClientIP")]
    detail = f"must be greater than 0 and less than {_MAX_AFFINITY_SECONDS}"
    if 0 < seconds <= _MAX_AFFINITY_SECONDS:
        return []
    return [invalid_value(f"{path}.clientIP.timeoutSeconds", seconds, detail)]


def validate_external_ip(address: str, path: str) -> list[FieldError]:
    """Validate an external IP, which must be an address reachable from other hosts."""
    errors = validate_ip(address, path)
    if errors:
        return errors
    ip = ipaddress.ip_address(address)
    if ip.is_unspecified:
        errors.append(invalid_value(path, address, f"may not be unspecified ({address})"))
    if ip.is_loopback:
        errors.append(invalid_value(path, address, "may not be in the loopback range (127.0.0.0/8, ::1/128)"))
    if ip.is_link_local:
        errors.append(invalid_value(path, address, "may not be in the link-local range (169.254.0.0/16, fe80::/10)"))
    is_link_local_multicast = ip.packed[:3] == b"\xe0\0\0" if ip.version == 4 else ip.packed[1] & 0xF == 2
    if ip.is_multicast and is_link_local_multicast:
        detail = "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)"
        errors.append(invalid_value(path, address, detail))
    return errors


_FAMILIES = Table(
    Items("ipFamilies", choices=("IPv4", "IPv6"), unique=True),
    Field("ipFamilyPolicy", choices=("PreferDualStack", "RequireDualStack", "SingleStack")),
)


def validate_cluster_ips(spec: v1.ServiceSpec) -> list[FieldError]:
    """Validate ``clusterIPs``, ``ipFamilies`` and ``ipFamilyPolicy``, independently of the cluster's own families."""
    cluster_ip = spec.get("clusterIP", "")
    cluster_ips = spec.get("clusterIPs") or []
    families = spec.get("ipFamilies") or []
    errors: list[FieldError] = []
    if cluster_ip and not cluster_ips:
        errors.append(required("spec.clusterIPs"))
    elif cluster_ip and cluster_ips[0] != cluster_ip:
        errors.append(invalid_value("spec.clusterIPs", cluster_ips, "first value must match `clusterIP`"))
    elif cluster_ips and not cluster_ip:
        errors.append(invalid_value("spec.clusterIPs", cluster_ips, "must be empty when `clusterIP` is not specified"))
    errors += _FAMILIES(spec, "spec")
    address_errors: list[FieldError] = []
    for i, address in enumerate(cluster_ips):
        if i or address != "None":
            address_errors += validate_ip(address, f"spec.clusterIPs[{i}]")
        elif len(cluster_ips) > 1:
            detail = "'None' must be the first and only value"
            address_errors.append(invalid_value("spec.clusterIPs", cluster_ips, detail))
    errors += address_errors
    if len(cluster_ips) > 2:
        errors.append(invalid_value("spec.clusterIPs", cluster_ips, "may only hold up to 2 values"))
    return errors if address_errors or "None" in cluster_ips else errors + _validate_ip_families(cluster_ips, families)


def _validate_ip_families(addresses: list[str], families: list[str]) -> list[FieldError]:
    """Validate that the ClusterIPs are well-formed, one per family, and in the order of ``ipFamilies``."""
    errors: list[FieldError] = []
    versions = [f"IPv{ipaddress.ip_address(a).version}" for a in addresses]
    if len(versions) > 1 and len(set(versions)) < 2:
        detail = "may specify no more than one IP for each IP family"
        errors.append(invalid_value("spec.clusterIPs", addresses, detail))
    for i, (version, family) in enumerate(zip(versions, families, strict=False)):
        if family in ("IPv4", "IPv6") and version != family:
            detail = f"expected an {family} value as indicated by `ipFamilies[{i}]`"
            errors.append(invalid_value(f"spec.clusterIPs[{i}]", addresses[i], detail))
    return errors


def _validate_source_ranges(kind: str, obj: v1.Service) -> list[FieldError]:
    ranges = obj["spec"].get("loadBalancerSourceRanges")
    annotation = (obj["metadata"].get("annotations") or {}).get(_SOURCE_RANGES)
    errors: list[FieldError] = []
    if not ranges and annotation is None:
        return errors
    path = "spec.LoadBalancerSourceRanges" if ranges else f"metadata.annotations[{_SOURCE_RANGES}]"
    if kind != "LoadBalancer":
        errors.append(forbidden_field(path, _BALANCER_ONLY))
    if ranges:
        for i, source in enumerate(ranges):
            errors += validate_cidr(source.strip(), f"{path}[{i}]")
    elif annotation and annotation.strip():
        for source in annotation.split(","):
            errors += validate_cidr(source.strip(), path)
    return errors


def _validate_balancer_fields(kind: str, spec: v1.ServiceSpec) -> list[FieldError]:
    errors: list[FieldError] = []
    is_balancer = kind == "LoadBalancer"
    if is_balancer and "allocateLoadBalancerNodePorts" not in spec:
        errors.append(required("allocateLoadBalancerNodePorts"))
    if not is_balancer and "allocateLoadBalancerNodePorts" in spec:
        errors.append(forbidden_field("spec.allocateLoadBalancerNodePorts", _BALANCER_ONLY))
    if "loadBalancerClass" in spec:
        name = spec["loadBalancerClass"]
        if not is_balancer:
            errors.append(forbidden_field("spec.loadBalancerClass", _BALANCER_ONLY))
        else:
            errors += [invalid_value("spec.loadBalancerClass", name, problem) for problem in names.qualified_name(name)]
    return errors


_DISTRIBUTION = Table(Field("trafficDistribution", choices=("PreferClose", "PreferSameZone", "PreferSameNode")))


def _validate_traffic_policies(kind: str, spec: v1.ServiceSpec) -> list[FieldError]:
    errors: list[FieldError] = []
    policy = spec.get("externalTrafficPolicy", "")
    port = spec.get("healthCheckNodePort", 0)
    if externally_accessible(spec):
        if not policy:
            errors.append(required("spec.externalTrafficPolicy"))
        elif policy not in ("Cluster", "Local"):
            errors.append(not_supported("spec.externalTrafficPolicy", policy, ("Cluster", "Local")))
    elif policy:
        detail = "may only be set for externally-accessible services"
        errors.append(invalid_value("spec.externalTrafficPolicy", policy, detail))

    if port and not wants_health_check_port(spec):
        detail = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
        errors.append(invalid_value("spec.healthCheckNodePort", port, detail))
    elif port:  # otherwise it is allocated later
        errors += [invalid_value("spec.healthCheckNodePort", port, problem) for problem in names.port_number(port)]
    internal_policy = spec.get("internalTrafficPolicy")
    if internal_policy is None:
        if kind in ("ClusterIP", "LoadBalancer", "NodePort"):
            errors.append(required("spec.internalTrafficPolicy"))
    elif internal_policy not in ("Cluster", "Local"):
        errors.append(not_supported("spec.internalTrafficPolicy", internal_policy, ("Cluster", "Local")))
    return errors + _DISTRIBUTION(spec, "spec")


# --- updates ----------------------------------------------------------------------------------------------------


def validate_update(spec: v1.ServiceSpec, before: v1.ServiceSpec) -> list[FieldError]:
    """Reject changes to a Service's allocated values, except when its type changes to or from ExternalName."""
    errors: list[FieldError] = []
    if "ExternalName" not in (spec.get("type"), before.get("type")):
        if not (is_headless(spec) and is_headless(before)):
            errors += _validate_set_once(spec, before, "clusterIPs", "clusterIP")
        if not is_headless(spec) and not is_headless(before):
            errors += _validate_set_once(spec, before, "ipFamilies", "ipFamily")
    if spec.get("type") == before.get("type") == "LoadBalancer":
        balancer_class = spec.get("loadBalancerClass")
        if balancer_class != before.get("loadBalancerClass"):
            errors.append(invalid_value("spec.loadBalancerClass", balancer_class, _SET_ONCE))
    keeps_health_check = wants_health_check_port(spec) and wants_health_check_port(before)
    if keeps_health_check and spec.get("healthCheckNodePort", 0) != before.get("healthCheckNodePort", 0):
        errors.append(forbidden_field("spec.healthCheckNodePort", "field is immutable"))
    return errors


def _validate_set_once(
    spec: v1.ServiceSpec, old_spec: v1.ServiceSpec, field: Literal["clusterIPs", "ipFamilies"], singular: str
) -> list[FieldError]:
    """Validate an update of ``clusterIPs`` or ``ipFamilies``: only the second entry may be added or removed."""
    old_values = old_spec.get(field) or []
    values = spec.get(field) or []
    path = f"spec.{field}"
    bad_value = values or None
    if len(old_values) == len(values):
        changed = [i for i, old in enumerate(old_values) if old != values[i]]
        return [invalid_value(f"{path}[{i}]", bad_value, _SET_ONCE) for i in changed]
    errors: list[FieldError] = []
    if old_values and not values:
        errors.append(invalid_value(f"{path}[0]", bad_value, f"primary {singular} can not be unset"))
    elif old_values and values[0] != old_values[0]:
        errors.append(invalid_value(f"{path}[0]", bad_value, _SET_ONCE))
    if len(old_values) > len(values) == 1 and spec.get("ipFamilyPolicy") != "SingleStack":
        detail = f"must be set to 'SingleStack' when releasing the secondary {singular}"
        errors.append(invalid_value("spec.ipFamilyPolicy", spec.get("ipFamilyPolicy"), detail))
    return errors


# --- status -----------------------------------------------------------------------------------------------------


def validate_balancer(status: v1.LoadBalancerStatus, spec: v1.ServiceSpec) -> list[FieldError]:
    """Validate the ``status.loadBalancer`` of a Service with this spec."""
    path = "status.loadBalancer.ingress"
    entries = status.get("ingress") or ()
    if entries and spec.get("type") != "LoadBalancer":
        return [forbidden_field(path, "may only be used when `spec.type` is 'LoadBalancer'")]
    errors: list[FieldError] = []
    for i, entry in enumerate(entries):
        item_path = f"{path}[{i}]"
        ip = entry.get("ip")
        mode = entry.get("ipMode")
        if ip:
            errors += validate_ip(ip, f"{item_path}.ip")
        if mode is None:
            if ip:
                errors.append(required(f"{item_path}.ipMode", "must be specified when `ip` is set"))
        elif not ip:
            errors.append(forbidden_field(f"{item_path}.ipMode", "may not be specified when `ip` is not set"))
        elif mode not in ("Proxy", "VIP"):
            errors.append(not_supported(f"{item_path}.ipMode", mode, ("Proxy", "VIP")))
        errors += validate_host(entry.get("hostname", ""), f"{item_path}.hostname")
    return errors


def validate_host(host: str, path: str) -> list[FieldError]:
    """Validate a load balancer's host name, if it has one."""
    if not host:
        return []
    errors = [invalid_value(path, host, problem) for problem in names.dns1123_subdomain(host)]
    is_ip = not validate_ip(host, path)
    if is_ip:
        errors.append(invalid_value(path, host, NOT_AN_ADDRESS))
    return errors
