"""The pod garbage collector: deletes pods that no kubelet will ever delete. Upstream: ``pkg/controller/podgc``.

These are pods on Nodes that are gone, terminating pods that were never scheduled or whose Node is out of service,
and the oldest finished pods beyond ``--terminated-pod-gc-threshold``.
"""

import asyncio
from typing import override

from minik8s.api.pod import is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util import pods
from minik8s.controllers.util.nodehealth import ready_state
from minik8s.kubeclient import ApiError, Informer, ResourceClient

_PERIOD = 20.0
#: How long a Node must be missing before its pods are deleted: it may be registering again.
_QUARANTINE = 40.0


def excess(ended: list[v1.Pod], threshold: int) -> list[v1.Pod]:
    """Return the terminated pods to delete to get down to ``threshold``: evicted ones first, then the oldest."""
    if threshold <= 0 or len(ended) <= threshold:
        return []

    def rank(pod: v1.Pod) -> tuple[bool, str, str]:
        evicted = (pod.get("status") or {}).get("reason") == "Evicted"
        return not evicted, pod["metadata"].get("creationTimestamp") or "", meta.name(pod)

    return sorted(ended, key=rank)[: len(ended) - threshold]


def _is_out_of_service(node: v1.Node) -> bool:
    taints = (node.get("spec") or {}).get("taints") or ()
    return any(taint["key"] == "node.kubernetes.io/out-of-service" for taint in taints) and ready_state(node) != "True"


class PodGCController(BaseController):
    name = "pod-garbage-collector-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.threshold = context.options.terminated_pod_gc_threshold
        self.nodes: Informer[v1.Node] = self.watch("v1", "nodes")
        self.pods = self.watch_pods()
        self.api: ResourceClient[v1.Pod] = self.client.resource("v1", "pods")
        self.nodes_api: ResourceClient[v1.Node] = self.client.resource("v1", "nodes")
        self._missing_since: dict[str, float] = {}
        self._terminated: dict[str, None] = {}
        self.pods.informer.on(self._pod_changed, lambda old, new: self._pod_changed(new), self._pod_deleted)
        self.nodes.on(self._node_changed, lambda old, new: self._node_changed(new))

    def _pod_changed(self, pod: v1.Pod) -> None:
        if is_terminal(pod):
            self._terminated[meta.key(pod)] = None
        if self._is_stuck(pod):
            self.queue.add(meta.key(pod))

    def _node_changed(self, node: v1.Node) -> None:
        if _is_out_of_service(node):
            for pod in self.pods.on_node(meta.name(node)):
                self._pod_changed(pod)

    def _is_stuck(self, pod: v1.Pod) -> bool:
        """Return whether the pod is terminating with no kubelet to finish that: it is unscheduled, or its Node is out
        of service.
        """
        if not meta.is_deleting(pod):
            return False
        node = self.nodes.get(pods.node_name(pod))
        return not pods.node_name(pod) or (node is not None and _is_out_of_service(node))

    def _pod_deleted(self, pod: v1.Pod) -> None:
        self._terminated.pop(meta.key(pod), None)

    @override
    async def run(self) -> None:
        await asyncio.gather(*(informer.wait_synced() for informer in self.informers))
        async with asyncio.TaskGroup() as group:
            group.create_task(self.controller.run())
            while True:
                await asyncio.sleep(_PERIOD)
                self._find_orphans()
                self._find_excess()

    def _find_orphans(self) -> None:
        """Enqueue the pods of Nodes that have been missing for the whole quarantine."""
        now = asyncio.get_running_loop().time()
        existing = {meta.name(node) for node in self.nodes.list()}
        referenced = self.pods.nodes()
        self._missing_since = {name: self._missing_since.get(name, now) for name in sorted(referenced - existing)}
        for name, since in self._missing_since.items():
            if now - since >= _QUARANTINE:
                for pod in self.pods.on_node(name):
                    self.queue.add(meta.key(pod))

    def _find_excess(self) -> None:
        ended = [pod for pod in map(self.pods.get, self._terminated) if pod is not None]
        for pod in excess(ended, self.threshold):
            self.queue.add(meta.key(pod))

    @override
    async def reconcile(self, key: str) -> None:
        pod = self.pods.get(key)
        if pod is None:
            return
        node = pods.node_name(pod)
        if self._is_stuck(pod):
            await self._mark_failed(pod, pod.get("status") or {})
            await self._force_delete(pod)
        elif node and self.nodes.get(node) is None:
            if await self._node_is_deleted(node):
                disrupted_status = pods.disrupted(pod, "DeletionByPodGC", "PodGC: node no longer exists", self.clock())
                await self._mark_failed(pod, disrupted_status)
                await self._force_delete(pod)
        elif is_terminal(pod) and len(self._terminated) > self.threshold > 0:
            await self._force_delete(pod)

    async def _node_is_deleted(self, node: str) -> bool:
        try:
            await self.nodes_api.get(node)
        except ApiError as error:
            if not error.not_found:
                raise
            return True
        return False

    async def _mark_failed(self, pod: v1.Pod, status: v1.PodStatus) -> None:
        """Set the pod's phase to Failed, since a Job may keep its finalizer on the pod until the phase is terminal."""
        if is_terminal(pod):
            return
        status = {**status, "phase": "Failed"}
        if generation := pod["metadata"].get("generation"):
            status["observedGeneration"] = generation
        # A patch, because the controller's role allows no update.
        patch = {"metadata": {"resourceVersion": pod["metadata"]["resourceVersion"]}, "status": status}
        try:
            await self.api.patch(meta.name(pod), patch, meta.namespace(pod), subresource="status")
        except ApiError as error:
            if not error.not_found:
                raise

    async def _force_delete(self, pod: v1.Pod) -> None:
        try:
            await self.api.delete(meta.name(pod), meta.namespace(pod), uid=meta.uid(pod), grace_period_seconds=0)
        except ApiError as error:
            if not error.not_found:
                raise
