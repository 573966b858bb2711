"""Compute a pod's total resource requests and limits, and its QoS class. Upstream: ``PodRequests`` in
component-helpers.

Quotas and limit ranges use exact quantities (:func:`pod_requests`). The scheduler and the kubelet use integers, in
millicores or bytes (:func:`whole`), which is faster and rounds up. Both aggregate with :func:`aggregate_resources`.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any

from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.apimachinery.quantity import Quantity

type Amounts = dict[str, Quantity]


def aggregate_resources[N: (int, Quantity)](
    spec: ReadOnlyObject, resources_of: Callable[[Any], dict[str, N]]
) -> dict[str, N]:
    """Return a pod's effective resources: the sum over its containers, or the peak during initialization if that is
    larger.

    ``resources_of`` returns one container's resources. Init containers run one at a time, alongside the sidecars
    started before them. Pod-level resources override the result.
    """
    total: dict[str, N] = {}
    for container in spec.get("containers") or ():
        add(total, resources_of(container))
    sidecars: dict[str, N] = {}
    init_peak: dict[str, N] = {}
    for container in spec.get("initContainers") or ():
        resources = resources_of(container)
        if is_sidecar(container):
            add(total, resources)
            add(sidecars, resources)
        else:
            # The total already covers resources that only sidecars request.
            with_sidecars = {name: amount + sidecars[name] for name, amount in resources.items() if name in sidecars}
            raise_to(init_peak, {**resources, **with_sidecars})
    raise_to(total, init_peak)
    pod_level: Object = spec.get("resources") or {}
    if pod_level:
        overridden = {*(pod_level.get("limits") or ()), *(pod_level.get("requests") or ())}
        total |= {
            name: value
            for name, value in resources_of({"name": "", "resources": pod_level}).items()
            if name in overridden
        }
    return total


def of_containers(spec: ReadOnlyObject, which: str) -> Amounts:
    """Return the aggregated ``requests`` or ``limits`` of the containers, ignoring pod-level resources."""
    return aggregate_resources({**spec, "resources": None}, lambda container: _of_container(container, which, {}))


def is_sidecar(container: ReadOnlyObject) -> bool:
    """Report whether an init container is a sidecar (``restartPolicy: Always``)."""
    return container.get("restartPolicy") == "Always"


def add[N: (int, Quantity)](total: dict[str, N], more: Mapping[str, N]) -> None:
    """Add ``more`` to ``total``, in place."""
    for name, amount in more.items():
        total[name] = total[name] + amount if name in total else amount


def raise_to[N: (int, Quantity)](total: dict[str, N], least: Mapping[str, N]) -> None:
    """Raise each amount in ``total`` to at least that in ``least``, in place."""
    for name, amount in least.items():
        if name not in total or total[name] < amount:
            total[name] = amount


# -- exact --------------------------------------------------------------------------------------------


def pod_requests(pod: ReadOnlyObject, *, resized: bool = False) -> Amounts:
    """Return a pod's total resource requests, including its overhead.

    With ``resized``, each container counts with the largest of its requests in the spec and those that its status
    reports as allocated or in effect. They differ during an in-place resize. If the kubelet has found that
    infeasible, only the status counts.
    """
    total = _aggregate(pod, "requests", resized=resized)
    add(total, amounts(pod["spec"].get("overhead")))
    return total


def pod_limits(pod: ReadOnlyObject, *, resized: bool = False) -> Amounts:
    """Return a pod's total limits. Overhead is added only to limits that are set and non-zero."""
    total = _aggregate(pod, "limits", resized=resized)
    for name, amount in amounts(pod["spec"].get("overhead")).items():
        if name in total and total[name].unscaled:
            total[name] += amount
    return total


def amounts(given: Mapping[str, str] | None) -> Amounts:
    """Parse a resource list into quantities."""
    return {name: quantity.parse(text) for name, text in (given or {}).items()}


def resize_is_infeasible(pod: ReadOnlyObject) -> bool:
    """Report whether the kubelet has refused the size in the pod's spec."""
    pending = meta.get_condition(pod, "PodResizePending")
    return pending is not None and pending.get("reason") == "Infeasible"


def _resize_is_observed(pod: ReadOnlyObject) -> bool:
    """Report whether the pod's PodResizePending condition is about its current spec, and not an earlier resize."""
    observed = (meta.get_condition(pod, "PodResizePending") or {}).get("observedGeneration")
    return observed is None or observed >= pod["metadata"].get("generation", 0)


def _aggregate(pod: ReadOnlyObject, field: str, *, resized: bool) -> Amounts:
    statuses = _statuses(pod) if resized else {}
    infeasible = bool(statuses) and resize_is_infeasible(pod) and _resize_is_observed(pod)
    return aggregate_resources(pod["spec"], lambda container: _of_container(container, field, statuses, infeasible))


def _of_container(
    container: ReadOnlyObject, field: str, statuses: dict[str, Object], infeasible: bool = False
) -> Amounts:
    status = statuses.get(container.get("name", ""))
    is_refused = infeasible and status is not None
    resources = {} if is_refused else amounts((container.get("resources") or {}).get(field))
    if status is not None:
        raise_to(resources, amounts((status.get("resources") or {}).get(field)))
        if field == "requests":
            raise_to(resources, amounts(status.get("allocatedResources")))
    return resources


def _statuses(pod: ReadOnlyObject) -> dict[str, Object]:
    """Return the container statuses that report resources, by container name."""
    status = pod.get("status") or {}
    containers = (*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ()))
    return {container["name"]: container for container in containers if container.get("resources") is not None}


# -- integers --------------------------------------------------------------------------------------------------------


@lru_cache(maxsize=4096)
def whole(resource: str, text: str) -> int:
    """Convert a quantity to an integer, rounding up: millicores for CPU, base units such as bytes for the rest."""
    return quantity.milli(text) if resource == "cpu" else quantity.value(text)


def whole_amounts(given: Mapping[str, Any] | None) -> dict[str, int]:
    return {name: whole(name, str(value)) for name, value in given.items()} if given else {}


# -- quality of service -------------------------------------------------------------------

_COMPUTE = ("cpu", "memory")


def qos_class(spec: ReadOnlyObject) -> str:
    """Return the pod's QoS class: ``Guaranteed`` if all limits equal the requests, ``BestEffort`` if none is set, else
    ``Burstable``.

    If pod-level resources are set, only they are considered.
    """
    guaranteed = True
    has_resources = False
    containers = [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]
    holders = [spec] if spec.get("resources") else containers
    for holder in holders:
        resources = holder.get("resources") or {}
        limits = _compute_amounts(resources.get("limits"))
        # A missing request defaults to the limit, but a request of zero does not.
        requests = _compute_amounts({**(resources.get("limits") or {}), **(resources.get("requests") or {})})
        has_resources = has_resources or bool(limits or requests)
        if set(limits) != set(_COMPUTE) or requests != limits:
            guaranteed = False
    if not has_resources:
        return "BestEffort"
    return "Guaranteed" if guaranteed else "Burstable"


def _compute_amounts(resources: Mapping[str, str] | None) -> dict[str, int]:
    """Return the non-zero CPU and memory amounts, in milli-units."""
    milli_amounts = {name: quantity.milli((resources or {}).get(name, "0")) for name in _COMPUTE}
    return {name: amount for name, amount in milli_amounts.items() if amount > 0}
