"""Pod requests and node allocatable resources as integers, for fast arithmetic.

CPU is in millicores, everything else in its base unit (bytes or counts).
"""

from collections.abc import Mapping
from typing import override

from minik8s.api.podresources import add, aggregate_resources, raise_to, whole_amounts
from minik8s.apimachinery import v1

#: Default requests used in scoring only (never in filtering), so that pods without requests do not all land on one
#: node.
DEFAULT_MILLI_CPU = 100
DEFAULT_MEMORY = 200 * 1024 * 1024


class Requests:
    """A pod's total resource requests. The ``nonzero_*`` values apply defaults to containers without requests.

    ``infeasible`` says that the kubelet has refused the size in the spec, so that only the ``statuses`` count.
    """

    __slots__ = ("cpu", "ephemeral", "extended", "memory", "nonzero_cpu", "nonzero_memory")

    def __init__(
        self, spec: v1.PodSpec, statuses: Mapping[str, v1.ContainerStatus] | None = None, *, infeasible: bool = False
    ) -> None:
        requests = _pod_requests(spec, {}, statuses, infeasible)
        with_defaults = _pod_requests(spec, {"cpu": DEFAULT_MILLI_CPU, "memory": DEFAULT_MEMORY}, statuses, infeasible)
        self.cpu = requests.pop("cpu", 0)
        self.memory = requests.pop("memory", 0)
        self.ephemeral = requests.pop("ephemeral-storage", 0)
        self.extended: dict[str, int] = {name: value for name, value in requests.items() if value}
        self.nonzero_cpu = with_defaults["cpu"]
        self.nonzero_memory = with_defaults["memory"]

    @override
    def __eq__(self, other: object) -> bool:
        return isinstance(other, Requests) and all(
            getattr(self, field) == getattr(other, field) for field in self.__slots__
        )

    __hash__ = None  # type: ignore[assignment]

    @property
    def best_effort(self) -> bool:
        """Whether the pod requests neither CPU nor memory."""
        return not self.cpu and not self.memory


def _container_requests(
    container: v1.Container,
    defaults: Mapping[str, int],
    statuses: Mapping[str, v1.ContainerStatus] | None,
    infeasible: bool,
) -> dict[str, int]:
    requests = whole_amounts((container.get("resources") or {}).get("requests"))
    if statuses and (status := statuses.get(container["name"])) is not None:
        if infeasible and "resources" in status:
            requests = {}
        # A resize in flight: until the kubelet has done it, the larger of wanted, allocated and actual counts.
        raise_to(requests, whole_amounts(status.get("allocatedResources")))
        raise_to(requests, whole_amounts((status.get("resources") or {}).get("requests")))
    for name, value in defaults.items():
        requests.setdefault(name, value)
    return requests


def _pod_requests(
    spec: v1.PodSpec, defaults: Mapping[str, int], statuses: Mapping[str, v1.ContainerStatus] | None, infeasible: bool
) -> dict[str, int]:
    total = aggregate_resources(spec, lambda container: _container_requests(container, defaults, statuses, infeasible))
    add(total, whole_amounts(spec.get("overhead")))
    return total


def container_statuses(pod: v1.Pod) -> dict[str, v1.ContainerStatus] | None:
    """Return the container statuses by name if any reports allocated resources, else None."""
    pod_status = pod.get("status") or {}
    statuses = [*(pod_status.get("containerStatuses") or ()), *(pod_status.get("initContainerStatuses") or ())]
    if any("resources" in status or "allocatedResources" in status for status in statuses):
        return {status["name"]: status for status in statuses}
    return None


class Allocatable:
    """A node's allocatable resources, as integers."""

    __slots__ = ("cpu", "ephemeral", "extended", "memory", "pods")

    def __init__(self, node: v1.Node | None) -> None:
        status = (node.get("status") if node else None) or {}
        amounts = whole_amounts(status.get("allocatable") or status.get("capacity"))
        self.cpu = amounts.pop("cpu", 0)
        self.memory = amounts.pop("memory", 0)
        self.ephemeral = amounts.pop("ephemeral-storage", 0)
        self.pods = amounts.pop("pods", 0)
        self.extended = amounts

    @override
    def __eq__(self, other: object) -> bool:
        return isinstance(other, Allocatable) and all(
            getattr(self, field) == getattr(other, field) for field in self.__slots__
        )

    __hash__ = None  # type: ignore[assignment]
