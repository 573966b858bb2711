"""The strategies of NetworkPolicies, ServiceCIDRs and IPAddresses."""

import ipaddress
from collections.abc import Iterator

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value, not_supported, required
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import validate_label_selector
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry import objectmeta
from minik8s.apiserver.registry.address_rules import validate_cidr, validate_ip, warn_of_cidr
from minik8s.apiserver.registry.kinds.templated import selector_cell
from minik8s.apiserver.registry.objectmeta import IMMUTABLE
from minik8s.apiserver.registry.rules import Field, Items, Table, unchanged
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_DIRECTIONS = ("Ingress", "Egress")
_POLICY_PROTOCOLS = ("TCP", "UDP", "SCTP")


# --- NetworkPolicy ----------------------------------------------------------------------------------------------


class NetworkPolicyStrategy(Strategy):
    has_generation = True
    columns = (
        NAME,
        Column("Pod-Selector", at("spec.podSelector", {}, selector_cell), description="The pods that the policy applies to."),
        AGE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("podSelector", {})
        if not spec.get("policyTypes"):
            spec["policyTypes"] = ["Ingress", "Egress"] if spec.get("egress") else ["Ingress"]
        for rule in (*(spec.get("ingress") or ()), *(spec.get("egress") or ())):
            for port in rule.get("ports") or ():
                port.setdefault("protocol", "TCP")

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj["spec"]
        found = validate_label_selector(spec.get("podSelector"), "spec.podSelector")
        for direction, peers in (("ingress", "from"), ("egress", "to")):
            for i, rule in enumerate(spec.get(direction) or ()):
                found += _policy_rule(rule, peers, f"spec.{direction}[{i}]")
        kinds = spec.get("policyTypes") or ()
        if len(kinds) > len(_DIRECTIONS):
            return [*found, invalid_value("spec.policyTypes", kinds, "may not specify more than two policyTypes")]
        return found + Items("policyTypes", choices=_DIRECTIONS)(spec, "spec")

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        found = []
        for block, path in _blocks(obj):
            found += warn_of_cidr(block["cidr"], f"{path}.cidr")
            for i, part in enumerate(block.get("except") or ()):
                found += warn_of_cidr(part, f"{path}.except[{i}]")
        return found


def _blocks(policy: Object) -> Iterator[tuple[Object, str]]:
    """Yield each ``ipBlock`` of a NetworkPolicy with its field path."""
    for direction, peers in (("ingress", "from"), ("egress", "to")):
        for i, rule in enumerate(policy["spec"].get(direction) or ()):
            for j, peer in enumerate(rule.get(peers) or ()):
                if "ipBlock" in peer:
                    yield peer["ipBlock"], f"spec.{direction}[{i}].{peers}[{j}].ipBlock"


def _policy_rule(rule: Object, peers: str, path: str) -> list[FieldError]:
    found: list[FieldError] = []
    for i, port in enumerate(rule.get("ports") or ()):
        found += _policy_port(port, f"{path}.ports[{i}]")
    for i, peer in enumerate(rule.get(peers) or ()):
        where = f"{path}.{peers}[{i}]"
        for kind in ("podSelector", "namespaceSelector"):
            found += validate_label_selector(peer.get(kind), f"{where}.{kind}")
        if "ipBlock" in peer:
            found += _ip_block(peer["ipBlock"], f"{where}.ipBlock")
        given = [k for k in ("podSelector", "namespaceSelector", "ipBlock") if k in peer]
        if not given:
            found.append(required(where, "must specify a peer"))
        elif "ipBlock" in given and len(given) > 1:
            found.append(forbidden_field(where, "may not specify both ipBlock and another peer"))
    return found


def _policy_port(port: Object, path: str) -> list[FieldError]:
    found: list[FieldError] = []
    number = port.get("port")
    last = port.get("endPort")
    if port.get("protocol", "TCP") not in _POLICY_PROTOCOLS:
        found.append(not_supported(f"{path}.protocol", port["protocol"], _POLICY_PROTOCOLS))
    if isinstance(number, int):
        found += [invalid_value(f"{path}.port", number, p) for p in names.port_number(number)]
        if last is not None:
            if last < number:
                found.append(invalid_value(f"{path}.endPort", last, "must be greater than or equal to `port`"))
            found += [invalid_value(f"{path}.endPort", last, p) for p in names.port_number(last)]
        return found
    if last is not None:
        why = "is not specified" if number is None else "is non-numeric"
        found.append(invalid_value(f"{path}.endPort", last, f"may not be specified when `port` {why}"))
    if number is not None:
        found += [invalid_value(f"{path}.port", number, p) for p in names.port_name(number)]
    return found


def _ip_block(block: Object, path: str) -> list[FieldError]:
    if not block.get("cidr"):
        return [required(f"{path}.cidr")]
    found = validate_cidr(block["cidr"], f"{path}.cidr")
    if found:
        return found
    whole = ipaddress.ip_network(block["cidr"], strict=False)
    for i, text in enumerate(block.get("except") or ()):
        where = f"{path}.except[{i}]"
        bad = validate_cidr(text, where)
        found += bad
        if bad:
            continue
        part = ipaddress.ip_interface(text)
        if part.ip not in whole or part.network.prefixlen <= whole.prefixlen:
            found.append(invalid_value(where, text, "must be a strict subset of `cidr`"))
    return found


# --- addresses --------------------------------------------------------------------------------------------------


class ServiceCIDRStrategy(Strategy):
    has_status = True
    columns = (
        NAME,
        Column("CIDRs", at("spec.cidrs", (), ",".join), description="The address ranges for Services."),
        AGE,
    )  # fmt: skip

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        super().prepare_for_status_update(new, old)
        objectmeta.keep_for_status(new["metadata"], old["metadata"])

    def rules(self, obj: Object) -> list[FieldError]:
        return _cidrs((obj.get("spec") or {}).get("cidrs") or [])

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        text = "no Service in this cluster gets an address of a further ServiceCIDR: only --service-cluster-ip-range is used"
        return [] if obj["metadata"].get("name") == "kubernetes" else [text]

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        found = objectmeta.validate_update(new["metadata"], old["metadata"])
        wanted, had = ((o.get("spec") or {}).get("cidrs") or [] for o in (new, old))
        if len(wanted) != len(had) and (len(had), len(wanted)) != (1, 2):
            return [*found, invalid_value("spec.cidrs", wanted or None, IMMUTABLE)]
        for i, cidr in enumerate(had):
            if wanted[i] != cidr:
                found.append(invalid_value(f"spec.cidrs[{i}]", wanted[i], IMMUTABLE))
        return found + (_cidrs(wanted) if len(wanted) != len(had) else [])


def _cidrs(cidrs: list[str]) -> list[FieldError]:
    if not cidrs:
        return [required("spec.cidrs", "at least one CIDR required")]
    if len(cidrs) > 2:
        return [invalid_value("spec.cidrs", {"cidrs": list(cidrs)}, "may only hold up to 2 values")]
    found = [e for i, c in enumerate(cidrs) for e in _canonical_cidr(c, f"spec.cidrs[{i}]")]
    if not found and len({ipaddress.ip_network(c).version for c in cidrs}) < len(cidrs):
        detail = "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"
        found.append(invalid_value("spec.cidrs", cidrs, detail))
    return found


def _canonical_cidr(cidr: str, path: str) -> list[FieldError]:
    found = validate_cidr(cidr, path)
    if found:
        return found
    canonical = str(ipaddress.ip_network(cidr))
    return [] if cidr == canonical else [invalid_value(path, cidr, f'must be in canonical form ("{canonical}")')]


def _parent(parent: Object) -> str:
    resource, *others = (
        ".".join(parent[f] for f in ("resource", "group") if parent.get(f)), parent.get("namespace"), parent.get("name"),
    )  # fmt: skip
    return "/".join(part for part in (resource, *others) if part)


_PARENT = Table(
    Field("group", form=names.dns1123_subdomain),
    Field("resource", need=True, form=names.path_segment_name),
    Field("name", need=True, form=names.path_segment_name),
    Field("namespace", form=names.path_segment_name),
)


class IPAddressStrategy(Strategy):
    columns = (
        NAME,
        Column("ParentRef", at("spec.parentRef", {}, _parent), description="The object that has the address."),
        AGE,
    )  # fmt: skip

    def rules(self, obj: Object) -> list[FieldError]:
        parent = (obj.get("spec") or {}).get("parentRef")
        if parent is None:
            return [required("spec.parentRef")]
        return _PARENT(parent, "spec.parentRef")

    def validate_name(self, name: str, prefix: bool) -> list[str]:
        if wrong := validate_ip(name, ""):
            return [wrong[0].detail]
        canonical = str(ipaddress.ip_address(name))
        return [] if name == canonical else [f'must be in canonical form ("{canonical}")']

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        found = objectmeta.validate_update(new["metadata"], old["metadata"])
        return found + unchanged(new.get("spec") or {}, old.get("spec") or {}, "spec", "parentRef")
