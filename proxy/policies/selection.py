"""Computes the allowed ingress and egress of this node's pods from NetworkPolicies, pods and namespaces, without I/O.

As upstream specifies, a pod that no policy selects for a direction is not isolated in it; otherwise the union of its
policies' rules is allowed. hostNetwork pods count as the node: no selector matches them.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from ipaddress import IPv4Address, ip_address
from typing import NamedTuple

from minik8s.api.pod import TERMINAL_PHASES
from minik8s.apimachinery.addresses import address
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import Selector, from_label_selector, required_labels
from minik8s.proxy.policies.addresses import Range, block, contains, everywhere, merged

INGRESS = "Ingress"
EGRESS = "Egress"

#: A lower-case protocol and port ranges. Both empty: all traffic; no ranges: any port.
type Ports = tuple[str, tuple[Range, ...]]
ANYTHING: Ports = ("", ())

#: What a policy allows in one direction: the peers' address ranges, by protocol and ports.
type Allowed = dict[Ports, tuple[Range, ...]]
#: One entry of :data:`Allowed`.
type _Permission = tuple[Ports, tuple[Range, ...]]


#: ``((name, protocol), number)``, sorted. Several containers may use one name.
type NamedPorts = tuple[tuple[tuple[str, str], int], ...]


class Pod(NamedTuple):
    """The fields of a pod that NetworkPolicies depend on."""

    namespace: str
    name: str
    labels: Mapping[str, str]
    node: str
    ip: str
    ports: NamedPorts = ()

    @classmethod
    def read(cls, obj: Object, family: int = 4) -> Pod | None:
        """Extract a pod's fields, with its IP of ``family``. Return None if it has no IP, has terminated or uses
        hostNetwork.
        """
        meta = obj["metadata"]
        spec = obj["spec"]
        status = obj.get("status") or {}
        texts = [status.get("podIP"), *(entry.get("ip") for entry in status.get("podIPs") or ())]
        ip = next(filter(None, (address(text, family) for text in texts)), None)
        if ip is None or spec.get("hostNetwork") or status.get("phase") in TERMINAL_PHASES:
            return None
        sidecars = (c for c in spec.get("initContainers") or () if c.get("restartPolicy") == "Always")
        named = {
            ((port["name"], port.get("protocol", "TCP").lower()), port["containerPort"])
            for container in (*spec["containers"], *sidecars)
            for port in container.get("ports") or ()
            if port.get("name")
        }
        ports = tuple(sorted(named))
        return cls(meta["namespace"], meta["name"], meta.get("labels") or {}, spec.get("nodeName", ""), str(ip), ports)

    @property
    def range(self) -> Range:
        number = int(ip_address(self.ip))
        return number, number


class PodIndex:
    """Pods by namespace and label, so that a selector is tested only on those with its rarest required label."""

    def __init__(self, pods: Iterable[Pod] = ()) -> None:
        #: By namespace, and by namespace, label and value. The inner key is a pod's name.
        self._groups: dict[tuple[str, ...], dict[str, Pod]] = {}
        for pod in pods:
            self.add(pod)

    def add(self, pod: Pod) -> None:
        """Add a pod. Any earlier version must have been removed."""
        for group in _groups_of(pod):
            self._groups.setdefault(group, {})[pod.name] = pod

    def remove(self, pod: Pod) -> None:
        for group in _groups_of(pod):
            del self._groups[group][pod.name]
            if not self._groups[group]:
                del self._groups[group]

    def all(self) -> list[Pod]:
        return [pod for group, pods in self._groups.items() if len(group) == 1 for pod in pods.values()]

    def selected_by(self, policy: Object) -> list[Pod]:
        namespace = policy["metadata"]["namespace"]
        if (namespace,) not in self._groups:
            return []
        return self.select(namespace, from_label_selector(policy["spec"].get("podSelector") or {}))

    def select(self, namespace: str, selector: Selector) -> list[Pod]:
        groups = [(namespace,), *((namespace, *label) for label in required_labels(selector).items())]
        rarest = min((self._groups.get(group, {}) for group in groups), key=len)
        return [pod for pod in rarest.values() if selector.matches(pod.labels)]


def _groups_of(pod: Pod) -> list[tuple[str, ...]]:
    return [(pod.namespace,), *((pod.namespace, *label) for label in pod.labels.items())]


class Peers:
    """Looks up the cluster's pods of one IP ``family`` for one computation of the rules.

    Each selector is evaluated once per namespace, and remembered: only a pod that one selects is in the rules.
    """

    def __init__(self, pods: PodIndex, namespaces: Mapping[str, Mapping[str, str]], family: int) -> None:
        self.namespaces = namespaces
        self.family = family
        self._pods = pods
        self._selected: dict[str, dict[Selector, list[Pod]]] = {}  # by namespace
        self._has_read_all = False

    def all(self) -> list[Pod]:
        self._has_read_all = True
        return self._pods.all()

    def select(self, namespace: str, selector: Selector) -> list[Pod]:
        selected = self._selected.setdefault(namespace, {})
        if selector not in selected:
            selected[selector] = self._pods.select(namespace, selector)
        return selected[selector]

    def is_affected(self, old: Pod | None, new: Pod | None) -> bool:
        """Return whether a pod's change alters any answer given so far. None stands for a pod that does not exist."""
        if old and new and (old.ip, old.ports) == (new.ip, new.ports):
            selectors = self._selected.get(new.namespace, ())
            return any(selector.matches(old.labels) != selector.matches(new.labels) for selector in selectors)
        return self._has_read_all or any(
            selector.matches(pod.labels)
            for pod in filter(None, (old, new))
            for selector in self._selected.get(pod.namespace, ())
        )

    def of_peer(self, peer: Object, namespace: str) -> list[Pod]:
        """Return the pods that a policy peer selects.

        Without ``namespaceSelector`` only the policy's namespace is searched; without ``podSelector`` all pods
        match.
        """
        selector = from_label_selector(peer.get("podSelector") or {})
        if peer.get("namespaceSelector") is None:
            return self.select(namespace, selector)
        namespace_selector = from_label_selector(peer["namespaceSelector"])
        wanted = [name for name, labels in self.namespaces.items() if namespace_selector.matches(labels)]
        return [pod for name in wanted for pod in self.select(name, selector)]


class _Rule:
    """One entry of a policy's ``ingress`` or ``egress``."""

    def __init__(self, rule: Object, peers: str, namespace: str, pods: Peers) -> None:
        self._peers = rule.get(peers) or ()
        self.namespace = namespace
        self._pods = pods
        numbers: dict[str, list[Range]] = defaultdict(list)
        self.names: list[tuple[str, str]] = []
        self._open_protocols: list[str] = []  # protocols for which every port is allowed
        for entry in rule.get("ports") or ():
            protocol = entry.get("protocol", "TCP").lower()
            port = entry.get("port")
            if port is None:
                self._open_protocols.append(protocol)
            elif isinstance(port, int):
                numbers[protocol].append((port, entry.get("endPort") or port))
            else:
                self.names.append((port, protocol))
        self._numbers = {p: merged(ranges) for p, ranges in numbers.items() if p not in self._open_protocols}
        self._allows_all_ports = not rule.get("ports")

    @cached_property
    def _addresses(self) -> tuple[Range, ...]:
        """The addresses of the rule's peers; all addresses if it names none."""
        if not self._peers:
            return everywhere(self._pods.family)
        ranges = [pod.range for pod in self._peer_pods]
        for peer in self._peers:
            if ip_block := peer.get("ipBlock"):
                ranges += block(ip_block["cidr"], ip_block.get("except") or (), self._pods.family)
        return merged(ranges)

    @cached_property
    def _peer_pods(self) -> list[Pod]:
        if not self._peers:
            return self._pods.all()
        return [p for peer in self._peers if not peer.get("ipBlock") for p in self._pods.of_peer(peer, self.namespace)]

    def _by_number(self) -> Iterable[_Permission]:
        """Yield what the rule allows apart from named ports."""
        if self._allows_all_ports:
            yield ANYTHING, self._addresses
        for protocol in self._open_protocols:
            yield (protocol, ()), self._addresses
        for protocol, ranges in self._numbers.items():
            yield (protocol, ranges), self._addresses

    def ingress(self, ports: NamedPorts) -> Iterable[_Permission]:
        """Yield what this ingress rule allows, resolving named ports against the target pod's ``ports``."""
        yield from self._by_number()
        for allowed in self._resolve_names(ports):
            yield allowed, self._addresses

    def egress(self) -> Iterable[_Permission]:
        """Return what this egress rule allows. Named ports resolve per destination pod, also in an ipBlock."""
        destinations: dict[Ports, list[Range]] = defaultdict(list)
        if self.names:
            for pod in self._destination_pods():
                for allowed in self._resolve_names(pod.ports):
                    destinations[allowed].append(pod.range)
        return [*self._by_number(), *((allowed, tuple(ranges)) for allowed, ranges in destinations.items())]

    def _destination_pods(self) -> list[Pod]:
        if not any(peer.get("ipBlock") for peer in self._peers):
            return self._peer_pods
        return [pod for pod in self._pods.all() if pod.ports and contains(self._addresses, pod.range[0])]

    def _resolve_names(self, ports: NamedPorts) -> Iterable[Ports]:
        """Yield each of a pod's ports that has one of the rule's names."""
        for (name, protocol), number in ports:
            if (name, protocol) in self.names:
                yield protocol, ((number, number),)


class _Policy:
    """A parsed NetworkPolicy."""

    def __init__(self, policy: Object, pods: Peers) -> None:
        spec = policy["spec"]
        namespace = policy["metadata"]["namespace"]
        self.types = spec.get("policyTypes") or ([INGRESS, EGRESS] if spec.get("egress") else [INGRESS])
        self._ingress = [_Rule(rule, "from", namespace, pods) for rule in spec.get("ingress") or ()]
        self._egress = [_Rule(rule, "to", namespace, pods) for rule in spec.get("egress") or ()]
        self._ingress_by_ports: dict[NamedPorts, Allowed] = {}

    def ingress(self, ports: NamedPorts) -> Allowed:
        """Return the ingress allowed to a pod with these named ports. Policies without named ports share one result."""
        key = ports if any(rule.names for rule in self._ingress) else ()
        if key not in self._ingress_by_ports:
            self._ingress_by_ports[key] = union(part for rule in self._ingress for part in rule.ingress(key))
        return self._ingress_by_ports[key]

    @cached_property
    def egress(self) -> Allowed:
        return union(part for rule in self._egress for part in rule.egress())


def union(permissions: Iterable[_Permission]) -> Allowed:
    """Merge the peers of entries that have the same ports."""
    addresses: dict[Ports, list[Range]] = defaultdict(list)
    for ports, ranges in permissions:
        addresses[ports].extend(ranges)
    return {ports: merged(ranges) for ports, ranges in sorted(addresses.items()) if ranges}


class PodIsolation(NamedTuple):
    """The traffic that NetworkPolicies allow for one pod.

    ``ingress`` and ``egress`` each have one entry per policy that selects the pod in that direction, and their union
    is allowed. ``None`` means that no policy does, so all traffic is allowed.
    """

    ingress: tuple[Allowed, ...] | None
    egress: tuple[Allowed, ...] | None


def verdicts(policies: Iterable[Object], local: Sequence[Pod], peers: Peers) -> dict[str, PodIsolation]:
    """Return the traffic that NetworkPolicies allow for each of a node's pods, ``local``, keyed by its IP.

    An IP that appears in the status of two pods is omitted until only one of them has it.
    """
    applying = _applying(policies, local, peers)
    by_ip: dict[str, PodIsolation | None] = {}
    for pod in local:
        verdict = _isolation(applying[pod.namespace, pod.name], pod.ports)
        by_ip[pod.ip] = None if pod.ip in by_ip else verdict
    return {ip: verdict for ip, verdict in by_ip.items() if verdict is not None}


def _applying(policies: Iterable[Object], pods: Iterable[Pod], peers: Peers) -> dict[tuple[str, str], list[_Policy]]:
    """Return the policies that select each pod, by its namespace and name. No other policy is parsed."""
    index = PodIndex(pods)
    applying: dict[tuple[str, str], list[_Policy]] = defaultdict(list)
    for obj in policies:
        if subjects := index.selected_by(obj):
            policy = _Policy(obj, peers)
            for pod in subjects:
                applying[pod.namespace, pod.name].append(policy)
    return applying


def _isolation(policies: Iterable[_Policy], ports: NamedPorts) -> PodIsolation:
    ingress = tuple(policy.ingress(ports) for policy in policies if INGRESS in policy.types)
    egress = tuple(policy.egress for policy in policies if EGRESS in policy.types)
    return PodIsolation(ingress or None, egress or None)


def allowed_ports(
    policies: Iterable[Object], clients: Sequence[Pod], server: Pod, namespaces: Mapping[str, Mapping[str, str]]
) -> list[tuple[Pod, list[Ports]]]:
    """Return each of the ``clients`` with the ports of the IPv4 pod ``server`` that its egress policies allow.

    The clients need no IP.
    """
    applying = _applying(policies, clients, Peers(PodIndex([server]), namespaces, 4))
    address, _ = server.range
    allowed = []
    for client in clients:
        egress = [policy.egress for policy in applying[client.namespace, client.name] if EGRESS in policy.types]
        ports = [kind for each in egress for kind, ranges in each.items() if contains(ranges, address)]
        allowed.append((client, ports if egress else [ANYTHING]))
    return allowed


def admitted_ports(
    policies: Iterable[Object], clients: Sequence[Pod], server: Pod, namespaces: Mapping[str, Mapping[str, str]]
) -> list[tuple[Pod, list[Ports]]]:
    """Return each of the ``clients`` with the ports that the ingress policies of the IPv4 pod ``server`` open to it.

    A client without an IP gets one in 0.0.0.0/8, which an ``ipBlock`` for only some pods does not cover.
    """
    placed = [client._replace(ip=client.ip or str(IPv4Address(number))) for number, client in enumerate(clients)]
    applying = _applying(policies, [server], Peers(PodIndex(placed), namespaces, 4))
    ingress = _isolation(applying[server.namespace, server.name], server.ports).ingress
    if ingress is None:
        return [(client, [ANYTHING]) for client in clients]
    return [
        (client, [kind for each in ingress for kind, ranges in each.items() if contains(ranges, source.range[0])])
        for client, source in zip(clients, placed, strict=True)
    ]
