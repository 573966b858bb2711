"""Mirror pods, which represent static pods in the API. Deleting one only causes it to be recreated."""

import asyncio
from collections.abc import Callable

from minik8s.apimachinery import meta, v1
from minik8s.kubeclient import Client, Controller, Informer, ResourceClient
from minik8s.kubelet.container.spec import is_mirror
from minik8s.kubelet.manifests.staticpods import StaticPods
from minik8s.kubelet.status.manager import StatusManager

MIRROR = "kubernetes.io/config.mirror"

# ``kubectl delete`` checks 0.1 s after its list that the name is free; if the mirror is back by then, it waits
# forever.
_FREE_SECONDS = 0.5


class MirrorPodController:
    """Keeps one mirror pod in the API server for each static pod.

    ``pods`` is the informer of this node's pods. ``node()`` returns the Node, which becomes the mirror pods' owner.
    """

    def __init__(
        self,
        client: Client,
        pods: Informer[v1.Pod],
        static: StaticPods,
        status_manager: StatusManager,
        node: Callable[[], v1.Node],
    ) -> None:
        self._api: ResourceClient[v1.Pod] = client.resource("v1", "pods")
        self._pods = pods
        self._static = static
        self._status_manager = status_manager
        self._node = node
        self._loop = Controller("mirror pod", self._sync, workers=1)
        static.changed = self._loop.queue.add
        pods.on_any(self._enqueue_mirror_pod)

    async def run(self) -> None:
        """Sync mirror pods until cancelled.

        First waits until the static pod manifests have been read and the pod informer has synced, so that no mirror pod
        is deleted merely because its manifest is not read yet.
        """
        await self._static.wait_synced()
        await self._pods.wait_synced()
        await self._loop.run()

    def _enqueue_mirror_pod(self, pod: v1.Pod) -> None:
        if is_mirror(pod):
            self._loop.queue.add(meta.key(pod))

    async def _sync(self, key: str) -> None:
        """Create a missing mirror pod, delete an outdated or orphaned one, or direct the pod's status to it."""
        pod = self._static.get(key)
        mirror = self._pods.get(key)
        if mirror is not None and not is_mirror(mirror):
            mirror = None  # an ordinary pod has that name; creation fails until it is gone
        if mirror is None:
            if pod is not None:
                self._status_manager.set_mirror_pod(pod, None)
                await self._api.create(_mirror_of(pod, self._node()))
        elif pod is None or not _is_mirror_of(mirror, pod) or meta.is_deleting(mirror):
            metadata = mirror["metadata"]
            uid = meta.uid(mirror)
            await self._api.delete(metadata["name"], metadata["namespace"], grace_period_seconds=0, uid=uid)
            if meta.is_deleting(mirror):
                await asyncio.sleep(_FREE_SECONDS)
        else:
            self._status_manager.set_mirror_pod(pod, mirror)


def _is_mirror_of(mirror: v1.Pod, pod: v1.Pod) -> bool:
    return meta.annotations(mirror).get(MIRROR) == meta.uid(pod)


def _mirror_of(pod: v1.Pod, node: v1.Node) -> v1.Pod:
    metadata = pod["metadata"].copy()
    metadata.pop("uid", None)
    owner: v1.OwnerReference = {
        "apiVersion": "v1",
        "kind": "Node",
        "name": meta.name(node),
        "uid": meta.uid(node),
        "controller": True,
    }
    annotations = {**metadata["annotations"], MIRROR: meta.uid(pod)}
    return {**pod, "metadata": {**metadata, "annotations": annotations, "ownerReferences": [owner]}}
