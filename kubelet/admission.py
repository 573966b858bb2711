"""Pod admission: rechecks the scheduler's predicates on the node. Upstream: ``pkg/kubelet/lifecycle/predicate.go``."""

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from minik8s.api import nodeaffinity
from minik8s.api.hostports import HostPort, conflict
from minik8s.api.podresources import whole
from minik8s.api.resourcequota import is_extended
from minik8s.api.tolerations import matching
from minik8s.apimachinery import quantity, v1
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.resources import pod_requests

type Rejection = tuple[str, str]  # reason, message
_FIRST_RESOURCES = ("cpu", "memory", "ephemeral-storage")  # the order in which a shortage is reported


def check_predicates(pod: v1.Pod, node: v1.Node, others: Iterable[v1.Pod]) -> Rejection | None:
    """Check the pod against the node, on which the pods ``others`` are already admitted.

    Return the ``(reason, message)`` of the first predicate that fails, or None if the pod can run.
    """
    others = list(others)
    if rejection := _check_os(pod) or _check_groups_policy(pod, node):
        return rejection
    shortage = _check_resources(pod, node, others)
    mismatch = _check_affinity(pod, node) or _check_ports(pod, others) or _check_taints(pod, node)
    if spec.is_critical(pod) or spec.is_static(pod):
        return mismatch or shortage  # preemption can cure only a shortage
    return shortage or mismatch


def _check_os(pod: v1.Pod) -> Rejection | None:
    """Reject pods for another OS.

    The restricted Pod Security level relaxes its checks for Windows pods, so running one would bypass it.
    """
    if (pod["metadata"].get("labels") or {}).get("kubernetes.io/os", "linux") != "linux":
        message = "Failed to admit pod as the `kubernetes.io/os` label doesn't match node label"
        return "PodOSSelectorNodeLabelDoesNotMatch", message
    os_name = (pod["spec"].get("os") or {}).get("name") or "linux"
    if os_name == "linux":
        return None
    return "PodOSNotSupported", "Failed to admit pod as the OS field doesn't match node OS"


def _check_groups_policy(pod: v1.Pod, node: v1.Node) -> Rejection | None:
    """Reject ``supplementalGroupsPolicy: Strict`` if the runtime cannot omit the groups from the image's
    ``/etc/group``.
    """
    policy = (pod["spec"].get("securityContext") or {}).get("supplementalGroupsPolicy", "Merge")
    features = (node.get("status") or {}).get("features") or {}
    if policy == "Merge" or features.get("supplementalGroupsPolicy"):
        return None
    message = "SupplementalGroupsPolicy=Strict is not supported in this node"
    return "SupplementalGroupsPolicyNotSupported", message


def _predicate_failed(name: str, detail: str) -> Rejection:
    return name, f"Predicate {name} failed: {detail}"


def _check_affinity(pod: v1.Pod, node: v1.Node) -> Rejection | None:
    if nodeaffinity.matches(pod["spec"], node):
        return None
    return _predicate_failed("NodeAffinity", "node(s) didn't match Pod's node affinity/selector")


def _check_taints(pod: v1.Pod, node: v1.Node) -> Rejection | None:
    if spec.is_static(pod):
        return None
    tolerations = pod["spec"].get("tolerations") or []
    for taint in node["spec"].get("taints") or []:
        if taint["effect"] == "NoExecute" and not matching(tolerations, taint):
            return _predicate_failed("TaintToleration", "node(s) had taints that the pod didn't tolerate")
    return None


def _host_ports(pod: v1.Pod) -> set[HostPort]:
    """Return the ``(IP, protocol, port)`` that a pod takes on the node. On the host network, that is every port."""
    host_network = spec.is_host_network(pod)
    ports = set()
    for container in (*filter(spec.is_sidecar, spec.init_containers(pod)), *spec.containers(pod)):
        for port in container.get("ports") or []:
            number = port.get("hostPort") or (port["containerPort"] if host_network else 0)
            if number:
                ports.add((port.get("hostIP") or "0.0.0.0", port.get("protocol") or "TCP", number))
    return ports


def _check_ports(pod: v1.Pod, others: list[v1.Pod]) -> Rejection | None:
    requested = _host_ports(pod)
    if requested and any(conflict(requested, _host_ports(other)) for other in others):
        return _predicate_failed("NodePorts", "node(s) didn't have free ports for the requested pod ports")
    return None


def _check_resources(pod: v1.Pod, node: v1.Node, others: list[v1.Pod]) -> Rejection | None:
    return insufficient(pod, (node.get("status") or {}).get("allocatable") or {}, others)


def insufficient(pod: v1.Pod, allocatable: Mapping[str, str], others: list[v1.Pod]) -> Rejection | None:
    """Check that the pod's requests, added to those of the pods ``others``, fit into the node's ``allocatable``.

    Return ``("OutOf<resource>", message)`` for the first resource that does not fit, or None.
    """
    first = next(shortages(pod, allocatable, others), None)
    if first is None:
        return None
    amounts = f"requested: {first.requested}, used: {first.used}, capacity: {first.capacity}"
    return f"OutOf{first.resource}", f"Node didn't have enough resource: {first.resource}, {amounts}"


class Shortage(NamedTuple):
    """A resource of which a node has too little for a pod."""

    resource: str
    requested: int
    used: int
    capacity: int

    @property
    def missing(self) -> int:
        return self.requested + self.used - self.capacity


def shortages(pod: v1.Pod, allocatable: Mapping[str, str], others: list[v1.Pod]) -> Iterator[Shortage]:
    """Yield each resource of ``allocatable`` that does not suffice for the pod beside the pods ``others``."""
    capacity = quantity.value(allocatable.get("pods", "110"))
    if len(others) + 1 > capacity:
        yield Shortage("pods", 1, len(others), capacity)
    requested = pod_requests(pod)
    if not any(requested.values()):
        return
    used: dict[str, int] = {}
    for other in others:
        for name, amount in pod_requests(other).items():
            used[name] = used.get(name, 0) + amount
    for name in dict.fromkeys((*_FIRST_RESOURCES, *requested)):
        amount = requested.get(name, 0)
        # An extended resource that the node lacks is the cluster's, such as one that a scheduler extender manages.
        if not amount or (is_extended(name) and name not in allocatable):
            continue
        available = whole(name, allocatable.get(name, "0"))
        if amount + used.get(name, 0) > available:
            yield Shortage(name, amount, used.get(name, 0), available)
