"""The describer for NetworkPolicies."""

from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.formatting import selector_text
from minik8s.cli.describers.writer import PrefixWriter, parse_time
from minik8s.cli.util.session import Session

#: A policy type -> the field of a rule that lists its peers, and what such a peer is.
_DIRECTIONS = {"Ingress": ("from", "source"), "Egress": ("to", "destination")}
_SELECTORS = {"namespaceSelector": "NamespaceSelector", "podSelector": "PodSelector"}


async def describe_network_policy(session: Session, policy: Object, writer: PrefixWriter) -> None:
    spec = policy["spec"]
    types = spec.get("policyTypes") or []
    created = parse_time(policy["metadata"].get("creationTimestamp"))
    writer.heading(policy)
    writer.line(0, "Created on:", created and created.astimezone().strftime("%Y-%m-%d %H:%M:%S %z %Z"))
    writer.labels_and_annotations(policy["metadata"])
    writer.line(0, "Spec:")
    selector = spec.get("podSelector") or {}
    scope = "" if any(selector.values()) else " (Allowing the specific traffic to all pods in this namespace)"
    writer.line(1, f"PodSelector:     {selector_text(selector)}{scope}")
    for policy_type, (field, role) in _DIRECTIONS.items():
        direction = policy_type.lower()
        if policy_type not in types:
            writer.line(1, f"Not affecting {direction} traffic")
            continue
        writer.line(1, f"Allowing {direction} traffic:")
        rules = spec.get(direction) or []
        if not rules:
            writer.line(2, f"<none> (Selected pods are isolated for {direction} connectivity)")
        for number, rule in enumerate(rules):
            if number:
                writer.line(2, "----------")
            _ports(writer, rule.get("ports") or [])
            _peers(writer, field.capitalize(), role, rule.get(field) or [])
    writer.line(1, f"Policy Types: {', '.join(types) or '<none>'}")


def _ports(writer: PrefixWriter, ports: list[Object]) -> None:
    if not ports:
        writer.line(2, "To Port: <any> (traffic allowed to all ports)")
    for port in ports:
        number = port.get("port", "<nil>")
        text = f"To Port Range: {number}-{port['endPort']}" if "endPort" in port else f"To Port: {number}"
        writer.line(2, f"{text}/{port.get('protocol', 'TCP')}")


def _peers(writer: PrefixWriter, title: str, role: str, peers: list[Object]) -> None:
    if not peers:
        writer.line(2, f"{title}: <any> (traffic not restricted by {role})")
    for peer in peers:
        writer.line(2, f"{title}:")
        for field, name in _SELECTORS.items():
            if field in peer:
                writer.line(3, f"{name}: {selector_text(peer[field])}")
        if block := peer.get("ipBlock"):
            writer.line(3, "IPBlock:")
            writer.line(4, f"CIDR: {block['cidr']}")
            writer.line(4, f"Except: {', '.join(block.get('except') or [])}")
