"""What the hollow nodes of one process share: connections, informers, the status queue and the event limit."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Coroutine
from typing import Any

from minik8s.api import hollow
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Informer
from minik8s.kubeclient.informer import AddHandler, DeleteHandler, UpdateHandler
from minik8s.kubeclient.sharing import share_equal_parts
from minik8s.kubelet.hollow.options import Options
from minik8s.kubelet.layout import PUBLIC_ROOT, Layout
from minik8s.kubelet.references import ReferenceManager
from minik8s.kubelet.status.manager import StatusManager
from minik8s.util.tokenbucket import TokenBucket
from minik8s.util.world import current_world

#: Concurrent registrations and status updates. Together they leave half of the client's connections to the leases.
_REGISTRATIONS = 16
_STATUS_WORKERS = 16
_MAX_TEMPLATES = 4096
_IDENTITY = ("name", "namespace", "uid", "resourceVersion")

_BURST = 300.0


class EventLimiter:
    """A token bucket for each event type, so that Normal events do not crowd out warnings. ``qps`` 0 allows all.

    It limits all hollow nodes in a process. A pod's start causes three events and one status update, so unlimited
    events would be most of the control plane's work.
    """

    def __init__(self, qps: float) -> None:
        self._qps = qps
        self._buckets: dict[str, TokenBucket] = defaultdict(lambda: TokenBucket(_BURST, qps))

    def allows(self, type_: str) -> bool:
        """Take a token for an event, and return whether there was one."""
        return not self._qps or self._buckets[type_].take(current_world().monotonic())


class NodePods:
    """One node's part of the shared pod informer, as a ``PodSource`` for that node's dispatcher."""

    def __init__(self, informer: Informer[v1.Pod], node: str) -> None:
        self._informer = informer
        self._node = node
        self.add: AddHandler[v1.Pod]
        self.update: UpdateHandler[v1.Pod]
        self.delete: DeleteHandler[v1.Pod]

    def list(self) -> list[v1.Pod]:
        """Return the pods that are bound to the node."""
        return self._informer.by_index("node", self._node)

    def on(self, *, add: AddHandler[v1.Pod], update: UpdateHandler[v1.Pod], delete: DeleteHandler[v1.Pod]) -> None:
        """Set the handlers of the node's pod changes."""
        self.add = add
        self.update = update
        self.delete = delete


class Shared:
    """The state of a process. One watch of pods and one of Nodes serve all its nodes.

    A node gets its pods' changes while it has an entry in ``subscribers``. ``retry(pod)`` is called when an object
    that the pod refers to changes.
    """

    def __init__(self, client: Client, options: Options, retry: Callable[[v1.Pod], None]) -> None:
        self.client = client
        self.options = options
        self.behavior = options.behavior
        self.numbers = {hollow.node_name(number): number for number in options.numbers}
        self.layout = Layout(PUBLIC_ROOT, on_disk=False)
        self.statuses = StatusManager(client, workers=_STATUS_WORKERS)
        self.references = ReferenceManager(client, self._reference_changed)
        self.event_limiter = EventLimiter(options.event_qps)
        self.registering = asyncio.Semaphore(_REGISTRATIONS)
        self.adopting = asyncio.Lock()
        self.subscribers: dict[str, NodePods] = {}
        self._retry = retry
        self._by_uid: dict[str, v1.Pod] = {}
        self._templates: dict[str, Object] = {}
        self.nodes: Informer[v1.Node] = Informer(
            client.resource("v1", "nodes"), label_selector=hollow.LABEL, transform=self._slim_node
        )
        self.pods: Informer[v1.Pod] = Informer(
            client.resource("v1", "pods"), field_selector="spec.nodeName!=", transform=self._slim_pod
        )
        self.pods.add_index("node", lambda pod: (pod["spec"]["nodeName"],))
        self.pods.on(self._added, self._updated, self._deleted)

    def loops(self) -> list[Coroutine[Any, Any, None]]:
        """Return the loops that must run for as long as any node does."""
        return [self.nodes.run(), self.pods.run(), self.statuses.run()]

    def _reference_changed(self, uid: str) -> None:
        if pod := self._by_uid.get(uid):
            self._retry(pod)

    # --- routing pod changes

    def _seen(self, pod: v1.Pod) -> NodePods | None:
        """Record a pod of this process's nodes, and return its node's handlers if it has subscribed."""
        node = pod["spec"]["nodeName"]
        if node in self.numbers:
            self._by_uid[pod["metadata"]["uid"]] = pod
        if subscriber := self.subscribers.get(node):
            self.statuses.seen(pod)
        return subscriber

    def _added(self, pod: v1.Pod) -> None:
        if subscriber := self._seen(pod):
            subscriber.add(pod)

    def _updated(self, old: v1.Pod, pod: v1.Pod) -> None:
        if subscriber := self._seen(pod):
            subscriber.update(old, pod)

    def _deleted(self, pod: v1.Pod) -> None:
        self._by_uid.pop(pod["metadata"]["uid"], None)
        if subscriber := self.subscribers.get(pod["spec"]["nodeName"]):
            subscriber.delete(pod)

    # --- keeping the caches small

    def _slim_pod(self, pod: Object) -> Object:
        """Return the pod to cache. It shares all that it can with its last version, or else with a sibling."""
        metadata = pod["metadata"]
        node = pod["spec"]["nodeName"]
        if node not in self.numbers:
            return {"metadata": {field: metadata[field] for field in _IDENTITY}, "spec": {"nodeName": node}}
        metadata.pop("managedFields", None)
        share_equal_parts(pod, self.pods.get(meta.key(pod)) or self._template(metadata.get("generateName", ""), pod))
        if reported := self.statuses.get(metadata["uid"]):
            share_equal_parts(pod, {"status": reported})
        return pod

    def _slim_node(self, node: Object) -> Object:
        metadata = node["metadata"]
        if metadata["name"] not in self.numbers:
            return {"metadata": {field: metadata[field] for field in _IDENTITY if field in metadata}}
        metadata.pop("managedFields", None)
        share_equal_parts(node, self.nodes.get(metadata["name"]) or self._template("/node", node))
        return node

    def _template(self, family: str, obj: Object) -> Object:
        """Return the first cached object of a group of similar ones, with which later ones share their equal parts.

        It may be ``obj``.
        """
        if family not in self._templates and len(self._templates) >= _MAX_TEMPLATES:
            del self._templates[next(iter(self._templates))]
        return self._templates.setdefault(family, obj)
