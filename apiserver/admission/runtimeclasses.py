"""The RuntimeClass plugin: copies the overhead and scheduling constraints of a pod's RuntimeClass into the pod."""

from math import inf
from typing import cast, override

from minik8s.apimachinery import v1
from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.errors import quote
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.timeslice import sliced
from minik8s.util.preemption import checkpoint

_MISMATCH = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"

_UNDEFINED = "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"


class RuntimeClasses(Plugin):
    resources = frozenset({"pods"})
    handles = frozenset({"CREATE"})

    def __init__(self, endpoint: Endpoint, classes: Lister[v1.RuntimeClass]) -> None:
        self._endpoint = endpoint
        self._classes = classes

    @override
    async def admit(self, attributes: Attributes[v1.Pod]) -> None:
        if attributes.resource_path != "pods" or attributes.obj is None:
            return
        runtime_class = await self._runtime_class(attributes)
        spec = attributes.obj["spec"]
        overhead = ((runtime_class or {}).get("overhead") or {}).get("podFixed")
        if spec.get("overhead") == {} and not overhead:  # the strategy drops it before ``validate``
            raise attributes.forbidden(_UNDEFINED)
        if runtime_class is None:
            return
        if overhead:
            if spec.get("overhead") and not _is_same_overhead(spec["overhead"], overhead):
                raise attributes.forbidden(_MISMATCH)
            spec["overhead"] = dict(overhead)
        if scheduling := runtime_class.get("scheduling"):
            await sliced(_merge_scheduling, attributes, spec, scheduling)

    @override
    async def validate(self, attributes: Attributes[v1.Pod]) -> None:
        if attributes.resource_path != "pods" or attributes.obj is None:
            return
        overhead = attributes.obj["spec"].get("overhead")
        if not overhead and not attributes.obj["spec"].get("runtimeClassName"):
            return
        runtime_class = await self._runtime_class(attributes)
        defined = ((runtime_class or {}).get("overhead") or {}).get("podFixed")
        if defined:
            if not _is_same_overhead(overhead, defined):
                raise attributes.forbidden(_MISMATCH)
        elif overhead:
            raise attributes.forbidden(_UNDEFINED)

    async def _runtime_class(self, attributes: Attributes[v1.Pod]) -> v1.RuntimeClass | None:
        assert attributes.obj is not None, "the callers have checked"
        name = attributes.obj["spec"].get("runtimeClassName")
        if not name:
            return None
        cached = self._classes.get(name)
        if cached is not None:
            return cached
        live = await self._endpoint.read_from_store(name)  # it may just have been created
        if live is None:
            raise attributes.forbidden(f"pod rejected: RuntimeClass {quote(name)} not found")
        return cast(v1.RuntimeClass, live[0])


def _is_same_overhead(overhead: dict[str, str] | None, other: dict[str, str]) -> bool:
    return semantic_equal(overhead, other, "core.v1.PodSpec", "overhead")


def _merge_scheduling(attributes: Attributes[v1.Pod], spec: v1.PodSpec, scheduling: v1.Scheduling) -> None:
    """Merge a RuntimeClass's node selector and tolerations into the pod spec."""
    class_selector = scheduling.get("nodeSelector") or {}
    pod_selector = spec.get("nodeSelector") or {}
    for key, value in sorted(class_selector.items()):
        if pod_selector.get(key, value) != value:
            raise attributes.forbidden(
                f"conflict: runtimeClass.scheduling.nodeSelector[{key}] = {value}; "
                f"pod.spec.nodeSelector[{key}] = {pod_selector[key]}"
            )
    if class_selector:
        spec["nodeSelector"] = {**pod_selector, **class_selector}
    if tolerations := [*(spec.get("tolerations") or ()), *(scheduling.get("tolerations") or ())]:
        spec["tolerations"] = _without_redundant(tolerations)


def _without_redundant(tolerations: list[v1.Toleration]) -> list[v1.Toleration]:
    """Return the tolerations that no other one covers. Of equal ones, the first stays."""
    kept: list[v1.Toleration] = []
    for i, toleration in enumerate(tolerations):
        checkpoint()
        later = [other for other in tolerations[i + 1 :] if other != toleration]
        if not any(_covers(other, toleration) for other in (*kept, *later)):
            kept.append(toleration)
    return kept


def _covers(wide: v1.Toleration, narrow: v1.Toleration) -> bool:
    """Return whether ``wide`` tolerates every taint that ``narrow`` does, and for at least as long."""
    if wide == narrow:
        return True
    has_any_value = wide.get("operator") == "Exists"
    covers_key = wide.get("key") == narrow.get("key") or (has_any_value and not wide.get("key"))
    covers_effect = wide.get("effect") in (None, narrow.get("effect"))
    covers_time = wide.get("tolerationSeconds", inf) >= narrow.get("tolerationSeconds", inf)
    covers_value = has_any_value or (narrow.get("operator") == "Equal" and narrow.get("value") == wide.get("value"))
    return covers_key and covers_effect and covers_time and covers_value
