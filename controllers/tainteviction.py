"""Evicts pods that do not, or no longer, tolerate their Node's NoExecute taints. Upstream:
``pkg/controller/tainteviction``.

A pod's toleration period starts when the controller first sees it on the tainted Node. Once it runs, it can be
cancelled but not changed: a Node that flaps between not ready and unreachable does not keep its pods for ever.
"""

from typing import override

from minik8s.apimachinery import meta, v1
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util import pods
from minik8s.controllers.util.nodehealth import eviction_time
from minik8s.controllers.util.podcontrol import evict
from minik8s.kubeclient import Informer, ResourceClient


def _no_execute_taints(node: v1.Node) -> list[v1.Taint]:
    return [t for t in (node.get("spec") or {}).get("taints") or () if t["effect"] == "NoExecute"]


class TaintEvictionController(BaseController):
    name = "taint-eviction-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 8

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.nodes: Informer[v1.Node] = self.watch("v1", "nodes")
        self.pods = self.watch_pods()
        self.api: ResourceClient[v1.Pod] = self.client.resource("v1", "pods")
        self.events = context.recorder("taint-eviction-controller")
        #: When each waiting pod's toleration ends, on the steady clock, so that a step of the system clock evicts none.
        self._deadlines: dict[str, float] = {}
        self.nodes.on(self._node_added, self._node_updated)
        self.pods.informer.on(self._pod_added, self._pod_updated, self._pod_deleted)

    def _node_added(self, node: v1.Node) -> None:
        if _no_execute_taints(node):
            self._enqueue_pods(node)

    def _node_updated(self, old: v1.Node, new: v1.Node) -> None:
        if _no_execute_taints(old) != _no_execute_taints(new):
            self._enqueue_pods(new)

    def _enqueue_pods(self, node: v1.Node) -> None:
        for pod in self.pods.on_node(meta.name(node)):
            self.queue.add(meta.key(pod))

    def _pod_added(self, pod: v1.Pod) -> None:
        node = self.nodes.get(pods.node_name(pod))
        if node is not None and _no_execute_taints(node):
            self.queue.add(meta.key(pod))

    def _pod_updated(self, old: v1.Pod, new: v1.Pod) -> None:
        is_replaced = meta.uid(old) != meta.uid(new)  # while the watch was broken
        if is_replaced:
            self._pod_deleted(old)
        tolerations_changed = old["spec"].get("tolerations") != new["spec"].get("tolerations")
        if is_replaced or tolerations_changed or pods.node_name(old) != pods.node_name(new):
            self._pod_added(new)

    def _pod_deleted(self, pod: v1.Pod) -> None:
        self._deadlines.pop(meta.key(pod), None)

    @override
    async def reconcile(self, key: str) -> None:
        pod = self.pods.get(key)
        node = self.nodes.get(pods.node_name(pod)) if pod is not None else None
        if pod is None or node is None:
            return
        now = self._steady_clock()
        evict_at = eviction_time(pod, _no_execute_taints(node), now)
        if evict_at is None:
            if self._deadlines.pop(key, None) is not None:
                self.events.event(pod, "Normal", "TaintManagerEviction", f"Cancelling deletion of Pod {key}")
            return
        if evict_at > 0:  # every taint is tolerated for now
            evict_at = self._deadlines.setdefault(key, evict_at)
        if evict_at > now:
            self.queue.add_after(key, evict_at - now)
            return
        await self._evict(pod)
        self._deadlines.pop(key, None)

    async def _evict(self, pod: v1.Pod) -> None:
        self.events.event(pod, "Normal", "TaintManagerEviction", f"Marking for deletion Pod {meta.key(pod)}")
        message = "Taint manager: deleting due to NoExecute taint"
        await evict(self.api, pod, "DeletionByTaintManager", message, self.clock())
