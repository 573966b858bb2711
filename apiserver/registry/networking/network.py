"""The strategies of NetworkPolicies, ServiceCIDRs and IPAddresses."""

import ipaddress
from collections.abc import Iterator
from typing import override

from minik8s.api.validation import objectmeta
from minik8s.api.validation.address_rules import validate_cidr, validate_ip, warn_of_cidr
from minik8s.api.validation.objectmeta import IMMUTABLE
from minik8s.api.validation.rules import Field, Items, Table
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value, not_supported, required
from minik8s.apimachinery.selectors import validate_label_selector
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy
from minik8s.apiserver.registry.templated import selector_cell

_DIRECTIONS = ("Ingress", "Egress")
_POLICY_PROTOCOLS = ("TCP", "UDP", "SCTP")


# --- NetworkPolicy ----------------------------------------------------------------------------------------------


type _Rule = v1.NetworkPolicyIngressRule | v1.NetworkPolicyEgressRule


class NetworkPolicyStrategy(Strategy[v1.NetworkPolicy]):
    has_generation = True
    columns = (
        NAME,
        Column(
            "Pod-Selector",
            at("spec.podSelector", {}, selector_cell),
            description="The pods that the policy applies to.",
        ),
        AGE,
    )

    @override
    def default(self, obj: v1.NetworkPolicy) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("podSelector", {})
        if not spec.get("policyTypes"):
            spec["policyTypes"] = ["Ingress", "Egress"] if spec.get("egress") else ["Ingress"]
        for rule in (*(spec.get("ingress") or ()), *(spec.get("egress") or ())):
            for port in rule.get("ports") or ():
                port.setdefault("protocol", "TCP")

    @override
    def rules(self, obj: v1.NetworkPolicy) -> list[FieldError]:
        spec = obj["spec"]
        errors = validate_label_selector(spec.get("podSelector"), "spec.podSelector")
        for rule, path, peers, peers_path in _rules(spec):
            for i, port in enumerate(rule.get("ports") or ()):
                errors += _validate_policy_port(port, f"{path}.ports[{i}]")
            errors += _validate_peers(peers, peers_path)
        kinds = spec.get("policyTypes") or ()
        if len(kinds) > len(_DIRECTIONS):
            return [*errors, invalid_value("spec.policyTypes", kinds, "may not specify more than two policyTypes")]
        return errors + Items("policyTypes", choices=_DIRECTIONS)(spec, "spec")

    @override
    def warnings(self, obj: v1.NetworkPolicy, old: v1.NetworkPolicy | None = None) -> list[str]:
        warnings = []
        for block, path in _ip_blocks(obj):
            warnings += warn_of_cidr(block["cidr"], f"{path}.cidr")
            for i, excepted in enumerate(block.get("except") or ()):
                warnings += warn_of_cidr(excepted, f"{path}.except[{i}]")
        return warnings


def _ip_blocks(policy: v1.NetworkPolicy) -> Iterator[tuple[v1.IPBlock, str]]:
    """Yield each ``ipBlock`` of a NetworkPolicy with its field path."""
    for _, _, peers, path in _rules(policy["spec"]):
        for i, peer in enumerate(peers):
            if "ipBlock" in peer:
                yield peer["ipBlock"], f"{path}[{i}].ipBlock"


def _rules(spec: v1.NetworkPolicySpec) -> Iterator[tuple[_Rule, str, list[v1.NetworkPolicyPeer], str]]:
    """Yield each rule and its path, with its peers and their path."""
    for i, ingress in enumerate(spec.get("ingress") or ()):
        yield ingress, f"spec.ingress[{i}]", ingress.get("from") or [], f"spec.ingress[{i}].from"
    for i, egress in enumerate(spec.get("egress") or ()):
        yield egress, f"spec.egress[{i}]", egress.get("to") or [], f"spec.egress[{i}].to"


def _validate_peers(peers: list[v1.NetworkPolicyPeer], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for i, peer in enumerate(peers):
        item_path = f"{path}[{i}]"
        for kind in ("podSelector", "namespaceSelector"):
            errors += validate_label_selector(peer.get(kind), f"{item_path}.{kind}")
        if "ipBlock" in peer:
            errors += _validate_ip_block(peer["ipBlock"], f"{item_path}.ipBlock")
        peer_kinds = [k for k in ("podSelector", "namespaceSelector", "ipBlock") if k in peer]
        if not peer_kinds:
            errors.append(required(item_path, "must specify a peer"))
        elif "ipBlock" in peer_kinds and len(peer_kinds) > 1:
            errors.append(forbidden_field(item_path, "may not specify both ipBlock and another peer"))
    return errors


def _validate_policy_port(port: v1.NetworkPolicyPort, path: str) -> list[FieldError]:
    """Validate a rule's port: a name, a number, or a range from ``port`` to ``endPort``."""
    errors: list[FieldError] = []
    number = port.get("port")
    end_port = port.get("endPort")
    if port.get("protocol", "TCP") not in _POLICY_PROTOCOLS:
        errors.append(not_supported(f"{path}.protocol", port["protocol"], _POLICY_PROTOCOLS))
    if isinstance(number, int):
        errors += [invalid_value(f"{path}.port", number, problem) for problem in names.port_number(number)]
        if end_port is not None:
            if end_port < number:
                errors.append(invalid_value(f"{path}.endPort", end_port, "must be greater than or equal to `port`"))
            errors += [invalid_value(f"{path}.endPort", end_port, problem) for problem in names.port_number(end_port)]
        return errors
    if end_port is not None:
        why = "is not specified" if number is None else "is non-numeric"
        errors.append(invalid_value(f"{path}.endPort", end_port, f"may not be specified when `port` {why}"))
    if number is not None:
        errors += [invalid_value(f"{path}.port", number, problem) for problem in names.port_name(number)]
    return errors


def _validate_ip_block(block: v1.IPBlock, path: str) -> list[FieldError]:
    if not block.get("cidr"):
        return [required(f"{path}.cidr")]
    errors = validate_cidr(block["cidr"], f"{path}.cidr")
    if errors:
        return errors
    network = ipaddress.ip_network(block["cidr"], strict=False)
    for i, text in enumerate(block.get("except") or ()):
        item_path = f"{path}.except[{i}]"
        if cidr_errors := validate_cidr(text, item_path):
            errors += cidr_errors
            continue
        excepted = ipaddress.ip_interface(text)
        if excepted.ip not in network or excepted.network.prefixlen <= network.prefixlen:
            errors.append(invalid_value(item_path, text, "must be a strict subset of `cidr`"))
    return errors


# --- addresses --------------------------------------------------------------------------------------------------


class ServiceCIDRStrategy(Strategy[v1.ServiceCIDR]):
    has_status = True
    columns = (
        NAME,
        Column("CIDRs", at("spec.cidrs", (), ",".join), description="The address ranges for Services."),
        AGE,
    )

    @override
    def prepare_for_status_update(self, new: v1.ServiceCIDR, old: v1.ServiceCIDR) -> None:
        super().prepare_for_status_update(new, old)
        objectmeta.keep_for_status(new["metadata"], old["metadata"])

    @override
    def rules(self, obj: v1.ServiceCIDR) -> list[FieldError]:
        return _validate_cidrs((obj.get("spec") or {}).get("cidrs") or [])

    @override
    def validate_update(self, new: v1.ServiceCIDR, old: v1.ServiceCIDR) -> list[FieldError]:
        """Validate an update. The CIDRs are immutable, except that a second one may be added for dual-stack."""
        errors = objectmeta.validate_update(new["metadata"], old["metadata"])
        new_cidrs = (new.get("spec") or {}).get("cidrs") or []
        old_cidrs = (old.get("spec") or {}).get("cidrs") or []
        adds_family = len(old_cidrs) == 1 and len(new_cidrs) == 2
        if len(new_cidrs) != len(old_cidrs) and not adds_family:
            return [*errors, invalid_value("spec.cidrs", new_cidrs or None, IMMUTABLE)]
        for i, cidr in enumerate(old_cidrs):
            if new_cidrs[i] != cidr:
                errors.append(invalid_value(f"spec.cidrs[{i}]", new_cidrs[i], IMMUTABLE))
        if adds_family:
            errors += _validate_cidrs(new_cidrs)
        return errors


def _validate_cidrs(cidrs: list[str]) -> list[FieldError]:
    if not cidrs:
        return [required("spec.cidrs", "at least one CIDR required")]
    if len(cidrs) > 2:
        return [invalid_value("spec.cidrs", {"cidrs": list(cidrs)}, "may only hold up to 2 values")]
    errors: list[FieldError] = []
    for i, cidr in enumerate(cidrs):
        errors += _validate_canonical_cidr(cidr, f"spec.cidrs[{i}]")
    if not errors and len({ipaddress.ip_network(c).version for c in cidrs}) < len(cidrs):
        detail = "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"
        errors.append(invalid_value("spec.cidrs", cidrs, detail))
    return errors


def _validate_canonical_cidr(cidr: str, path: str) -> list[FieldError]:
    errors = validate_cidr(cidr, path)
    if errors:
        return errors
    canonical = str(ipaddress.ip_network(cidr))
    return [] if cidr == canonical else [invalid_value(path, cidr, f'must be in canonical form ("{canonical}")')]


def _parent_cell(parent: v1.ParentReference) -> str:
    resource = ".".join(parent[field] for field in ("resource", "group") if parent.get(field))
    return "/".join(part for part in (resource, parent.get("namespace"), parent.get("name")) if part)


_PARENT = Table(
    Field("group", form=names.dns1123_subdomain),
    Field("resource", need=True, form=names.path_segment_name),
    Field("name", need=True, form=names.path_segment_name),
    Field("namespace", form=names.path_segment_name),
)


class IPAddressStrategy(Strategy[v1.IPAddress]):
    columns = (
        NAME,
        Column("ParentRef", at("spec.parentRef", {}, _parent_cell), description="The object that has the address."),
        AGE,
    )

    @override
    def rules(self, obj: v1.IPAddress) -> list[FieldError]:
        parent = (obj.get("spec") or {}).get("parentRef")
        if parent is None:
            return [required("spec.parentRef")]
        return _PARENT(parent, "spec.parentRef")

    @override
    def validate_name(self, name: str, prefix: bool) -> list[str]:
        if ip_errors := validate_ip(name, ""):
            return [ip_errors[0].detail]
        canonical = str(ipaddress.ip_address(name))
        return [] if name == canonical else [f'must be in canonical form ("{canonical}")']

    @override
    def validate_update(self, new: v1.IPAddress, old: v1.IPAddress) -> list[FieldError]:
        errors = objectmeta.validate_update(new["metadata"], old["metadata"])
        return errors + self.immutable(new, old, "spec.parentRef")
