"""What a pod asks for altogether (upstream's ``PodRequests``), and the quality of service that follows from it.

Quotas and limit ranges count exact quantities (:func:`pod_requests`). The scheduler and the kubelet count whole numbers
(:func:`whole`), which is faster and rounds up. :func:`at_once` is the rule for both.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any, TypeVar

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.quantity import Quantity

Amounts = dict[str, Quantity]
N = TypeVar("N", int, Quantity)


def at_once(spec: Object, asked: Callable[[Object], dict[str, N]]) -> dict[str, N]:
    """The containers' sum, or the hungriest moment of initialization where that is more; ``asked`` is what one container wants.

    Init containers run one after the other, each beside the sidecars started before it; sidecars stay. What the pod asks for as a
    whole counts instead.
    """
    total: dict[str, N] = {}
    for container in spec.get("containers") or ():
        add(total, asked(container))
    sidecars: dict[str, N] = {}
    hungriest: dict[str, N] = {}
    for container in spec.get("initContainers") or ():
        wanted = asked(container)
        if is_sidecar(container):
            add(total, wanted)
            add(sidecars, wanted)
        else:
            # Of what only the sidecars ask for, the total has enough.
            beside = {name: amount + sidecars[name] for name, amount in wanted.items() if name in sidecars}
            raise_to(hungriest, {**wanted, **beside})
    raise_to(total, hungriest)
    own: Object = spec.get("resources") or {}
    if own:
        given = {*(own.get("limits") or ()), *(own.get("requests") or ())}
        total |= {name: n for name, n in asked({"name": "", "resources": own}).items() if name in given}
    return total


def of_containers(spec: Object, which: str) -> Amounts:
    """``requests`` or ``limits`` of the containers, whatever the pod says of itself."""
    return at_once({**spec, "resources": None}, lambda container: _of_container(container, which, {}))


def is_sidecar(container: Object) -> bool:
    """An init container that keeps running beside the others."""
    return container.get("restartPolicy") == "Always"


def add(total: dict[str, N], more: Mapping[str, N]) -> None:
    for name, amount in more.items():
        total[name] = total[name] + amount if name in total else amount


def raise_to(total: dict[str, N], least: Mapping[str, N]) -> None:
    for name, amount in least.items():
        if name not in total or total[name] < amount:
            total[name] = amount


# -- exact --------------------------------------------------------------------------------------------------------------


def pod_requests(pod: Object, *, resized: bool = False) -> Amounts:
    """``resized``: a resize in flight counts as the larger of what is wanted and what the container still has."""
    statuses = _statuses(pod) if resized else {}
    total = at_once(pod["spec"], lambda container: _of_container(container, "requests", statuses))
    add(total, amounts(pod["spec"].get("overhead")))
    return total


def pod_limits(pod: Object, *, resized: bool = False) -> Amounts:
    """Overhead only widens a limit that there is."""
    statuses = _statuses(pod) if resized else {}
    total = at_once(pod["spec"], lambda container: _of_container(container, "limits", statuses))
    for name, amount in amounts(pod["spec"].get("overhead")).items():
        if name in total and total[name].unscaled:
            total[name] += amount
    return total


def amounts(given: Mapping[str, str] | None) -> Amounts:
    return {name: quantity.parse(text) for name, text in (given or {}).items()}


def _of_container(container: Object, which: str, statuses: dict[str, Object]) -> Amounts:
    asked = amounts((container.get("resources") or {}).get(which))
    status = statuses.get(container.get("name", ""))
    if status is not None:
        raise_to(asked, amounts((status.get("resources") or {}).get(which)))
        if which == "requests":
            raise_to(asked, amounts(status.get("allocatedResources")))
    return asked


def _statuses(pod: Object) -> dict[str, Object]:
    status = pod.get("status") or {}
    some = (*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ()))
    return {s["name"]: s for s in some if s.get("resources") is not None}


# -- in whole numbers ---------------------------------------------------------------------------------------------------


@lru_cache(maxsize=4096)
def whole(resource: str, text: str) -> int:
    """A quantity rounded up: CPU in thousandths, everything else in units (bytes, pieces)."""
    return quantity.milli(text) if resource == "cpu" else quantity.value(text)


def whole_amounts(given: Mapping[str, Any] | None) -> dict[str, int]:
    return {name: whole(name, str(value)) for name, value in given.items()} if given else {}


# -- quality of service -------------------------------------------------------------------------------------------------

_COMPUTE = ("cpu", "memory")


def qos_class(spec: Object) -> str:
    """Who is killed last when memory runs out: ``Guaranteed`` when every container's limits equal its requests,
    ``BestEffort`` when there are none, else ``Burstable``. A pod that asks for itself is judged by that alone."""
    guaranteed, anything = True, False
    who = [spec] if spec.get("resources") else [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]
    for one in who:
        resources = one.get("resources") or {}
        limits, requests = _compute(resources.get("limits")), _compute(resources.get("requests"))
        anything = anything or bool(limits or requests)
        if set(limits) != set(_COMPUTE) or {**limits, **requests} != limits:
            guaranteed = False
    if not anything:
        return "BestEffort"
    return "Guaranteed" if guaranteed else "Burstable"


def _compute(resources: Mapping[str, str] | None) -> dict[str, int]:
    """What counts: CPU and memory above zero, in thousandths."""
    found = {name: quantity.milli((resources or {}).get(name, "0")) for name in _COMPUTE}
    return {name: amount for name, amount in found.items() if amount > 0}
