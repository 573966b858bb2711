"""Keeps a stale copy of the Node from failing a pod. Upstream: ``generalFilter`` in ``lifecycle/predicate.go``.

The scheduler may see a node's new label, and bind a pod that selects it, before the kubelet's watch of its Node has
caught up. A rejection is final, so such a pod is judged by a Node that is read anew.
"""

import asyncio
import logging
from collections.abc import Container

from minik8s.api import nodeaffinity
from minik8s.apimachinery import meta, v1
from minik8s.componentbase import handlererrors
from minik8s.kubeclient import ApiError, Informer, TransportError
from minik8s.kubeclient.informer import AddHandler, DeleteHandler, UpdateHandler
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

_READ_SECONDS = 10.0


class FreshNodePods:
    """The API server's pods as a pod source. One that the cached Node does not match is added after a new read.

    ``known`` has the UIDs of the pods that are past admission.
    """

    def __init__(self, pods: Informer[v1.Pod], nodes: Informer[v1.Node], node_name: str, known: Container[str]) -> None:
        self._pods = pods
        self._nodes = nodes
        self._node_name = node_name
        self._known = known
        self._held: dict[str, tuple[str, AddHandler[v1.Pod]]] = {}  # by UID: the pod's key, and who is to get it
        self._has_held = asyncio.Event()
        self._fresh: v1.Node | None = None

    def node(self) -> v1.Node | None:
        """Return the Node by which to admit the pod that is being added."""
        return self._fresh or self._nodes.get(self._node_name)

    def list(self) -> list[v1.Pod]:
        return self._pods.list()

    def on(self, *, add: AddHandler[v1.Pod], update: UpdateHandler[v1.Pod], delete: DeleteHandler[v1.Pod]) -> None:
        def on_add(pod: v1.Pod) -> None:
            uid = pod["metadata"]["uid"]
            node = self.node()
            if uid in self._known or node is None or nodeaffinity.matches(pod["spec"], node):
                add(pod)
            else:
                self._held[uid] = meta.key(pod), add
                self._has_held.set()

        def on_update(old: v1.Pod, pod: v1.Pod) -> None:
            if pod["metadata"]["uid"] not in self._held:
                update(old, pod)

        self._pods.on(add=on_add, update=on_update, delete=delete)

    async def run(self) -> None:
        """Add the pods that are held back, until cancelled."""
        while True:
            await self._has_held.wait()
            self._has_held.clear()
            uids = list(self._held)  # a later one may need a later Node
            self._fresh = await self._read_node()
            for uid in uids:
                self._release(uid)
            self._fresh = None

    async def _read_node(self) -> v1.Node | None:
        try:
            async with asyncio.timeout(_READ_SECONDS):
                return await self._nodes.resource.get(self._node_name)
        except (ApiError, TransportError, TimeoutError) as error:
            log.warning("cannot read the node, so its cached copy decides: %s", error_text(error))
            return None

    def _release(self, uid: str) -> None:
        key, add = self._held.pop(uid)
        pod = self._pods.get(key)
        if pod is None or pod["metadata"]["uid"] != uid:
            return
        try:
            add(pod)
        except Exception as error:
            handlererrors.report("pods", key, "add handler", error)
