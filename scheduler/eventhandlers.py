"""Informer event handlers that update the scheduler cache and queue. Upstream: ``pkg/scheduler/eventhandlers.go``."""

import logging
from collections.abc import Container, Sequence

from minik8s.apimachinery import v1
from minik8s.kubeclient import Informer, InformerFactory
from minik8s.scheduler.backend.cache import Cache
from minik8s.scheduler.backend.nominator import Nominator
from minik8s.scheduler.backend.queue import SchedulingQueue
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.nomination import end_nomination
from minik8s.scheduler.ondemand import LazyInformers

log = logging.getLogger(__name__)

#: Terminated pods hold no resources; with this selector the watch reports their end as a deletion.
LIVE_PODS = "status.phase!=Succeeded,status.phase!=Failed"


class EventHandlers:
    """Feeds informer events to the scheduler cache and queue. A pending pod is queued only if its ``schedulerName`` is
    in ``schedulers``, but all bound pods are cached.
    """

    def __init__(
        self,
        cache: Cache,
        queue: SchedulingQueue,
        nominator: Nominator,
        schedulers: Container[str],
        needs: Sequence[LazyInformers] = (),
    ) -> None:
        """Set up the handlers. ``needs`` are on-demand caches that must sync before pods that use them are queued."""
        self._cache = cache
        self._queue = queue
        self._nominator = nominator
        self._schedulers = schedulers
        self._lazy_informers = needs

    def attach(self, factory: InformerFactory) -> None:
        nodes: Informer[v1.Node] = factory.informer("v1", "nodes")
        nodes.on(self.node_changed, lambda old, new: self.node_changed(new), self.node_deleted)
        pods: Informer[v1.Pod] = factory.informer("v1", "pods", field_selector=LIVE_PODS)
        pods.on(self.pod_added, self.pod_updated, self.pod_deleted)
        namespaces: Informer[v1.Namespace] = factory.informer("v1", "namespaces")
        namespaces.on(self.namespace_changed, lambda old, new: self.namespace_changed(new), self.namespace_deleted)

    # --- nodes and namespaces

    def node_changed(self, node: v1.Node) -> None:
        info, change = self._cache.set_node(node)
        self._queue.move(change or ClusterEvent.NODE_OTHER, None, info)

    def node_deleted(self, node: v1.Node) -> None:
        self._cache.remove_node(node["metadata"]["name"])
        self._queue.move(ClusterEvent.NODE_DELETE)

    def namespace_changed(self, namespace: v1.Namespace) -> None:
        name = namespace["metadata"]["name"]
        labels = namespace["metadata"].get("labels") or {}
        old_labels = self._cache.namespace_labels.get(name)
        self._cache.namespace_labels[name] = labels
        if old_labels is not None and old_labels != labels:
            self._queue.move(ClusterEvent.NAMESPACE_LABELS)

    def namespace_deleted(self, namespace: v1.Namespace) -> None:
        self._cache.namespace_labels.pop(namespace["metadata"]["name"], None)

    # --- pods

    def pod_added(self, pod: v1.Pod) -> None:
        info = PodInfo(pod)
        if info.node_name:
            self._add_bound_pod(info)
        else:
            self._update_pending_pod(info)

    def pod_updated(self, old: v1.Pod, new: v1.Pod) -> None:
        info = PodInfo(new)
        if not info.node_name:
            self._update_pending_pod(info)
            if _claim_statuses(old) != _claim_statuses(new):
                self._queue.activate({info.uid})
        elif not old["spec"].get("nodeName"):
            self._add_bound_pod(info)
        else:
            self._update_bound_pod(info)

    def pod_deleted(self, pod: v1.Pod) -> None:
        uid = pod["metadata"]["uid"]
        self._forget(uid)
        self._queue.delete(uid)
        end_nomination(self._nominator, self._queue, uid)
        # Also if the last seen version predates the binding: an assumed pod must not outlive its deletion.
        cached = self._cache.pod(uid)
        if cached is not None:
            self._cache.remove_pod(uid)
            self._queue.move(ClusterEvent.POD_DELETE, cached, None)

    def _update_pending_pod(self, info: PodInfo) -> None:
        """Queue or update a pod without a node, if it is for one of this process's schedulers."""
        if info.scheduler_name not in self._schedulers:
            return
        if self._cache.is_assumed(info.uid):
            return  # already assumed; the binding's watch event is still to come
        if info.deleting:
            self._queue.delete(info.uid)
            end_nomination(self._nominator, self._queue, info.uid)
            return
        if info.nominated_node:
            self._nominator.nominate(info, info.nominated_node)
        self._enqueue(info)

    def _enqueue(self, info: PodInfo) -> None:
        if any(informers.holds(info, self._enqueue, self._queue.move) for informers in self._lazy_informers):
            self._queue.causes.defer(info.uid)  # keeps the pod in its trace while it is held
        else:
            self._queue.update(info)

    def _forget(self, uid: str) -> None:
        for informers in self._lazy_informers:
            informers.forget(uid)

    def _add_bound_pod(self, info: PodInfo) -> None:
        """Move a newly bound pod from the queue to the cache, whichever scheduler bound it."""
        self._cache.set_pod(info)
        self._forget(info.uid)
        self._queue.delete(info.uid)
        end_nomination(self._nominator, self._queue, info.uid, info.node_name)
        self._queue.move(ClusterEvent.POD_ADD, None, info)

    def _update_bound_pod(self, info: PodInfo) -> None:
        previous = self._cache.pod(info.uid)
        self._cache.set_pod(info)
        if previous is None or previous is self._cache.pod(info.uid):
            self._queue.move(ClusterEvent.POD_OTHER, previous, info)
            return
        event = ClusterEvent(0)
        if previous.labels != info.labels:
            event |= ClusterEvent.POD_LABELS
        if previous.requests != info.requests:
            event |= ClusterEvent.POD_SCALED_DOWN
        self._queue.move(event or ClusterEvent.POD_OTHER, previous, info)


def _claim_statuses(pod: v1.Pod) -> list[v1.PodResourceClaimStatus] | None:
    """Return the pod's ``status.resourceClaimStatuses``."""
    return (pod.get("status") or {}).get("resourceClaimStatuses")
