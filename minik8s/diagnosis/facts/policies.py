"""Evaluates NetworkPolicies for one connection.

The proxy compiles the same semantics into address ranges (:mod:`proxy.policies.selection`); a test compares them.
"""

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address, ip_network
from typing import NamedTuple, override

from minik8s.api.policies import standins
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import podspec
from minik8s.diagnosis.model import Ref

INGRESS = "ingress"
EGRESS = "egress"
DNS_PORT = 53
_PEERS = {INGRESS: "from", EGRESS: "to"}
_NAME_LABEL = "kubernetes.io/metadata.name"
#: The labels of each namespace, by its name.
type Namespaces = Mapping[str, Mapping[str, str]]


class Peer(NamedTuple):
    """One end of a connection: a pod, or something else that is known by its address alone. ``ip`` may be unknown.

    ``stand_ins`` are the pods that selectors take the built-in Ingress controller for.
    """

    name: str
    ip: str = ""
    pod: Object | None = None
    stand_ins: tuple[standins.StandIn, ...] = ()

    @override
    def __hash__(self) -> int:
        return hash((self.name, self.ip))

    @classmethod
    def for_pod(cls, pod: Object) -> Peer:
        """Return the end that is a pod."""
        return cls(str(Ref.from_object(pod)), (pod.get("status") or {}).get("podIP", ""), pod)

    @property
    def ref(self) -> Ref | None:
        """The pod's reference, if this is a pod."""
        return Ref.from_object(self.pod) if self.pod else None


class Connection(NamedTuple):
    """A connection as policies see it: to the pod behind a Service, and to that pod's port."""

    source: Peer
    target: Peer
    port: int
    protocol: str = "TCP"

    def ends(self, direction: str) -> tuple[Peer, Peer]:
        """Return the end whose policies apply in a direction, and then the other."""
        return (self.target, self.source) if direction == INGRESS else (self.source, self.target)


def dns_server(ip: str = "") -> Peer:
    """Return the cluster's DNS server as policies see it: a pod of kube-system with upstream's label and ports."""
    protocols = {"dns": "UDP", "dns-tcp": "TCP"}
    ports = [{"name": name, "containerPort": DNS_PORT, "protocol": protocol} for name, protocol in protocols.items()]
    metadata = {"name": "kube-dns", "namespace": "kube-system", "labels": {"k8s-app": "kube-dns"}}
    return Peer("the DNS server", ip, {"kind": "Pod", "metadata": metadata, "spec": {"containers": [{"ports": ports}]}})


def selects(policy: Object, pod: Object) -> bool:
    """Return whether a policy applies to a pod. None applies to one on its node's network."""
    same_namespace = meta.namespace(policy) == meta.namespace(pod)
    selector = from_label_selector(policy["spec"].get("podSelector") or {})
    return same_namespace and not pod["spec"].get("hostNetwork") and selector.matches(meta.labels(pod))


def isolating(policies: Sequence[Object], pod: Object, direction: str) -> list[Object]:
    """Return the policies that limit a pod's traffic in one direction."""
    return [p for p in policies if direction.title() in (p["spec"].get("policyTypes") or ()) and selects(p, pod)]


def rules(policies: Sequence[Object], direction: str) -> Iterator[tuple[Object, int, Object]]:
    """Yield each rule of a direction with its policy and its index."""
    for policy in policies:
        yield from ((policy, index, rule) for index, rule in enumerate(policy["spec"].get(direction) or ()))


def peers(policies: Sequence[Object], direction: str) -> Iterator[tuple[str, Object, Object]]:
    """Yield the field, the rule and the value of each entry of ``from`` or ``to``."""
    for _, index, rule in rules(policies, direction):
        for number, peer in enumerate(rule.get(_PEERS[direction]) or ()):
            yield f"spec.{direction}[{index}].{_PEERS[direction]}[{number}]", rule, peer


def needs_namespaces(policies: Sequence[Object], direction: str) -> bool:
    """Return whether a rule selects namespaces by more than their name, so that their labels must be read."""
    spaces = (from_label_selector(peer.get("namespaceSelector") or {}) for _, _, peer in peers(policies, direction))
    return any(requirement.key != _NAME_LABEL for selector in spaces for requirement in selector.requirements)


def blocks(policies: Sequence[Object], direction: str, connection: Connection) -> list[str]:
    """Return the ipBlocks of the rules for the connection's port. With any, the other end's address matters."""
    fitting = (peer for _, rule, peer in peers(policies, direction) if has_port(rule, connection))
    return [peer["ipBlock"]["cidr"] for peer in fitting if peer.get("ipBlock")]


def has_port(rule: Object, connection: Connection) -> bool:
    """Return whether a rule covers the connection's port and protocol."""
    target = connection.target.pod
    declared = podspec.ports(target) if target else []
    called = (connection.protocol, connection.port)
    names = {p.get("name") for p in declared if (p.get("protocol", "TCP"), p["containerPort"]) == called}
    for entry in rule.get("ports") or ():
        if entry.get("protocol", "TCP") == connection.protocol:
            port = entry.get("port")
            if port is None or port in names:
                return True
            if isinstance(port, int) and port <= connection.port <= (entry.get("endPort") or port):
                return True
    return not rule.get("ports")


def _labels_of(namespace: str, namespaces: Namespaces) -> Mapping[str, str]:
    return namespaces.get(namespace) or {_NAME_LABEL: namespace}


def _mismatch(entry: Object, home: str, other: Peer, namespaces: Namespaces) -> str:
    """Return why one entry of ``from`` or ``to``, in a policy of the namespace ``home``, does not match; or ""."""
    if block := entry.get("ipBlock"):
        networks = [block["cidr"], *(block.get("except") or ())]
        inside = [bool(other.ip) and ip_address(other.ip) in ip_network(each, strict=False) for each in networks]
        return "" if inside[0] and not any(inside[1:]) else f"{other.name} has the address {other.ip or 'of a pod'}"
    if other.stand_ins:
        namespaces = standins.with_namespaces(namespaces, other.stand_ins)
        reasons = [_unselected(entry, home, other.name, s.namespace, s.labels, namespaces) for s in other.stand_ins]
        return reasons[0] if all(reasons) else ""
    if other.pod is None or other.pod["spec"].get("hostNetwork"):
        return f"{other.name} is not on the pod network, so only an ipBlock can match it"
    return _unselected(entry, home, other.name, meta.namespace(other.pod), meta.labels(other.pod), namespaces)


def _unselected(
    entry: Object, home: str, name: str, namespace: str, labels: Mapping[str, str], namespaces: Namespaces
) -> str:
    """Return why an entry's selectors do not match the pod ``name`` with this namespace and these labels; or ""."""
    if entry.get("namespaceSelector") is None:
        if namespace != home:
            return f"{name} is in namespace {namespace}, and the entry has no namespaceSelector"
    elif not from_label_selector(entry["namespaceSelector"]).matches(own := _labels_of(namespace, namespaces)):
        return f"namespace {namespace} has the labels {wording.labels(own)}"
    if not from_label_selector(entry.get("podSelector") or {}).matches(labels):
        return f"{name} has the labels {wording.labels(labels) or '(none)'}"
    return ""


def _has_peer(policy: Object, rule: Object, direction: str, other: Peer, namespaces: Namespaces) -> bool:
    entries = rule.get(_PEERS[direction]) or ()
    return not entries or any(not _mismatch(entry, meta.namespace(policy), other, namespaces) for entry in entries)


def allowing(
    policies: Sequence[Object], direction: str, connection: Connection, namespaces: Namespaces
) -> Object | None:
    """Return the first of the isolating ``policies`` that allows the connection, or None."""
    other = connection.ends(direction)[1]
    for policy, _, rule in rules(policies, direction):
        if has_port(rule, connection) and _has_peer(policy, rule, direction, other, namespaces):
            return policy
    return None


def _describe_entry(entry: Object, home: str) -> str:
    if block := entry.get("ipBlock"):
        return block["cidr"] + (f" except {', '.join(block['except'])}" if block.get("except") else "")
    chosen = str(from_label_selector(entry.get("podSelector") or {}))
    pods = f"pods with {chosen}" if chosen else "all pods"
    if entry.get("namespaceSelector") is None:
        return f"{pods} in namespace {home}"
    spaces = str(from_label_selector(entry["namespaceSelector"]))
    return f"{pods} in namespaces with {spaces}" if spaces else f"{pods} in any namespace"


def describe_rule(policy: Object, index: int, direction: str) -> str:
    """Return what one rule allows, as a sentence."""
    rule = policy["spec"][direction][index]
    entries = [_describe_entry(entry, meta.namespace(policy)) for entry in rule.get(_PEERS[direction]) or ()]
    ports = [f"{p.get('port', 'any port')}/{p.get('protocol', 'TCP')}" for p in rule.get("ports") or ()]
    others = f"{_PEERS[direction]} {' or '.join(entries) or 'anywhere'}"
    return f"{Ref.from_object(policy)} {direction}[{index}] allows {', '.join(ports) or 'all ports'} {others}"


def admits_somebody(
    policies: Sequence[Object], connection: Connection, pods: Sequence[Object], namespaces: Namespaces
) -> bool:
    """Return whether an address, or any of ``pods`` other than the target itself, may connect to the target's port."""
    for policy, _, rule in rules(policies, INGRESS):
        if has_port(rule, connection):
            if not rule.get("from") or any(entry.get("ipBlock") for entry in rule["from"]):
                return True
            # A rule for a whole namespace is no slip, even while that has no other pod.
            whole = [entry for entry in rule["from"] if from_label_selector(entry.get("podSelector") or {}).empty]
            spaces = [from_label_selector(entry.get("namespaceSelector") or {}) for entry in whole]
            if any(each.empty or any(map(each.matches, namespaces.values())) for each in spaces):
                return True
            if any(_has_peer(policy, rule, INGRESS, Peer.for_pod(pod), namespaces) for pod in pods):
                return True
    return False


class Denial(NamedTuple):
    """A connection that no rule allows, with the ``policy`` and ``field`` that come closest, and all rules in words."""

    direction: str
    connection: Connection
    policy: Object
    field: str
    rules: list[str]


def denial(policies: Sequence[Object], direction: str, connection: Connection, namespaces: Namespaces) -> Denial:
    """Describe a connection that none of the isolating ``policies`` allows."""
    other = connection.ends(direction)[1]
    lines = []
    nearest = (policies[0], f"spec.{direction}")
    for policy, index, rule in rules(policies, direction):
        lines.append(describe_rule(policy, index, direction))
        is_for_dns = {entry.get("port") for entry in rule.get("ports") or ()} == {DNS_PORT}
        if has_port(rule, connection):
            entries = rule.get(_PEERS[direction]) or ()
            reasons = (_mismatch(entry, meta.namespace(policy), other, namespaces) for entry in entries)
            lines += [f"  but {'; '.join(dict.fromkeys(reasons))}"] if other != ANYBODY else []
            nearest = (policy, f"spec.{direction}[{index}].{_PEERS[direction]}")
        elif not is_for_dns and (other == ANYBODY or _has_peer(policy, rule, direction, other, namespaces)):
            nearest = (policy, f"spec.{direction}[{index}].ports")
    return Denial(direction, connection, *nearest, lines)


def dns_denial(policies: Sequence[Object], pod: Object, server: Peer, namespaces: Namespaces) -> Denial | None:
    """Return the denial of a pod's DNS queries by the policies that isolate its egress, if they deny them."""
    query = Connection(Peer.for_pod(pod), server, DNS_PORT, "UDP")
    if not policies or allowing(policies, EGRESS, query, namespaces):
        return None
    if not server.ip and any(not cidr.endswith("/32") for cidr in blocks(policies, EGRESS, query)):
        return None
    return denial(policies, EGRESS, query, namespaces)


ANYBODY = Peer("anybody")
