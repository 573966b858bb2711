"""The set of pod workers on this node. Upstream: ``pkg/kubelet/pod_workers.go``."""

import asyncio
import contextlib
from collections.abc import Callable, Iterator

from minik8s.apimachinery import v1
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.pods.worker import PodWorker, Stage
from minik8s.kubelet.status.manager import StatusManager


class PodWorkers:
    """Holds the workers by pod UID, so that managers can list, wake and fail pods. The dispatcher fills it."""

    def __init__(self, status_manager: StatusManager, record_event: RecordEvent) -> None:
        self._status_manager = status_manager
        self._record_event = record_event
        self._workers: dict[str, PodWorker] = {}
        self.uids = self._workers.keys()
        self._is_frozen = False
        self._hold: Callable[[PodWorker], None] | None = None

    def get(self, uid: str) -> PodWorker | None:
        return self._workers.get(uid)

    def add(self, worker: PodWorker) -> None:
        self._workers[worker.uid] = worker
        worker.record_event = self._record_event
        if self._hold is not None:
            self._hold(worker)
        if self._is_frozen:
            worker.stop()

    def remove(self, uid: str) -> None:
        del self._workers[uid]

    def active_pods(self) -> list[v1.Pod]:
        """Return the pods that admission counts against the node.

        As upstream, a force-deleted pod is left out while it terminates: the scheduler has reused its resources.
        """
        return [w.pod for w in self._workers.values() if w.holds_resources and not w.removed]

    def fail(self, pod: v1.Pod, reason: str, message: str, grace: int) -> bool:
        """Fail a running pod and record an event. Its containers get at most ``grace`` seconds to stop.

        Return False if the pod was terminating already.
        """
        self._record_event(pod, "Warning", reason, message)
        worker = self._workers[pod["metadata"]["uid"]]
        was_running = worker.stage is Stage.SYNCING
        worker.reject(reason, message, grace)
        return was_running

    def wake(self, uid: str) -> None:
        worker = self._workers.get(uid)
        if worker is not None:
            worker.wake()

    def retry(self, uid: str) -> None:
        worker = self._workers.get(uid)
        if worker is not None:
            worker.retry()

    def wake_all(self) -> None:
        for worker in self._workers.values():
            worker.wake()

    def holding(self) -> set[str]:
        """Return the UIDs of the pods whose requests count against the node's resources."""
        return {uid for uid, worker in self._workers.items() if worker.holds_resources}

    def pods(self) -> list[v1.Pod]:
        """Return all pods, each with the latest status that this kubelet computed."""
        pods: list[v1.Pod] = []
        for worker in self._workers.values():
            status = self._status_manager.get(worker.uid)
            pods.append({**worker.pod, "status": status} if status is not None else worker.pod)
        return pods

    def pod(self, namespace: str, name: str, uid: str = "") -> v1.Pod | None:
        for pod in reversed(self.pods()):  # a force-deleted pod of the same name may still be terminating
            meta = pod["metadata"]
            if meta["namespace"] == namespace and meta["name"] == name and uid in ("", meta["uid"]):
                return pod
        return None

    @contextlib.contextmanager
    def held(self, is_selected: Callable[[v1.Pod], bool]) -> Iterator[None]:
        """Let the selected pods, and such later ones, neither start nor stop containers while the block runs.

        A step that has begun goes on.
        """
        released = asyncio.Event()

        def hold(worker: PodWorker) -> None:
            if is_selected(worker.pod):
                worker.hold = released

        self._hold = hold
        for worker in self._workers.values():
            hold(worker)
        try:
            yield
        finally:
            self._hold = None
            released.set()

    def stop(self) -> None:
        for worker in self._workers.values():
            worker.stop()

    async def freeze(self) -> None:
        """Stop all workers, and those of later pods, so that no container is started any more."""
        self._is_frozen = True
        self.stop()
        await asyncio.gather(*(worker.task for worker in self._workers.values()), return_exceptions=True)
