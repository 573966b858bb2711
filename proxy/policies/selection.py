"""Computes the allowed ingress and egress of this node's pods from NetworkPolicies, pods and namespaces, without I/O.

As upstream specifies, a pod that no policy selects for a direction is not isolated in it; otherwise the union of its
policies' rules is allowed. hostNetwork pods count as the node: no selector matches them.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import cached_property
from ipaddress import ip_address
from typing import NamedTuple

from minik8s.apimachinery.addresses import address
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import Selector, from_label_selector
from minik8s.proxy.policies.addresses import Range, block, everywhere, merged

INGRESS = "Ingress"
EGRESS = "Egress"

#: A lower-case protocol and port ranges. Both empty: all traffic; no ranges: any port.
Ports = tuple[str, tuple[Range, ...]]
ANYTHING: Ports = ("", ())

#: What a policy lets pass in a direction: from or to which addresses, for each kind of traffic.
Allowed = dict[Ports, tuple[Range, ...]]


#: ``((name, protocol), number)``, sorted.
NamedPorts = tuple[tuple[tuple[str, str], int], ...]


class Pod(NamedTuple):
    """The fields of a pod that NetworkPolicies depend on."""

    namespace: str
    name: str
    labels: Mapping[str, str]
    node: str
    ip: str
    ports: NamedPorts = ()

    @classmethod
    def read(cls, obj: Object, family: int = 4) -> "Pod | None":
        """Extract a pod's fields, with its IP of ``family``. Return None if it has no IP, has terminated or uses
        hostNetwork.
        """
        meta = obj["metadata"]
        spec = obj["spec"]
        status = obj.get("status") or {}
        texts = [status.get("podIP"), *(entry.get("ip") for entry in status.get("podIPs") or ())]
        ip = next((found for text in texts if (found := address(text, family))), None)
        if ip is None or spec.get("hostNetwork") or status.get("phase") in ("Succeeded", "Failed"):
            return None
        sidecars = (c for c in spec.get("initContainers") or () if c.get("restartPolicy") == "Always")
        named = {
            (port["name"], port.get("protocol", "TCP").lower()): port["containerPort"]
            for container in (*spec["containers"], *sidecars)
            for port in container.get("ports") or ()
            if port.get("name")
        }
        ports = tuple(sorted(named.items()))
        return cls(meta["namespace"], meta["name"], meta.get("labels") or {}, spec.get("nodeName", ""), str(ip), ports)

    @property
    def range(self) -> Range:
        return (number := int(ip_address(self.ip))), number


class _Pods:
    """An index of the cluster's pods of one IP ``family``. Each selector is evaluated once per namespace."""

    def __init__(self, pods: Iterable[Pod], namespaces: Mapping[str, Mapping[str, str]], family: int) -> None:
        self.namespaces = namespaces
        self.family = family
        self._by_namespace: dict[str, list[Pod]] = defaultdict(list)
        for pod in pods:
            self._by_namespace[pod.namespace].append(pod)
        self._found: dict[tuple[str, Selector], list[Pod]] = {}

    def all(self) -> list[Pod]:
        return [pod for pods in self._by_namespace.values() for pod in pods]

    def select(self, namespace: str, selector: Selector) -> list[Pod]:
        key = namespace, selector
        if key not in self._found:
            self._found[key] = [pod for pod in self._by_namespace.get(namespace, ()) if selector.matches(pod.labels)]
        return self._found[key]

    def of_peer(self, peer: Object, namespace: str) -> list[Pod]:
        """Return the pods that a policy peer selects.

        Without ``namespaceSelector`` only the policy's namespace is searched; without ``podSelector`` all pods
        match.
        """
        selector = from_label_selector(peer.get("podSelector") or {})
        if peer.get("namespaceSelector") is None:
            return self.select(namespace, selector)
        spaces = from_label_selector(peer["namespaceSelector"])
        wanted = [name for name, labels in self.namespaces.items() if spaces.matches(labels)]
        return [pod for name in wanted for pod in self.select(name, selector)]


class _Rule:
    """One entry of a policy's ``ingress`` or ``egress``."""

    def __init__(self, rule: Object, peers: str, namespace: str, pods: _Pods) -> None:
        self._peers = rule.get(peers) or ()
        self.namespace = namespace
        self._pods = pods
        numbers: dict[str, list[Range]] = defaultdict(list)
        self.names: list[tuple[str, str]] = []
        self._whole: list[str] = []  # protocols for which every port is allowed
        for entry in rule.get("ports") or ():
            protocol = entry.get("protocol", "TCP").lower()
            port = entry.get("port")
            if port is None:
                self._whole.append(protocol)
            elif isinstance(port, int):
                numbers[protocol].append((port, entry.get("endPort") or port))
            else:
                self.names.append((port, protocol))
        self._numbers = {p: merged(ranges) for p, ranges in numbers.items() if p not in self._whole}
        self._any = not rule.get("ports")

    @cached_property
    def _addresses(self) -> tuple[Range, ...]:
        if not self._peers:
            return everywhere(self._pods.family)
        blocks = [b for peer in self._peers if (b := peer.get("ipBlock"))]
        found = [r for b in blocks for r in block(b["cidr"], b.get("except") or (), self._pods.family)]
        return merged([*found, *(pod.range for pod in self._peer_pods)])

    @cached_property
    def _peer_pods(self) -> list[Pod]:
        if not self._peers:
            return self._pods.all()
        return [p for peer in self._peers if not peer.get("ipBlock") for p in self._pods.of_peer(peer, self.namespace)]

    def _by_number(self) -> Iterable[tuple[Ports, tuple[Range, ...]]]:
        if self._any:
            yield ANYTHING, self._addresses
        for protocol in self._whole:
            yield (protocol, ()), self._addresses
        for protocol, ranges in self._numbers.items():
            yield (protocol, ranges), self._addresses

    def into(self, ports: Mapping[tuple[str, str], int]) -> Iterable[tuple[Ports, tuple[Range, ...]]]:
        """Yield the ports and sources that this ingress rule allows, resolving named ports against the target pod's
        ``ports``.
        """
        yield from self._by_number()
        for name in self.names:
            if name in ports:
                yield (name[1], ((ports[name], ports[name]),)), self._addresses

    def out(self) -> Iterable[tuple[Ports, tuple[Range, ...]]]:
        """Yield the ports and destinations that this egress rule allows. Named ports resolve per destination pod, never
        for an ipBlock.
        """
        found: dict[Ports, list[Range]] = defaultdict(list)
        for pod in self._peer_pods if self.names else ():
            ports = dict(pod.ports)
            for name in self.names:
                if name in ports:
                    found[name[1], ((ports[name], ports[name]),)].append(pod.range)
        return [*self._by_number(), *((kind, tuple(ranges)) for kind, ranges in found.items())]


class _Policy:
    def __init__(self, policy: Object, pods: _Pods) -> None:
        spec = policy["spec"]
        namespace = policy["metadata"]["namespace"]
        self.subjects = pods.select(namespace, from_label_selector(spec.get("podSelector") or {}))
        self.types = spec.get("policyTypes") or ([INGRESS, EGRESS] if spec.get("egress") else [INGRESS])
        self._ingress = [_Rule(rule, "from", namespace, pods) for rule in spec.get("ingress") or ()]
        self._egress = [_Rule(rule, "to", namespace, pods) for rule in spec.get("egress") or ()]
        self._into: dict[NamedPorts, Allowed] = {}

    def into(self, ports: NamedPorts) -> Allowed:
        """Return the ingress allowed to a pod with these named ports. Policies without named ports share one result."""
        key = ports if any(rule.names for rule in self._ingress) else ()
        if key not in self._into:
            self._into[key] = _sum(part for rule in self._ingress for part in rule.into(dict(key)))
        return self._into[key]

    @cached_property
    def out(self) -> Allowed:
        return _sum(part for rule in self._egress for part in rule.out())


def _sum(parts: Iterable[tuple[Ports, tuple[Range, ...]]]) -> Allowed:
    found: dict[Ports, list[Range]] = defaultdict(list)
    for kind, ranges in parts:
        found[kind].extend(ranges)
    return {kind: merged(ranges) for kind, ranges in sorted(found.items()) if ranges}


class PodIsolation(NamedTuple):
    """The traffic that NetworkPolicies allow for one pod.

    ``ingress`` and ``egress`` each have one entry per policy that selects the pod in that direction, and their union
    is allowed. ``None`` means that no policy does, so all traffic is allowed.
    """

    ingress: tuple[Allowed, ...] | None
    egress: tuple[Allowed, ...] | None


def verdicts(
    policies: Iterable[Object],
    pods: Iterable[Pod],
    namespaces: Mapping[str, Mapping[str, str]],
    node: str,
    family: int = 4,
) -> dict[str, PodIsolation]:
    """Return the ingress and egress that NetworkPolicies allow for each pod on ``node``, keyed by its IP of ``family``.
    ``namespaces`` maps namespace names to their labels.

    An IP that appears in the status of two pods is omitted until only one of them has it.
    """
    everybody = _Pods(pods, namespaces, family)
    applying: dict[tuple[str, str], list[_Policy]] = defaultdict(list)
    for obj in policies:
        policy = _Policy(obj, everybody)
        for pod in policy.subjects:
            if pod.node == node:
                applying[pod.namespace, pod.name].append(policy)
    found: dict[str, PodIsolation | None] = {}
    for pod in everybody.all():
        if pod.node == node:
            verdict = _verdict(applying.get((pod.namespace, pod.name), ()), pod.ports)
            found[pod.ip] = None if pod.ip in found else verdict
    return {ip: verdict for ip, verdict in found.items() if verdict is not None}


def _verdict(policies: Iterable[_Policy], ports: NamedPorts) -> PodIsolation:
    into = tuple(policy.into(ports) for policy in policies if INGRESS in policy.types)
    out = tuple(policy.out for policy in policies if EGRESS in policy.types)
    return PodIsolation(into or None, out or None)


def allowed_ports(
    policies: Iterable[Object], clients: Iterable[Pod], server: Pod, namespaces: Mapping[str, Mapping[str, str]]
) -> list[tuple[Pod, list[Ports]]]:
    """Return each of the ``clients`` with the ports of the IPv4 pod ``server`` that its egress policies allow.

    The clients need no IP.
    """
    peers = _Pods([server], namespaces, 4)
    address, _ = server.range
    by_namespace: dict[str, list[tuple[Selector, list[Ports]]]] = defaultdict(list)
    for obj in policies:
        policy = _Policy(obj, peers)
        if EGRESS in policy.types:
            ports = [kind for kind, ranges in policy.out.items() if any(a <= address <= b for a, b in ranges)]
            selector = from_label_selector(obj["spec"].get("podSelector") or {})
            by_namespace[obj["metadata"]["namespace"]].append((selector, ports))
    found = []
    for client in clients:
        applying = [ports for selector, ports in by_namespace[client.namespace] if selector.matches(client.labels)]
        found.append((client, [kind for ports in applying for kind in ports] if applying else [ANYTHING]))
    return found
