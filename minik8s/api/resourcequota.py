"""Quota evaluators, which compute the quota usage of an object. Upstream: ``pkg/quota/v1/evaluator/core``.

The API server uses them to charge quotas at admission, and the resource quota controller to recompute usage.
Resource names are those of ``ResourceQuota.spec.hard``: ``requests.cpu``, ``services.nodeports``,
``count/deployments.apps``.
"""

import time
from collections.abc import Callable, Iterable
from typing import Any, Generic, override

from minik8s.api.pod import is_terminal
from minik8s.api.podresources import Amounts, add, amounts, pod_limits, pod_requests
from minik8s.apimachinery import meta, quantity, v1
from minik8s.apimachinery.meta import ObjectT, ReadOnlyObject
from minik8s.apimachinery.quantity import Quantity

_ONE = Quantity(1)
_ZERO = Quantity(0)
_REQUESTS = "requests."
_HUGE_PAGES = "hugepages-"


class Evaluator(Generic[ObjectT]):
    """The base quota evaluator, which charges one unit of ``count/<plural>.<group>`` for each object of a kind.

    ``alias`` is an older quota resource name that counts the same objects, such as ``secrets``.
    """

    def __init__(self, group: str, plural: str, alias: str = "") -> None:
        self.group = group
        self.plural = plural
        self.count = f"count/{plural}.{group}" if group else f"count/{plural}"
        self._names = (self.count, alias) if alias else (self.count,)

    def handles(self, operation: str, subresource: str) -> bool:
        """Report whether this admission operation can change quota usage."""
        return operation == "CREATE" and not subresource

    def matching(self, names: Iterable[str]) -> list[str]:
        """Return the resource names in a quota that this evaluator tracks, sorted."""
        return sorted(name for name in names if self.tracks(name))

    def tracks(self, name: str) -> bool:
        return name in self._names

    def usage(self, obj: ObjectT) -> Amounts:
        return dict.fromkeys(self._names, _ONE)

    def in_scope(self, selector: v1.ScopedResourceSelectorRequirement, obj: ObjectT) -> bool:
        """Report whether the object matches a quota scope selector. Most kinds match none."""
        return False

    def changes_scope(self, old: ObjectT, new: ObjectT) -> bool:
        """Report whether an update may move the object into or out of a quota's scope."""
        return False

    def missing(self, required: Iterable[str], obj: ObjectT) -> str:
        """Check that an object specifies the resources in ``required``, the names that a quota limits, such as
        ``limits.cpu``. Return an error message if it does not, else "". Only pods have such a rule.
        """
        return ""


# --- pods -------------------------------------------------------------------------------------------------------

_COMPUTE = ("cpu", "memory", "ephemeral-storage")
_POD_NAMES = frozenset(("pods", *_COMPUTE, *(f"{p}.{name}" for p in ("requests", "limits") for name in _COMPUTE)))
#: A quota on these resources requires every container to specify them. Upstream keeps this for compatibility.
_REQUIRED_RESOURCES = frozenset(("cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"))


class PodEvaluator(Evaluator[v1.Pod]):
    """Computes the quota usage of pods. ``clock`` returns Unix time, to stop charging pods past their grace period."""

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        super().__init__("", "pods")
        self._clock = clock

    @override
    def handles(self, operation: str, subresource: str) -> bool:
        return (operation, subresource) in (("CREATE", ""), ("UPDATE", "resize"))

    @override
    def changes_scope(self, old: v1.Pod, new: v1.Pod) -> bool:
        return _is_terminating(old) != _is_terminating(new)

    @override
    def tracks(self, name: str) -> bool:
        if name == self.count or name in _POD_NAMES:
            return True
        return name.startswith((_HUGE_PAGES, _REQUESTS + _HUGE_PAGES)) or _is_extended_in_quota(name)

    @override
    def usage(self, obj: v1.Pod) -> Amounts:
        used = {self.count: _ONE}
        if self._is_charged(obj):
            add(used, _compute_usage(pod_requests(obj, resized=True), pod_limits(obj, resized=True)))
        return used

    def _is_charged(self, pod: v1.Pod) -> bool:
        """Report whether a pod's resources count against quota. They do not if it has succeeded or failed, or if its
        deletion is overdue by more than its grace period.
        """
        if is_terminal(pod):
            return False
        metadata = pod["metadata"]
        grace = metadata.get("deletionGracePeriodSeconds")
        if not metadata.get("deletionTimestamp") or grace is None:
            return True
        return self._clock() <= meta.parse_time(metadata["deletionTimestamp"]) + grace

    @override
    def missing(self, required: Iterable[str], obj: v1.Pod) -> str:
        needed = _REQUIRED_RESOURCES.intersection(required)
        pod_level = obj["spec"].get("resources") or {}
        if not needed or pod_level.get("requests") or pod_level.get("limits"):
            return ""
        containers_lacking: dict[str, set[str]] = {}
        for field in ("containers", "initContainers"):
            for container in obj["spec"].get(field) or ():
                resources = container.get("resources") or {}
                specified = _compute_usage(amounts(resources.get("requests")), amounts(resources.get("limits")))
                for name in needed - specified.keys():
                    containers_lacking.setdefault(name, set()).add(container.get("name", ""))
        if not containers_lacking:
            return ""
        return "must specify " + "; ".join(
            f"{name} for: {','.join(sorted(containers_lacking[name]))}" for name in sorted(containers_lacking)
        )

    @override
    def in_scope(self, selector: v1.ScopedResourceSelectorRequirement, obj: v1.Pod) -> bool:
        scope = selector.get("scopeName")
        spec = obj["spec"]
        if scope in ("Terminating", "NotTerminating"):
            return _is_terminating(obj) == (scope == "Terminating")
        if scope in ("BestEffort", "NotBestEffort"):
            is_best_effort = (obj.get("status") or {}).get("qosClass") == "BestEffort"
            return is_best_effort == (scope == "BestEffort")
        if scope == "PriorityClass":
            name = spec.get("priorityClassName")
            return selects(selector, [name] if name else [])
        return scope == "CrossNamespacePodAffinity" and _crosses_namespaces(spec.get("affinity") or {})


def _is_terminating(pod: v1.Pod) -> bool:
    return pod["spec"].get("activeDeadlineSeconds") is not None


def _compute_usage(requests: Amounts, limits: Amounts) -> Amounts:
    """Convert requests and limits to amounts under their quota resource names."""
    used = {"pods": _ONE}
    for name in _COMPUTE:
        if name in requests:
            used[name] = requests[name]
            used[_REQUESTS + name] = requests[name]
        if name in limits:
            used[f"limits.{name}"] = limits[name]
    for name, amount in requests.items():
        if name.startswith(_HUGE_PAGES):
            used[name] = amount
            used[_REQUESTS + name] = amount
        elif is_extended(name):
            used[_REQUESTS + name] = amount
    return used


def is_native(name: str) -> bool:
    """Report whether a resource name is native to Kubernetes, rather than an extended resource."""
    return "/" not in name or "kubernetes.io/" in name


def is_extended(name: str) -> bool:
    return not is_native(name) and not name.startswith(_REQUESTS)


def _is_extended_in_quota(name: str) -> bool:
    return not is_native(name) and name.startswith(_REQUESTS)


def selects(selector: v1.ScopedResourceSelectorRequirement, present: list[str]) -> bool:
    """Report whether a quota scope selector (``Exists``, ``DoesNotExist``, ``In`` or ``NotIn``) matches ``present``, an
    object's values for that scope, such as its priority class name.
    """
    operator = selector.get("operator")
    values = selector.get("values") or ()
    if operator == "Exists":
        return bool(present)
    if operator == "DoesNotExist":
        return not present
    if operator == "In":
        return any(value in values for value in present)
    return not present or any(value not in values for value in present)


def _crosses_namespaces(affinity: v1.Affinity) -> bool:
    for kind in ("podAffinity", "podAntiAffinity"):
        rules = affinity.get(kind) or {}
        terms = list(rules.get("requiredDuringSchedulingIgnoredDuringExecution") or ())
        for weighted in rules.get("preferredDuringSchedulingIgnoredDuringExecution") or ():
            terms.append(weighted.get("podAffinityTerm") or {})
        if any(term.get("namespaces") or term.get("namespaceSelector") is not None for term in terms):
            return True
    return False


# --- services and claims ----------------------------------------------------------------------------------------


class ServiceEvaluator(Evaluator[v1.Service]):
    """Computes the quota usage of Services: their count, node ports and load balancers."""

    def __init__(self) -> None:
        super().__init__("", "services", "services")

    @override
    def handles(self, operation: str, subresource: str) -> bool:
        return operation in ("CREATE", "UPDATE")  # its type may change

    @override
    def tracks(self, name: str) -> bool:
        return name in (self.count, "services", "services.nodeports", "services.loadbalancers")

    @override
    def usage(self, obj: v1.Service) -> Amounts:
        spec = obj.get("spec") or {}
        ports = spec.get("ports") or []
        kind = spec.get("type")
        node_ports = len(ports) if kind in ("NodePort", "LoadBalancer") else 0
        if kind == "LoadBalancer" and spec.get("allocateLoadBalancerNodePorts") is False:
            node_ports = sum(bool(port.get("nodePort")) for port in ports)
        return {
            **super().usage(obj),
            "services.nodeports": Quantity(node_ports),
            "services.loadbalancers": Quantity(int(kind == "LoadBalancer")),
        }


_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
_STORAGE_CLASS_INFIX = ".storageclass.storage.k8s.io/"
_CLAIMS = "persistentvolumeclaims"
_STORAGE = "requests.storage"


class ClaimEvaluator(Evaluator[v1.PersistentVolumeClaim]):
    """Computes the quota usage of PersistentVolumeClaims: count and storage, in total and per storage class."""

    def __init__(self) -> None:
        super().__init__("", _CLAIMS, _CLAIMS)

    @override
    def handles(self, operation: str, subresource: str) -> bool:
        return operation in ("CREATE", "UPDATE") and subresource in ("", "status")

    @override
    def tracks(self, name: str) -> bool:
        return name in (self.count, _CLAIMS, _STORAGE) or name.endswith(
            (_STORAGE_CLASS_INFIX + _CLAIMS, _STORAGE_CLASS_INFIX + _STORAGE)
        )

    @override
    def usage(self, obj: v1.PersistentVolumeClaim) -> Amounts:
        used = super().usage(obj)
        storage = self._storage(obj)
        if storage is not None:
            used[_STORAGE] = storage
        name = (obj["metadata"].get("annotations") or {}).get(_CLASS_ANNOTATION)
        name = obj["spec"].get("storageClassName") if name is None else name
        if name:
            used[name + _STORAGE_CLASS_INFIX + _CLAIMS] = _ONE
            if storage is not None:
                used[name + _STORAGE_CLASS_INFIX + _STORAGE] = storage
        return used

    @override
    def in_scope(self, selector: v1.ScopedResourceSelectorRequirement, obj: v1.PersistentVolumeClaim) -> bool:
        return selector.get("scopeName") == "VolumeAttributesClass" and selects(selector, attributes_classes(obj))

    @override
    def changes_scope(self, old: v1.PersistentVolumeClaim, new: v1.PersistentVolumeClaim) -> bool:
        return attributes_classes(old) != attributes_classes(new)

    def _storage(self, claim: v1.PersistentVolumeClaim) -> Quantity | None:
        """Return the larger of the claim's requested and allocated storage, rounded up to bytes. They differ after a
        reverted expansion.
        """
        requested = ((claim["spec"].get("resources") or {}).get("requests") or {}).get("storage")
        if requested is None:
            return None
        allocated = ((claim.get("status") or {}).get("allocatedResources") or {}).get("storage", "0")
        larger = max(quantity.parse(requested), quantity.parse(allocated))
        rounded = Quantity(larger.value, 0, larger.format)
        return larger if rounded == larger else rounded


def attributes_classes(obj: ReadOnlyObject) -> list[str]:
    """Return the VolumeAttributesClasses that a claim or a volume requests, has, or is changing to."""
    spec: v1.PersistentVolumeClaimSpec = obj["spec"]
    status: v1.PersistentVolumeClaimStatus = obj["status"] if obj.get("status") else {}
    names = {
        spec.get("volumeAttributesClassName"),
        status.get("currentVolumeAttributesClassName"),
        (status.get("modifyVolumeStatus") or {}).get("targetVolumeAttributesClassName"),
    }
    return sorted(filter(None, names))


# --- devices --------------------------------------------------------------------------------------------------------

DEVICES_OF_CLASS = ".deviceclass.resource.k8s.io/devices"
#: What a request for all devices is charged: the most that one claim can be allocated.
_MAX_DEVICES = 32


class ResourceClaimEvaluator(Evaluator[v1.ResourceClaim]):
    """Computes the quota usage of ResourceClaims: their count, and the devices that they request of each class."""

    def __init__(self) -> None:
        super().__init__("resource.k8s.io", "resourceclaims")

    @override
    def tracks(self, name: str) -> bool:
        return name == self.count or name.endswith(DEVICES_OF_CLASS)

    @override
    def usage(self, obj: v1.ResourceClaim) -> Amounts:
        used = super().usage(obj)
        for request in ((obj.get("spec") or {}).get("devices") or {}).get("requests") or ():
            add(used, _most_devices(request.get("firstAvailable") or [request["exactly"]]))
        return used


def _most_devices(alternatives: Iterable[v1.ExactDeviceRequest | v1.DeviceSubRequest]) -> Amounts:
    """Return the most devices of each class that any alternative of one request can be allocated."""
    maxima: Amounts = {}
    for alternative in alternatives:
        name = alternative["deviceClassName"] + DEVICES_OF_CLASS
        count = _MAX_DEVICES if alternative.get("allocationMode") == "All" else alternative.get("count", 1)
        maxima[name] = max(maxima.get(name, _ZERO), Quantity(count))
    return maxima


# --- registry -------------------------------------------------------------------------------------------------------

_ALIASES = ("configmaps", "resourcequotas", "replicationcontrollers", "secrets")
#: Never counted, because they change too often or are not stored.
IGNORED = frozenset((("", "events"), ("events.k8s.io", "events"), ("", "bindings")))


def evaluators(clock: Callable[[], float] = time.time) -> dict[tuple[str, str], Evaluator[Any]]:
    """Return the specialized evaluators by (group, plural). Other kinds use ``Evaluator(group, plural)``."""
    specialized: list[Evaluator[Any]] = [
        PodEvaluator(clock),
        ServiceEvaluator(),
        ClaimEvaluator(),
        ResourceClaimEvaluator(),
    ]
    specialized += [Evaluator("", plural, plural) for plural in _ALIASES]
    return {(evaluator.group, evaluator.plural): evaluator for evaluator in specialized}


def scope_selectors(quota: ReadOnlyObject) -> list[v1.ScopedResourceSelectorRequirement]:
    """Return a quota's ``scopes`` and ``scopeSelector`` as one list of selector expressions."""
    spec: v1.ResourceQuotaSpec = quota["spec"] if quota.get("spec") else {}
    from_scopes: list[v1.ScopedResourceSelectorRequirement] = [
        {"scopeName": scope, "operator": "Exists"} for scope in spec.get("scopes") or ()
    ]
    return from_scopes + ((spec.get("scopeSelector") or {}).get("matchExpressions") or [])


def in_all_scopes(quota: ReadOnlyObject, evaluator: Evaluator[ObjectT], obj: ObjectT) -> bool:
    return all(evaluator.in_scope(selector, obj) for selector in scope_selectors(quota))


def total(quota: ReadOnlyObject, evaluator: Evaluator[ObjectT], objects: Iterable[ObjectT]) -> Amounts:
    """Sum the usage of ``objects`` for each resource in ``spec.hard`` that the evaluator tracks, including zeros."""
    names = evaluator.matching((quota.get("spec") or {}).get("hard") or ())
    used = dict.fromkeys(names, _ZERO)
    if names:
        for obj in objects:
            if in_all_scopes(quota, evaluator, obj):
                add(used, {name: amount for name, amount in evaluator.usage(obj).items() if name in used})
    return used
