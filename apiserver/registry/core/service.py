"""The strategy of Services: sets their defaults, validates them, and prints their table rows. Upstream:
``pkg/registry/core/service``.

The ``allocators`` package assigns ClusterIPs and node ports, and ``service_rules`` says which of them a Service
needs. On an update, this module keeps those that the Service still needs.
"""

from collections.abc import Callable
from typing import Literal, override

from minik8s.api.validation import objectmeta, service_rules
from minik8s.api.validation.address_rules import warn_of_cidr, warn_of_ip
from minik8s.api.validation.service_rules import (
    TOPOLOGY_HINTS,
    TOPOLOGY_MODE,
    externally_accessible,
    wants_health_check_port,
    wants_node_ports,
)
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.core import service_families
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy
from minik8s.apiserver.registry.templated import labels_cell

_DEFAULT_AFFINITY_SECONDS = 10800


# --- strategy ---------------------------------------------------------------------------------------------------


def _cluster_ip_cell(spec: v1.ServiceSpec) -> str:
    return (spec.get("clusterIPs") or [spec.get("clusterIP", "")])[0] or "<none>"


class ServiceStrategy(Strategy[v1.Service]):
    has_status = True
    allow_create_on_update = True
    selectable = ("spec.clusterIP", "spec.type")
    columns = (
        NAME,
        Column("Type", at("spec.type"), description="ClusterIP, NodePort, LoadBalancer or ExternalName."),
        Column(
            "Cluster-IP",
            at("spec", {}, _cluster_ip_cell),
            description="The virtual address inside the cluster.",
        ),
        Column(
            "External-IP",
            lambda obj, now: _external_ip_cell(obj),
            description="The addresses for traffic from outside.",
        ),
        Column(
            "Port(s)",
            at("spec.ports", (), lambda ports: _ports_cell(ports) or "<none>"),
            description="The ports, with node ports and protocols.",
        ),
        AGE,
        Column(
            "Selector",
            at("spec.selector", None, labels_cell),
            description="The labels of the pods behind the Service.",
            priority=1,
        ),
    )

    def __init__(self, resource: Resource, families: tuple[str, ...] = ("IPv4",)) -> None:
        """Create the strategy for a cluster whose Services can use the IP ``families``, the primary first."""
        super().__init__(resource)
        self.families = families

    @override
    def validate_name(self, name: str, prefix: bool) -> list[str]:
        return names.dns1123_label(names.mask_trailing_dash(name) if prefix else name)

    @override
    def default(self, obj: v1.Service) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("sessionAffinity"):
            spec["sessionAffinity"] = "None"
        if spec["sessionAffinity"] == "None":
            spec.pop("sessionAffinityConfig", None)
        elif spec["sessionAffinity"] == "ClientIP":
            config = spec.setdefault("sessionAffinityConfig", {}).setdefault("clientIP", {})
            config.setdefault("timeoutSeconds", _DEFAULT_AFFINITY_SECONDS)
        if not spec.get("type"):
            spec["type"] = "ClusterIP"

        for port in spec.get("ports") or ():
            port.setdefault("protocol", "TCP")
            if port.get("targetPort", 0) in (0, ""):
                port["targetPort"] = port.get("port", 0)
        if externally_accessible(spec) and not spec.get("externalTrafficPolicy"):
            spec["externalTrafficPolicy"] = "Cluster"
        if spec["type"] in ("ClusterIP", "NodePort", "LoadBalancer"):
            spec.setdefault("internalTrafficPolicy", "Cluster")

        if spec["type"] == "LoadBalancer":
            spec.setdefault("allocateLoadBalancerNodePorts", True)
            for ingress in ((obj.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ():
                if ingress.get("ip"):
                    ingress.setdefault("ipMode", "VIP")

    @override
    def prepare_for_create(self, obj: v1.Service) -> None:
        obj["status"] = {"loadBalancer": {}}
        _normalize_cluster_ips(obj["spec"], None)
        _drop_unused_traffic_policy(obj["spec"])
        self._init_ip_families(obj, None)

    @override
    def prepare_for_update(self, new: v1.Service, old: v1.Service) -> None:
        new["status"] = old.get("status") or {"loadBalancer": {}}
        spec = new["spec"]
        old_spec = old["spec"]
        if spec["type"] != "LoadBalancer":
            new["status"] = {**new["status"], "loadBalancer": {}}
        _normalize_cluster_ips(spec, old_spec)
        _drop_type_dependent(spec, old_spec)
        _drop_unused_traffic_policy(spec)
        _keep_allocated(spec, old_spec)
        self._init_ip_families(new, old_spec)

    def _init_ip_families(self, obj: v1.Service, old_spec: v1.ServiceSpec | None) -> None:
        """Default the Service's IP families. As upstream, errors in them are raised before any other validation."""
        if errors := service_families.init_ip_families(obj["spec"], old_spec, self.families):
            self._raise_if_invalid(obj, errors)

    @override
    def rules(self, obj: v1.Service) -> list[FieldError]:
        return service_rules.validate_service(obj)

    @override
    def validate_update(self, new: v1.Service, old: v1.Service) -> list[FieldError]:
        errors = objectmeta.validate_update(new["metadata"], old["metadata"])
        return errors + service_rules.validate_update(new["spec"], old["spec"]) + self.rules(new)

    @override
    def warnings(self, obj: v1.Service, old: v1.Service | None = None) -> list[str]:
        spec = obj["spec"]
        warnings = []
        if TOPOLOGY_HINTS in (obj["metadata"].get("annotations") or {}):
            warnings.append(f"annotation {TOPOLOGY_HINTS} is deprecated, please use {TOPOLOGY_MODE} instead")
        addresses: dict[str, str | None] = {}
        for field in ("clusterIPs", "externalIPs"):
            addresses |= {f"{field}[{i}]": address for i, address in enumerate(spec.get(field) or ())}
        addresses["loadBalancerIP"] = spec.get("loadBalancerIP")
        for field, address in addresses.items():
            if address and address != "None":
                warnings += warn_of_ip(address, f"spec.{field}")
        for i, cidr in enumerate(spec.get("loadBalancerSourceRanges") or ()):
            warnings += warn_of_cidr(cidr.strip(), f"spec.loadBalancerSourceRanges[{i}]")
        is_headless = spec.get("clusterIP") == "None"
        for field in ("loadBalancerIP", "externalIPs"):
            if is_headless and spec.get(field):
                warnings.append(f"spec.{field} is ignored for headless services")
        if is_headless and spec.get("sessionAffinity") == "ClientIP":
            warnings.append("spec.SessionAffinity is ignored for headless services")
        is_external_name = spec["type"] == "ExternalName"
        if is_external_name and spec.get("externalIPs"):
            warnings.append('spec.externalIPs is ignored when spec.type is "ExternalName"')
        elif spec.get("externalIPs") and not is_headless:
            warnings.append("spec.externalIPs is deprecated and may no longer be implemented in some clusters")
        if spec.get("trafficDistribution") == "PreferClose":
            warnings.append('spec.trafficDistribution: "PreferClose" is deprecated; use "PreferSameZone"')
        if not is_external_name and spec.get("externalName"):
            warnings.append('spec.externalName is ignored when spec.type is not "ExternalName"')
        return warnings

    @override
    def status_warnings(self, obj: v1.Service) -> list[str]:
        return balancer_warnings(obj)

    @override
    def status_rules(self, new: v1.Service, old: v1.Service) -> list[FieldError]:
        return service_rules.validate_balancer(new["status"].get("loadBalancer") or {}, new["spec"])

    @override
    def selectable_fields(self, obj: v1.Service) -> dict[str, str]:
        spec = obj.get("spec") or {}
        fields = super().selectable_fields(obj)
        return {**fields, "spec.clusterIP": spec.get("clusterIP", ""), "spec.type": spec.get("type", "")}


def balancer_warnings(obj: v1.Service | v1.Ingress) -> list[str]:
    """Return the warnings for the addresses in ``status.loadBalancer`` of a Service or an Ingress."""
    warnings = []
    for i, entry in enumerate(((obj.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()):
        warnings += warn_of_ip(entry.get("ip", ""), f"status.loadBalancer.ingress[{i}]")
    return warnings


# --- allocation on updates --------------------------------------------------------------------------------------


def _normalize_cluster_ips(spec: v1.ServiceSpec, old_spec: v1.ServiceSpec | None) -> None:
    """Synchronise ``clusterIP`` with the first of ``clusterIPs``; old clients set only the former."""
    cluster_ip = spec.get("clusterIP")
    cluster_ips = spec.get("clusterIPs")
    if old_spec is None:
        if cluster_ip and not cluster_ips:
            spec["clusterIPs"] = [cluster_ip]
        return
    old_cluster_ip = old_spec.get("clusterIP")
    old_cluster_ips = old_spec.get("clusterIPs")
    if cluster_ip != old_cluster_ip and cluster_ips == old_cluster_ips:
        if cluster_ip:
            spec["clusterIPs"] = [cluster_ip]
        elif old_cluster_ip:
            spec.pop("clusterIPs", None)
    elif cluster_ip and not cluster_ips:
        is_unchanged = cluster_ip == old_cluster_ip and old_cluster_ips
        spec["clusterIPs"] = list(old_spec["clusterIPs"]) if is_unchanged else [cluster_ip]


def _drop_unused_traffic_policy(spec: v1.ServiceSpec) -> None:
    """Drop the ``internalTrafficPolicy`` of an ExternalName Service. An invalid one stays, for validation to refuse."""
    if spec["type"] == "ExternalName" and spec.get("internalTrafficPolicy") in ("Cluster", "Local"):
        del spec["internalTrafficPolicy"]


type _TypeDependent = Literal[
    "clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy", "healthCheckNodePort", "allocateLoadBalancerNodePorts",
    "loadBalancerClass", "externalTrafficPolicy",
]  # fmt: skip


def _drop_type_dependent(spec: v1.ServiceSpec, old_spec: v1.ServiceSpec) -> None:
    """Clear the fields that only the Service's old type needed, unless the client changed them in this update."""

    def no_longer(predicate: Callable[[v1.ServiceSpec], bool]) -> bool:
        return predicate(old_spec) and not predicate(spec)

    def drop_if_unchanged(*fields: _TypeDependent) -> None:
        if all(spec.get(field) == old_spec.get(field) for field in fields):
            for field in fields:
                spec.pop(field, None)

    if no_longer(lambda service: service.get("type") != "ExternalName"):
        drop_if_unchanged("clusterIP", "clusterIPs")
        drop_if_unchanged("ipFamilies")
        drop_if_unchanged("ipFamilyPolicy")
    # A LoadBalancer that stops allocating node ports keeps those that it names.
    lost_node_ports = no_longer(lambda service: service.get("type") in ("NodePort", "LoadBalancer"))
    if lost_node_ports and _node_ports(spec) <= _node_ports(old_spec):
        for port in spec.get("ports") or ():
            port.pop("nodePort", None)
    if no_longer(wants_health_check_port):
        drop_if_unchanged("healthCheckNodePort")
    if no_longer(lambda service: service.get("type") == "LoadBalancer"):
        drop_if_unchanged("allocateLoadBalancerNodePorts")
        drop_if_unchanged("loadBalancerClass")
    if no_longer(externally_accessible):
        drop_if_unchanged("externalTrafficPolicy")


def _node_ports(spec: v1.ServiceSpec) -> set[int]:
    return {p["nodePort"] for p in spec.get("ports") or () if p.get("nodePort")}


def _keep_allocated(spec: v1.ServiceSpec, old_spec: v1.ServiceSpec) -> None:
    """Copy the allocated addresses and ports from the old spec where an update omits them."""
    if "ExternalName" not in (spec.get("type"), old_spec.get("type")):
        if not spec.get("clusterIP") and old_spec.get("clusterIP"):
            spec["clusterIP"] = old_spec["clusterIP"]
        if (
            not spec.get("clusterIPs")
            and spec.get("clusterIP") == old_spec.get("clusterIP")
            and old_spec.get("clusterIPs")
        ):
            spec["clusterIPs"] = list(old_spec["clusterIPs"])
    if wants_node_ports(spec) and wants_node_ports(old_spec):
        _keep_node_ports(spec, old_spec)
    keeps_health_check = wants_health_check_port(spec) and wants_health_check_port(old_spec)
    if keeps_health_check and not spec.get("healthCheckNodePort") and old_spec.get("healthCheckNodePort"):
        spec["healthCheckNodePort"] = old_spec["healthCheckNodePort"]


def _keep_node_ports(spec: v1.ServiceSpec, old_spec: v1.ServiceSpec) -> None:
    old_node_ports = {old_port.get("name", ""): old_port.get("nodePort") for old_port in old_spec.get("ports") or ()}
    used = _node_ports(spec)
    for port in spec.get("ports") or ():
        number = old_node_ports.get(port.get("name", ""))
        if not port.get("nodePort") and number and number not in used:
            port["nodePort"] = number


# --- printing ---------------------------------------------------------------------------------------------------


def _external_ip_cell(service: v1.Service) -> str:
    spec = service.get("spec") or {}
    kind = spec.get("type")
    external = spec.get("externalIPs") or []
    if kind in ("ClusterIP", "NodePort"):
        return ",".join(external) or "<none>"
    if kind == "LoadBalancer":
        return ",".join(ingress_addresses(service) + external) or "<pending>"
    return spec.get("externalName", "") if kind == "ExternalName" else "<unknown>"


def ingress_addresses(obj: v1.Service | v1.Ingress) -> list[str]:
    """Return the addresses in ``status.loadBalancer`` of a Service or an Ingress."""
    entries = ((obj.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    return sorted({entry.get("ip") or entry.get("hostname") or "" for entry in entries} - {""})


def _ports_cell(ports: list[v1.ServicePort]) -> str:
    def format_port(port: v1.ServicePort) -> str:
        node_port = f":{port['nodePort']}" if port.get("nodePort") else ""
        return f"{port.get('port', 0)}{node_port}/{port.get('protocol', '')}"

    return ",".join(map(format_port, ports))
