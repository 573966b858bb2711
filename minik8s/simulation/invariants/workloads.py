"""Checks the guarantees of StatefulSets, disruption budgets and Jobs at every write."""

import math
from collections import defaultdict
from collections.abc import Coroutine, Sequence
from typing import Any
from urllib.parse import unquote

from minik8s.apimachinery import meta, selectors
from minik8s.apimachinery.meta import Object
from minik8s.kubelet.criapi import ContainerState
from minik8s.simulation.components import Kubelet
from minik8s.simulation.errors import Guarantee, Violation
from minik8s.simulation.history import Change, History, describe
from minik8s.simulation.traffic import Request

_TRACKING = "batch.kubernetes.io/job-tracking"


def phase(pod: Object | None) -> str:
    """Return a pod's phase; empty for None."""
    return str(((pod or {}).get("status") or {}).get("phase") or "")


def is_healthy(pod: Object | None) -> bool:
    """Return whether a pod exists, is ready and is not terminating."""
    return pod is not None and meta.condition_is_true(pod, "Ready") and not meta.is_deleting(pod)


def selected(history: History, budget: Object) -> list[Object]:
    """Return the pods that a PodDisruptionBudget selects."""
    selector = selectors.from_label_selector(budget["spec"].get("selector"))
    return [pod for pod in history.list("Pod", meta.namespace(budget)) if selector.matches(meta.labels(pod))]


def _controller(pod: Object, kind: str) -> str:
    """Return the uid of a pod's controller if that is of ``kind``, else an empty string."""
    owner = meta.controller_of(pod)
    return owner["uid"] if owner is not None and owner["kind"] == kind else ""


class AtMostOne:
    """Checks, whenever a StatefulSet's pod is reported running, that no node still runs an earlier pod of that name.

    It asks the runtimes, because the API cannot hold two pods of one name.
    """

    def __init__(self, history: History, kubelets: Sequence[Kubelet]) -> None:
        self._kubelets = {kubelet.node: kubelet for kubelet in kubelets}
        #: Pod name -> the deleted pods of that name that may still run: their node by uid.
        self._deleted: defaultdict[str, dict[str, str]] = defaultdict(dict)
        history.listeners.append(self._changed)

    def _changed(self, change: Change) -> None:
        pod = change.obj
        if change.kind != "Pod" or not _controller(pod, "StatefulSet") or not (node := pod["spec"].get("nodeName")):
            return
        earlier = self._deleted[meta.key(pod)]
        if change.new is None:
            earlier[meta.uid(pod)] = node
        elif earlier and phase(pod) == "Running" and self._runs(node, meta.uid(pod)):
            for uid, other in earlier.items():
                if self._runs(other, uid):
                    raise Violation(Guarantee.AT_MOST_ONE, f"{describe(pod)} runs on {node}, and still on {other}")

    def _runs(self, node: str, uid: str) -> bool:
        """Return whether a node's runtime has a running container of the pod with this uid."""
        component = self._kubelets.get(node)
        if component is None or not component.running or component.nodes is None:
            return False
        kubelet = component.nodes.kubelets.get(node)
        if kubelet is None:
            return False
        sandboxes = {s.id for s in _run_without_waiting(kubelet.runtime.list_pod_sandbox()) if s.metadata.uid == uid}
        containers = _run_without_waiting(kubelet.runtime.list_containers())
        return any(c.state is ContainerState.RUNNING and c.pod_sandbox_id in sandboxes for c in containers)


def _run_without_waiting[T](call: Coroutine[Any, Any, T]) -> T:
    """Return the result of a hollow runtime's call, which never waits."""
    try:
        call.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    raise AssertionError("the hollow runtime suspended a read")


class Budgets:
    """Checks that evictions never take more healthy pods than a budget had to spare.

    A budget's status may lag behind its pods, so an eviction need not fit the present. But there must be some moment
    whose spare pods cover all evictions since. That allowance is kept for each budget.
    """

    def __init__(self, history: History) -> None:
        self._history = history
        self._allowance: dict[str, int] = {}  # by the budget's uid
        #: The uids of the pods that were healthy when their eviction was requested, by ``namespace/name``.
        self._requested: dict[str, str] = {}
        history.listeners.append(self._changed)

    def requested(self, request: Request) -> None:
        """Note which pod a request tries to evict or to delete."""
        parts = unquote(request.target.partition("?")[0]).split("/")
        match parts:  # /api/v1/namespaces/NAMESPACE/pods/NAME[/SUBRESOURCE]
            case [_, _, _, _, namespace, "pods", name, *_]:
                key = f"{namespace}/{name}"
            case _:
                return
        if request.method == "DELETE":  # budgets do not bind a plain deletion, which may overtake an eviction
            self._requested[key] = self._deleted_mark(key)
        elif parts[-1] == "eviction" and self._requested.get(key) != self._deleted_mark(key):
            self._requested[key] = self._uid(key)

    def _uid(self, key: str) -> str:
        pod = self._history.objects["Pod"].get(key)
        return meta.uid(pod) if pod else ""

    def _deleted_mark(self, key: str) -> str:
        return f"deleted {self._uid(key)}"

    def _changed(self, change: Change) -> None:
        if change.kind not in ("Pod", "PodDisruptionBudget"):
            return
        evicted = None
        if change.kind == "Pod" and (change.new is None or meta.is_deleting(change.new)):
            was_requested = self._requested.pop(meta.key(change.obj), None) == meta.uid(change.obj)
            evicted = change.old if was_requested and is_healthy(change.old) else None
        for budget in self._history.list("PodDisruptionBudget", meta.namespace(change.obj)):
            self._update(budget, evicted)

    def _update(self, budget: Object, evicted: Object | None) -> None:
        """Charge an eviction to a budget's allowance, then raise the allowance to the pods that it can spare now."""
        uid = meta.uid(budget)
        pods = selected(self._history, budget)
        healthy = sum(map(is_healthy, pods))
        desired = _desired_healthy(budget)
        selector = selectors.from_label_selector(budget["spec"].get("selector"))
        if evicted is not None and uid in self._allowance and selector.matches(meta.labels(evicted)):
            self._allowance[uid] -= 1
            if self._allowance[uid] < 0:
                detail = f"evicting {describe(evicted)} left {healthy} healthy pods; {describe(budget)} needs {desired}"
                raise Violation(Guarantee.BUDGETS, detail)
        if "conditions" in (budget.get("status") or {}):  # before that, an API server may not know of the budget
            self._allowance[uid] = max(self._allowance.get(uid, 0), healthy - desired)


def _desired_healthy(budget: Object) -> int:
    """Return how many healthy pods a PodDisruptionBudget requires."""
    spec = budget["spec"]
    status = budget.get("status") or {}
    min_available = spec.get("minAvailable")
    max_unavailable = spec.get("maxUnavailable")
    if isinstance(min_available, int):
        return min_available
    # The pods' scale may come from any controller's scale subresource, so take the budget's word for it.
    scale = int(status.get("expectedPods") or 0)
    amount = min_available if max_unavailable is None else max_unavailable
    count = math.ceil(scale * int(amount[:-1]) / 100) if isinstance(amount, str) else amount or 0
    return count if max_unavailable is None else max(0, scale - count)


class JobCounts:
    """Checks that a Job's ``status.succeeded`` never exceeds the pods that succeeded, and includes them all when the
    Job completes.
    """

    def __init__(self, history: History) -> None:
        # By the Job's uid: the pods that succeeded, and those of them that it tracked and so must count.
        self._succeeded: defaultdict[str, set[str]] = defaultdict(set)
        self._tracked: defaultdict[str, set[str]] = defaultdict(set)
        history.listeners.append(self._changed)

    def _changed(self, change: Change) -> None:
        if change.kind == "Pod" and phase(change.obj) == "Succeeded" and (job := _controller(change.obj, "Job")):
            self._succeeded[job].add(meta.uid(change.obj))
            if meta.has_finalizer(change.obj, _TRACKING) and not meta.is_deleting(change.obj):
                self._tracked[job].add(meta.uid(change.obj))
        elif change.kind == "Job" and change.new is None:
            self._succeeded.pop(meta.uid(change.obj), None)
            self._tracked.pop(meta.uid(change.obj), None)
        elif change.kind == "Job" and "managedBy" not in change.obj["spec"]:
            self._check(change.obj)

    def _check(self, job: Object) -> None:
        counted = (job.get("status") or {}).get("succeeded", 0)
        uid = meta.uid(job)
        complete = meta.condition_is_true(job, "Complete") and job["spec"].get("completionMode") != "Indexed"
        if counted > len(self._succeeded[uid]) or (complete and counted < len(self._tracked[uid])):
            detail = f"{describe(job)} reports {counted} succeeded pods, but {len(self._succeeded[uid])} succeeded"
            raise Violation(Guarantee.JOB_COUNT, detail)
