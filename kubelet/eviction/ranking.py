"""Pure functions that rank pods for eviction and build the eviction message."""

from collections.abc import Iterable, Mapping

from minik8s.apimachinery import v1
from minik8s.apimachinery.quantity import BINARY_SI, DECIMAL_SI, Quantity
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.resources import pod_requests, requests
from minik8s.kubelet.thresholds import Observations, Threshold

#: Container name -> its usage of one resource. The key ``""`` holds pod-level usage, such as volumes.
type Use = Mapping[str, int]

_REQUESTABLE = ("memory", "ephemeral-storage")
_UNMEASURED = 0
_ABOVE_REQUESTS = 1
_WITHIN_REQUESTS = 2


def ranked(pods: Iterable[v1.Pod], resource: str, uses: Mapping[str, Use]) -> list[v1.Pod]:
    """Sort pods for eviction: those above their requests first, then by ascending priority, then by the largest excess.

    ``uses`` is keyed by pod UID. As upstream, pods without measurements come first.
    """

    def order(pod: v1.Pod) -> tuple[int, int, int]:
        use = uses.get(pod["metadata"]["uid"])
        priority = pod["spec"].get("priority") or 0
        if resource == "pids":  # they cannot be requested
            return priority, use is not None, -sum((use or {}).values())
        if use is None:
            return _UNMEASURED, priority, 0
        excess = sum(use.values()) - _request(pod, resource)
        group = _ABOVE_REQUESTS if excess > 0 else _WITHIN_REQUESTS
        return group, priority, -excess

    return sorted(pods, key=order)


def _request(pod: v1.Pod, resource: str) -> int:
    """Return the pod's request. Overhead adds only to a request that the pod makes, so it shields no BestEffort pod."""
    own = pod_requests({**pod, "spec": {**pod["spec"], "overhead": {}}}).get(resource, 0)
    return pod_requests(pod)[resource] if own else 0


def message(pod: v1.Pod, threshold: Threshold, observations: Observations, use: Use) -> str:
    """Return upstream's eviction message, which names each container that uses more than it requests."""
    resource = threshold.resource
    minimum = format_quantity(threshold.least(observations), resource)
    available = format_quantity(observations.available[threshold.signal], resource)
    text = f"The node was low on resource: {resource}. Threshold quantity: {minimum}, available: {available}. "
    if resource not in _REQUESTABLE:
        return text
    pod_request = ((pod["spec"].get("resources") or {}).get("requests") or {}).get(resource)
    if pod_request is not None and use:
        text += f"Pod {pod['metadata']['name']} was using {format_quantity(sum(use.values()), resource)}, "
        text += f"request is {pod_request}, has larger consumption of {resource}. "
    for container in (*spec.containers(pod), *spec.init_containers(pod)):
        name = container["name"]
        requested = pod_requests({"metadata": {}, "spec": {"containers": [container]}}).get(resource, 0)
        if use.get(name, 0) > requested:
            request = requests(container).get(resource, "0")
            text += f"Container {name} was using {format_quantity(use[name], resource)}, request is {request}, "
            text += f"has larger consumption of {resource}. "
    return text


def format_quantity(amount: int, resource: str) -> str:
    """Format a measured amount as upstream's eviction messages do."""
    if resource not in _REQUESTABLE:
        return str(Quantity(amount, format=DECIMAL_SI))
    if amount % 1024 == 0 and amount % (1 << 20) != 0:
        return f"{amount // 1024}Ki"
    return str(Quantity(amount, format=BINARY_SI))
