"""The disruption controller: computes in each PodDisruptionBudget's status how many evictions are allowed.

The API server's eviction subresource decrements that number. Upstream: ``pkg/controller/disruption``.
"""

from collections.abc import Iterable
from typing import override

from minik8s.api.pod import is_active, is_ready
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, OwnerReference
from minik8s.apimachinery.selectors import required_labels
from minik8s.controllers.horizontalpodautoscaler.scale_client import NoTarget, ScaleClient
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util.dependents import selector_of
from minik8s.controllers.util.intorstr import scaled
from minik8s.controllers.util.throttle import SyncThrottle
from minik8s.kubeclient import ApiError, Informer, ResourceClient, labelindex

#: How long an eviction that was allowed may take to show as a deleted pod.
_DISRUPTION_SECONDS = 120.0
#: Prefix of the queue keys that name a pod and not a budget.
_POD_KEY_PREFIX = "pod:"
#: Retry delay after the scale of a pod's controller could not be read.
_RETRY_SECONDS = 5.0
#: Controller kinds read from a cache; any other kind is read through its scale subresource.
_SCALES = {
    "ReplicaSet": ("apps/v1", "replicasets"),
    "StatefulSet": ("apps/v1", "statefulsets"),
    "ReplicationController": ("v1", "replicationcontrollers"),
    "Deployment": ("apps/v1", "deployments"),
}


def desired_healthy(budget: v1.PodDisruptionBudget, count: int, scale: int) -> tuple[int, int]:
    """Return ``(expectedPods, desiredHealthy)``. ``count`` is the number of existing pods, ``scale`` their controllers'
    desired replicas.
    """
    spec = budget["spec"]
    if spec.get("maxUnavailable") is not None:
        unavailable = scaled(spec["maxUnavailable"], scale, round_up=True)
        return scale, max(0, scale - unavailable)
    min_available = spec.get("minAvailable")
    if isinstance(min_available, str):
        return scale, scaled(min_available, scale, round_up=True)
    return (0, 0) if min_available is None else (count, min_available)


def status(
    budget: v1.PodDisruptionBudget, selected: Iterable[v1.Pod], scale: int, now: float
) -> tuple[v1.PodDisruptionBudgetStatus, float | None]:
    """Return the PodDisruptionBudget's new status, and the seconds until the next ``disruptedPods`` entry expires (None
    if there is none).

    ``selected`` are the pods that it selects, and ``scale`` is the sum of their controllers' desired replicas.
    """
    selected = list(selected)
    old_status = budget.get("status") or {}
    pods_by_name = {meta.name(p): p for p in selected}
    disrupted: dict[str, str] = {}
    recheck: float | None = None
    for name, when in (old_status.get("disruptedPods") or {}).items():
        seconds_left = meta.parse_time(when) + _DISRUPTION_SECONDS - now
        if name in pods_by_name and not meta.is_deleting(pods_by_name[name]) and seconds_left > 0:
            disrupted[name] = when
            recheck = seconds_left if recheck is None else min(recheck, seconds_left)
    healthy = sum(is_ready(p) and not meta.is_deleting(p) and meta.name(p) not in disrupted for p in selected)
    expected, desired = desired_healthy(budget, len(selected), scale)
    allowed = max(0, healthy - desired) if expected > 0 else 0
    new_status: v1.PodDisruptionBudgetStatus = {
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "expectedPods": expected,
        "disruptionsAllowed": allowed,
        "observedGeneration": budget["metadata"].get("generation", 0),
    }
    if disrupted:
        new_status["disruptedPods"] = disrupted
    new_status["conditions"] = [c.copy() for c in old_status.get("conditions") or ()]
    condition: v1.Condition = {
        "type": "DisruptionAllowed",
        "status": "True" if allowed else "False",
        "reason": "SufficientPods" if allowed else "InsufficientPods",
        "message": "",
        "observedGeneration": budget["metadata"].get("generation", 0),
    }
    meta.set_condition(new_status, condition, meta.format_time(now))
    return new_status, recheck


def failed_status(budget: v1.PodDisruptionBudget, message: str, now: float) -> v1.PodDisruptionBudgetStatus:
    """Return a status that allows no disruptions, for when the expected pod count is unknown."""
    new_status: v1.PodDisruptionBudgetStatus = {
        "currentHealthy": 0,
        "desiredHealthy": 0,
        "expectedPods": 0,
        **(budget.get("status") or {}),
    }
    new_status |= {"disruptionsAllowed": 0, "conditions": [c.copy() for c in new_status.get("conditions") or ()]}
    condition: v1.Condition = {
        "type": "DisruptionAllowed",
        "status": "False",
        "reason": "SyncFailed",
        "message": message,
    }
    if new_status.get("observedGeneration"):
        condition["observedGeneration"] = new_status["observedGeneration"]
    meta.set_condition(new_status, condition, meta.format_time(now))
    return new_status


def stale_at(pod: v1.Pod) -> float | None:
    """Return when an active pod's DisruptionTarget condition becomes stale, or None if it has none."""
    condition = meta.get_condition(pod, "DisruptionTarget")
    if condition is None or condition.get("status") != "True" or not is_active(pod):
        return None
    if condition.get("reason") == "TerminationByKubelet":  # the kubelet ends the pod without deleting it
        return None
    since = condition.get("lastTransitionTime")
    return (meta.parse_time(since) if since else 0.0) + _DISRUPTION_SECONDS


class DisruptionController(BaseController):
    name = "disruption-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.budgets: Informer[v1.PodDisruptionBudget] = self.watch("policy/v1", "poddisruptionbudgets")
        self.budgets.add_index("namespace", lambda budget: [meta.namespace(budget)])
        self.pods: Informer[v1.Pod] = self.watch("v1", "pods")
        labelindex.index_labels(self.pods)
        served = {f"{r.api_version}/{r.plural}" for r in context.resources}
        self.scales = {
            kind: self.watch(api_version, plural)
            for kind, (api_version, plural) in _SCALES.items()
            if f"{api_version}/{plural}" in served
        }
        self.targets = ScaleClient(self.client, context.resources)
        self.api: ResourceClient[v1.PodDisruptionBudget] = self.client.resource("policy/v1", "poddisruptionbudgets")
        self.events = context.recorder("controllermanager")
        self.throttle = SyncThrottle(self.queue)
        labelindex.index_selectors(self.budgets, lambda budget: required_labels(selector_of(budget)))
        self.budgets.on(delete=lambda budget: self.throttle.forget(meta.key(budget)))
        self.budgets.on(lambda b: self.queue.add(meta.key(b)), lambda old, new: self.queue.add(meta.key(new)))
        for informer in self.scales.values():
            informer.on(update=self._owner_updated)
        self.pods.on_any(self._watch_disruption)
        self.pods.on(self._enqueue_budgets, self._pod_updated, self._enqueue_budgets)

    def _watch_disruption(self, pod: v1.Pod) -> None:
        if stale_at(pod) is not None:
            self.queue.add(_POD_KEY_PREFIX + meta.key(pod))

    def _owner_updated(self, old: Object, new: Object) -> None:
        if old["spec"].get("replicas") != new["spec"].get("replicas"):
            for budget in self.budgets.by_index("namespace", meta.namespace(new)):
                self.queue.add(meta.key(budget))

    def _enqueue_budgets(self, pod: v1.Pod) -> None:
        candidates = labelindex.may_select(self.budgets, pod)
        budgets = [budget for budget in candidates if selector_of(budget).matches(meta.labels(pod))]
        for budget in budgets:
            self.throttle.add(meta.key(budget), (budget.get("status") or {}).get("expectedPods") or 0)
        if len(budgets) > 1:  # the API server refuses to evict such a pod
            message = f'Pod "{meta.namespace(pod)}"/"{meta.name(pod)}" matches multiple PodDisruptionBudgets.'
            self.events.event(pod, "Warning", "MultiplePodDisruptionBudgets", message)

    def _pod_updated(self, old: v1.Pod, new: v1.Pod) -> None:
        if meta.labels(old) != meta.labels(new):
            self._enqueue_budgets(old)
        elif _budget_inputs(old) == _budget_inputs(new):
            return
        self._enqueue_budgets(new)

    async def _reset_stale_condition(self, key: str) -> None:
        """Reset a stale DisruptionTarget condition, so that a later pod failure is not mistaken for a disruption."""
        pod = self.pods.get(key.removeprefix(_POD_KEY_PREFIX))
        if pod is None or (when := stale_at(pod)) is None:
            return
        if when > self.clock():
            self.queue.add_after(key, when - self.clock())
            return
        reset: v1.Condition = {
            "type": "DisruptionTarget",
            "status": "False",
            "lastTransitionTime": meta.format_time(self.clock()),
        }
        reset["observedGeneration"] = pod["metadata"].get("generation", 0)
        conditions = [reset if c["type"] == reset["type"] else c for c in pod["status"]["conditions"]]
        await self.client.resource("v1", "pods").update_status(
            {**pod, "status": {**pod["status"], "conditions": conditions}}
        )

    @override
    async def reconcile(self, key: str) -> None:
        if key.startswith(_POD_KEY_PREFIX):
            await self._reset_stale_condition(key)
            return
        budget = self.budgets.get(key)
        if budget is None:
            return
        self.throttle.synced(key)
        selected = labelindex.selected(self.pods, meta.namespace(budget), selector_of(budget))
        if not selected:
            self.events.event(budget, "Normal", "NoPods", "No matching pods found")
        try:
            new_status, recheck = status(budget, selected, await self._scale(budget, selected), self.clock())
        except NoTarget as error:
            message = f"Failed to calculate the number of expected pods: {error}"
            self.events.event(budget, "Warning", "CalculateExpectedPodCountFailed", message)
            new_status = failed_status(budget, str(error), self.clock())
            recheck = _RETRY_SECONDS
        self._report_undeleted(budget, selected, new_status)
        if recheck is not None:
            self.queue.add_after(key, recheck)
        if new_status != (budget.get("status") or {}):
            try:
                await self.api.update_status({**budget, "status": new_status})
            except ApiError as error:
                if not error.not_found:
                    raise

    def _report_undeleted(
        self, budget: v1.PodDisruptionBudget, selected: list[v1.Pod], new_status: v1.PodDisruptionBudgetStatus
    ) -> None:
        """Record an event for each pod whose eviction was allowed, and has expired without its deletion."""
        disrupted = (budget.get("status") or {}).get("disruptedPods") or {}
        expired = disrupted.keys() - (new_status.get("disruptedPods") or {}).keys()
        for pod in selected if expired else ():
            if meta.name(pod) in expired and not meta.is_deleting(pod):
                message = f"Pod was expected by PDB {meta.key(budget)} to be deleted but it wasn't"
                self.events.event(pod, "Warning", "NotDeleted", message)

    async def _scale(self, budget: v1.PodDisruptionBudget, selected: list[v1.Pod]) -> int:
        """Return the sum of the desired replicas of the controllers of the ``selected`` pods.

        Return 0 if the budget has neither ``maxUnavailable`` nor a percentage ``minAvailable``, since only those
        depend on the sum. Raises NoTarget if a controller's scale cannot be read.
        """
        spec = budget["spec"]
        if spec.get("maxUnavailable") is None and not isinstance(spec.get("minAvailable"), str):
            return 0
        controllers = [meta.controller_of(pod) for pod in selected]
        if None in controllers:
            message = (
                "Pods selected by this PodDisruptionBudget were found to be unmanaged. As a result, the status of the "
                "PDB cannot be calculated correctly, which may result in undefined behavior. To account for these pods "
                'please set ".spec.minAvailable" field of the PDB to an integer value.'
            )
            self.events.event(budget, "Warning", "UnmanagedPods", message)
        distinct = {reference["uid"]: (reference, pod) for pod in selected if (reference := meta.controller_of(pod))}
        replicas_by_uid = {}  # several ReplicaSets may resolve to one Deployment
        for reference, pod in distinct.values():
            uid, replicas = await self._replicas(reference, pod)
            replicas_by_uid[uid] = replicas
        return sum(replicas_by_uid.values())

    async def _replicas(self, reference: OwnerReference, pod: v1.Pod) -> tuple[str, int]:
        """Return the uid and desired replicas of a pod's controller. A ReplicaSet resolves to its Deployment."""
        namespace = meta.namespace(pod)
        missing = f'found no controllers for pod "{meta.name(pod)}"'
        owner = self._cached_controller(reference, namespace)
        if owner is not None:
            parent = meta.controller_of(owner)
            if parent is not None and (owner["kind"], parent["kind"]) == ("ReplicaSet", "Deployment"):
                owner = self._cached_controller(parent, namespace) or owner
            return meta.uid(owner), owner["spec"].get("replicas", 1)
        resource, *_ = await self.targets.resources(reference["apiVersion"], reference["kind"])
        api = self.client.resource(resource.api_version, resource.plural)
        try:
            scale = await api.get(reference["name"], namespace, subresource="scale")
        except ApiError as error:
            # A missing object is named in the details; a missing subresource is not.
            if error.not_found and not (error.status.get("details") or {}).get("name"):
                name = f"{resource.plural}.{resource.group}".rstrip(".")
                raise NoTarget(f"{name} does not implement the scale subresource") from None
            raise NoTarget(missing if error.not_found else str(error)) from None
        if meta.uid(scale) != reference["uid"]:
            raise NoTarget(missing)
        return reference["uid"], (scale.get("spec") or {}).get("replicas", 0)

    def _cached_controller(self, reference: OwnerReference, namespace: str) -> Object | None:
        informer = self.scales.get(reference["kind"])
        owner = informer.get(f"{namespace}/{reference['name']}") if informer else None
        return owner if owner is not None and meta.uid(owner) == reference["uid"] else None


def _budget_inputs(pod: v1.Pod) -> tuple[bool, bool, OwnerReference | None]:
    """Return the facts about a pod that a budget's status depends on, apart from its labels."""
    return is_ready(pod), meta.is_deleting(pod), meta.controller_of(pod)
