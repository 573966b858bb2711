"""Admits new pods and routes pod updates to their workers. Upstream: ``HandlePodAdditions`` in ``kubelet.go``."""

from collections.abc import Callable
from typing import Any, Protocol

from minik8s.api.pod import is_terminal
from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import condition_is_true
from minik8s.kubeclient.informer import AddHandler, DeleteHandler, UpdateHandler
from minik8s.kubelet import migrations
from minik8s.kubelet.admission import Rejection
from minik8s.kubelet.container import spec
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.pods.podworkers import PodWorkers
from minik8s.kubelet.pods.worker import PodWorker, Stage
from minik8s.kubelet.status import conditions
from minik8s.kubelet.status.manager import StatusManager


class PodSource(Protocol):
    """A source of pods: the API server's informer, or the static pods."""

    def list(self) -> list[v1.Pod]: ...

    def on(
        self, *, add: AddHandler[v1.Pod], update: UpdateHandler[v1.Pod], delete: DeleteHandler[v1.Pod]
    ) -> object: ...


class PodDispatcher:
    """Gives each pod a worker, created by ``make_worker(pod, on_gone)``.

    ``admit(pod, others)`` returns why the node rejects a pod, or None. ``readmit`` does so for a pod that an
    earlier kubelet has started. ``on_gone(pod)`` is called once a pod is fully cleaned up.
    """

    def __init__(
        self,
        workers: PodWorkers,
        status_manager: StatusManager,
        make_worker: Callable[[v1.Pod, Callable[[PodWorker], None]], PodWorker],
        admit: Callable[[v1.Pod, list[v1.Pod]], Rejection | None],
        record_event: RecordEvent,
        on_gone: Callable[[v1.Pod], None],
        readmit: Callable[[v1.Pod, list[v1.Pod]], Rejection | None] = lambda pod, others: None,
    ) -> None:
        self._workers = workers
        self._status_manager = status_manager
        self._make_worker = make_worker
        self._admit = admit
        self._readmit = readmit
        self._record_event = record_event
        self._on_gone = on_gone

    def follow(self, pods: PodSource) -> None:
        """Start a worker for each pod of the source, and subscribe to the source's changes.

        Call after the source has synced and the PLEG has relisted once.
        """
        for pod in sorted(pods.list(), key=_admission_order):
            self._add(pod)
        pods.on(add=self._on_add, update=self._on_update, delete=self._on_delete)

    def _on_add(self, pod: v1.Pod) -> None:
        if pod["metadata"]["uid"] not in self._workers.uids:
            self._add(pod)

    def _add(self, pod: v1.Pod) -> None:
        if spec.is_mirror(pod):  # only the API's copy of a static pod, which has its own worker
            return
        active = self._workers.active_pods()
        worker = self._make_worker(pod, self._on_worker_gone)
        self._workers.add(worker)
        sandbox = worker.sandbox
        if spec.is_deleting(pod) or is_terminal(pod) or (sandbox and migrations.is_exempt(sandbox)):
            return
        if sandbox is None:
            rejection = self._admit(pod, active)
        else:  # with its allocated resources, not those of a pending resize
            rejection = self._readmit(worker.pod, [other for other in active if not spec.is_deleting(other)])
        if rejection is not None:
            reason, message = rejection
            self._record_event(pod, "Warning", reason, message)
            worker.reject(reason, f"Pod was rejected: {message}")

    def _on_update(self, old: v1.Pod, pod: v1.Pod) -> None:
        worker = self._workers.get(pod["metadata"]["uid"])
        if worker is None:
            self._add(pod)
        elif _needs_sync(old, pod):
            worker.update(pod)
        else:
            worker.renew(pod)  # the echo of our own status write
            was_ended_by_others = worker.stage is Stage.SYNCING and is_terminal(pod)
            if was_ended_by_others or self._is_readiness_overwritten(old, pod):
                worker.wake()

    def _is_readiness_overwritten(self, old: v1.Pod, pod: v1.Pod) -> bool:
        """Return whether an update changed the Ready condition away from the value that this kubelet reported.

        The node controller does so on an unreachable node.
        """
        reported = {"status": self._status_manager.get(pod["metadata"]["uid"]) or {}}
        was_ready = condition_is_true(old, "Ready")
        return condition_is_true(reported, "Ready") == was_ready and condition_is_true(pod, "Ready") != was_ready

    def _on_delete(self, pod: v1.Pod) -> None:
        worker = self._workers.get(pod["metadata"]["uid"])
        if worker is not None:
            worker.pod = pod
            worker.deleted()

    def _on_worker_gone(self, worker: PodWorker) -> None:
        if self._workers.get(worker.uid) is worker:
            self._workers.remove(worker.uid)
            self._on_gone(worker.pod)


def _admission_order(pod: v1.Pod) -> tuple[bool, str]:
    """Put the oldest pods first, but those that have started before all others, which must not take their room."""
    return not (pod.get("status") or {}).get("startTime"), pod["metadata"].get("creationTimestamp") or ""


def _needs_sync(old: v1.Pod, new: v1.Pod) -> bool:
    """Return whether a pod update changes anything that its worker acts on. The kubelet's own status patch does not."""

    def synced_fields(pod: v1.Pod) -> tuple[Any, ...]:
        meta = pod["metadata"]
        status = pod.get("status") or {}
        foreign_conditions = [c for c in conditions.foreign(status) if c["type"] != "PodScheduled"]
        return (
            pod["spec"],
            meta.get("labels"),
            meta.get("annotations"),
            meta.get("deletionTimestamp"),
            meta.get("deletionGracePeriodSeconds"),
            foreign_conditions,
        )

    return synced_fields(old) != synced_fields(new)
