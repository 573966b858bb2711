"""The strategy of Services: sets their defaults, validates them, and prints their table rows. Upstream:
``pkg/registry/core/service``.

The ``allocators`` package assigns ClusterIPs and node ports, and ``service_rules`` says which of them a Service
needs. On an update, this module keeps those that the Service still needs.
"""

from typing import Any

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry import objectmeta
from minik8s.apiserver.registry.address_rules import warn_of_cidr, warn_of_ip
from minik8s.apiserver.registry.kinds import service_families, service_rules
from minik8s.apiserver.registry.kinds.service_rules import (
    externally_accessible,
    wants_health_check_port,
    wants_node_ports,
)
from minik8s.apiserver.registry.kinds.templated import labels_cell
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_AFFINITY_SECONDS = 10800


# --- strategy ---------------------------------------------------------------------------------------------------


class ServiceStrategy(Strategy):
    has_status = True
    allow_create_on_update = True
    selectable = ("spec.clusterIP", "spec.type")
    columns = (
        NAME,
        Column("Type", at("spec.type"), description="ClusterIP, NodePort, LoadBalancer or ExternalName."),
        Column("Cluster-IP", at("spec", {}, lambda spec: (spec.get("clusterIPs") or [spec.get("clusterIP")])[0] or "<none>"),
               description="The virtual address inside the cluster."),
        Column("External-IP", lambda obj, now: _external_ip(obj), description="The addresses for traffic from outside."),
        Column("Port(s)", at("spec.ports", (), lambda ports: _ports_cell(ports) or "<none>"),
               description="The ports, with node ports and protocols."),
        AGE,
        Column("Selector", at("spec.selector", None, labels_cell), description="The labels of the pods behind the Service.", priority=1),
    )  # fmt: skip

    def __init__(self, resource: Resource, families: tuple[str, ...] = ("IPv4",)) -> None:
        """Create the strategy for a cluster whose Services can use the IP ``families``, the primary first."""
        super().__init__(resource)
        self.families = families

    def validate_name(self, name: str, prefix: bool) -> list[str]:
        return names.dns1123_label(names.mask_trailing_dash(name) if prefix else name)

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("sessionAffinity"):
            spec["sessionAffinity"] = "None"
        if spec["sessionAffinity"] == "None":
            spec.pop("sessionAffinityConfig", None)
        elif spec["sessionAffinity"] == "ClientIP":
            config = spec.setdefault("sessionAffinityConfig", {}).setdefault("clientIP", {})
            config.setdefault("timeoutSeconds", _AFFINITY_SECONDS)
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

    def prepare_for_create(self, obj: Object) -> None:
        obj["status"] = {"loadBalancer": {}}
        _normalize_cluster_ips(obj["spec"], None)
        self._settle_families(obj, None)

    def prepare_for_update(self, new: Object, old: Object) -> None:
        new["status"] = old.get("status") or {"loadBalancer": {}}
        spec = new["spec"]
        before = old["spec"]
        if spec["type"] != "LoadBalancer":
            new["status"] = {**new["status"], "loadBalancer": {}}
        _normalize_cluster_ips(spec, before)
        _drop_type_dependent(spec, before)
        _keep_allocated(spec, before)
        self._settle_families(new, before)

    def _settle_families(self, obj: Object, before: Object | None) -> None:
        """Default the Service's IP families. As upstream, errors in them are raised before any other validation."""
        if found := service_families.init_ip_families(obj["spec"], before, self.families):
            self._raise_if_invalid(obj, found)

    def rules(self, obj: Object) -> list[FieldError]:
        return service_rules.validate_service(obj)

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        found = objectmeta.validate_update(new["metadata"], old["metadata"])
        return found + service_rules.validate_update(new["spec"], old["spec"]) + self.rules(new)

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        spec = obj["spec"]
        found = []
        fields = {
            f"{name}[{i}]": address
            for name in ("clusterIPs", "externalIPs")
            for i, address in enumerate(spec.get(name) or ())
        }
        for field, address in {**fields, "loadBalancerIP": spec.get("loadBalancerIP")}.items():
            if address and address != "None":
                found += warn_of_ip(address, f"spec.{field}")
        for i, cidr in enumerate(spec.get("loadBalancerSourceRanges") or ()):
            found += warn_of_cidr(cidr.strip(), f"spec.loadBalancerSourceRanges[{i}]")
        if spec.get("clusterIP") == "None" and spec.get("sessionAffinity") == "ClientIP":
            found.append("spec.SessionAffinity is ignored for headless services")
        alias = spec["type"] == "ExternalName"
        if alias and spec.get("externalIPs"):
            found.append('spec.externalIPs is ignored when spec.type is "ExternalName"')
        if not alias and spec.get("externalName"):
            found.append('spec.externalName is ignored when spec.type is not "ExternalName"')
        return found

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        return service_rules.validate_balancer(new["status"].get("loadBalancer") or {}, new["spec"])

    def selectable_fields(self, obj: Object) -> dict[str, str]:
        spec = obj.get("spec") or {}
        fields = super().selectable_fields(obj)
        return {**fields, "spec.clusterIP": spec.get("clusterIP", ""), "spec.type": spec.get("type", "")}


# --- allocation on updates --------------------------------------------------------------------------------------


def _normalize_cluster_ips(spec: Object, before: Object | None) -> None:
    """Synchronise ``clusterIP`` with the first of ``clusterIPs``; old clients set only the former."""
    single = spec.get("clusterIP")
    many = spec.get("clusterIPs")
    if before is None:
        if single and not many:
            spec["clusterIPs"] = [single]
        return
    had = before.get("clusterIP")
    had_many = before.get("clusterIPs")
    if single != had and many == had_many:
        if single:
            spec["clusterIPs"] = [single]
        elif had:
            spec.pop("clusterIPs", None)
    elif single and not many:
        spec["clusterIPs"] = [single]


def _drop_type_dependent(spec: Object, before: Object) -> None:
    """Clear the fields that only applied to the Service's old type, unless the client changed them in the same update."""
    if _leaves(spec, before, lambda s: s.get("type") != "ExternalName") and _same(
        spec, before, "clusterIP", "clusterIPs"
    ):
        for field in ("clusterIP", "clusterIPs"):
            spec.pop(field, None)
    for field in ("ipFamilies", "ipFamilyPolicy", "internalTrafficPolicy"):
        if _leaves(spec, before, lambda s: s.get("type") != "ExternalName") and _same(spec, before, field):
            spec.pop(field, None)
    if _leaves(spec, before, wants_node_ports) and _node_ports(spec) <= _node_ports(before):
        for port in spec.get("ports") or ():
            port.pop("nodePort", None)
    if _leaves(spec, before, wants_health_check_port) and _same(spec, before, "healthCheckNodePort"):
        spec.pop("healthCheckNodePort", None)
    is_balancer = lambda s: s.get("type") == "LoadBalancer"  # noqa: E731
    for field in ("allocateLoadBalancerNodePorts", "loadBalancerClass"):
        if _leaves(spec, before, is_balancer) and _same(spec, before, field):
            spec.pop(field, None)
    if _leaves(spec, before, externally_accessible) and _same(spec, before, "externalTrafficPolicy"):
        spec.pop("externalTrafficPolicy", None)


def _leaves(spec: Object, before: Object, needs: Any) -> bool:
    return bool(needs(before)) and not needs(spec)


def _same(spec: Object, before: Object, *fields: str) -> bool:
    return all(spec.get(f) == before.get(f) for f in fields)


def _node_ports(spec: Object) -> set[int]:
    return {p["nodePort"] for p in spec.get("ports") or () if p.get("nodePort")}


def _keep_allocated(spec: Object, before: Object) -> None:
    """Copy the allocated addresses and ports from the old spec where an update omits them."""
    if "ExternalName" not in (spec.get("type"), before.get("type")):
        if not spec.get("clusterIP") and before.get("clusterIP"):
            spec["clusterIP"] = before["clusterIP"]
        if not spec.get("clusterIPs") and spec.get("clusterIP") == before.get("clusterIP") and before.get("clusterIPs"):
            spec["clusterIPs"] = list(before["clusterIPs"])
    if wants_node_ports(spec) and wants_node_ports(before):
        _keep_node_ports(spec, before)
    checked = wants_health_check_port(spec) and wants_health_check_port(before)
    if checked and not spec.get("healthCheckNodePort") and before.get("healthCheckNodePort"):
        spec["healthCheckNodePort"] = before["healthCheckNodePort"]


def _keep_node_ports(spec: Object, before: Object) -> None:
    had = {p.get("name", ""): p.get("nodePort") for p in before.get("ports") or ()}
    used = _node_ports(spec)
    for port in spec.get("ports") or ():
        number = had.get(port.get("name", ""))
        if not port.get("nodePort") and number and number not in used:
            port["nodePort"] = number


# --- printing ---------------------------------------------------------------------------------------------------


def _external_ip(service: Object) -> str:
    spec = service.get("spec") or {}
    kind = spec.get("type")
    external = spec.get("externalIPs") or []
    if kind in ("ClusterIP", "NodePort"):
        return ",".join(external) or "<none>"
    if kind == "LoadBalancer":
        return ",".join(ingress_addresses(service) + external) or "<pending>"
    return spec.get("externalName", "") if kind == "ExternalName" else "<unknown>"


def ingress_addresses(obj: Object) -> list[str]:
    """Return the addresses in ``status.loadBalancer`` of a Service or an Ingress."""
    points = ((obj.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    return sorted({p.get("ip") or p.get("hostname") or "" for p in points} - {""})


def _ports_cell(ports: list[Object]) -> str:
    def one(port: Object) -> str:
        node_port = f":{port['nodePort']}" if port.get("nodePort") else ""
        return f"{port.get('port', 0)}{node_port}/{port.get('protocol', '')}"

    return ",".join(map(one, ports))
