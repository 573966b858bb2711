"""Verifies the workloads after nodes have changed between our kubelet and upstream's.

Such a node has another image store, which the user can fill only afterwards. So a pod that lacks its image is named,
and is no failure.
"""

import asyncio
from collections.abc import Collection

from minik8s.apimachinery.meta import Object
from minik8s.cluster.operations._phases import replicas, verify
from minik8s.cluster.operations._workflow.journal import Journal
from minik8s.cluster.operations._workflow.runner import Phase
from minik8s.cluster.progress import Progress
from minik8s.kubeclient import ApiError, ConfigError, TransportError

_FACT = "kubelet-switch"
_LIST_TIMEOUT = 15.0
_NO_IMAGE = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull")


def verification(nodes: Collection[str], journal: Journal, progress: Progress) -> Phase:
    """Return the phase that waits for the workloads. On the ``nodes`` that switch, only new containers count."""
    without_image: set[str] = set()

    async def record() -> None:
        if _FACT in journal.facts:
            return
        try:
            async with verify.admin_client(journal.home) as client, asyncio.timeout(_LIST_TIMEOUT):
                pods = (await client.resource("v1", "pods").list())["items"]
        except (ApiError, ConfigError, TransportError, TimeoutError) as error:
            progress.note(f"cannot list the pods, so their return is not verified: {str(error) or 'no answer'}")
            return
        restarted = (pod for pod in pods if pod["spec"].get("nodeName") in nodes)
        journal.facts[_FACT] = replicas.expected(filter(replicas.is_ready, pods), stale=restarted)

    def is_settled(pod: Object) -> bool:
        if lacks_image := _lacks_image(pod):
            without_image.add(verify.workload(pod))
        return lacks_image or replicas.is_ready(pod)

    def wait() -> None:
        before = journal.facts.get(_FACT)
        if not (before and before["ready"]):
            return
        asyncio.run(replicas.await_ready(journal.home, before, progress, is_settled))
        if waiting := sorted(without_image.intersection(before["ready"])):
            progress.note(f"these workloads wait for an image, which mk8s image load provides: {', '.join(waiting)}")
        else:
            progress.done("the workloads that were ready are ready again")

    description = "wait until the workloads that are ready now are ready again, or lack an image"
    return Phase("verify-workloads", description, wait, check=lambda: asyncio.run(record()), changes_cluster=False)


def _lacks_image(pod: Object) -> bool:
    status = pod.get("status", {})
    containers = [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]
    return any(each.get("state", {}).get("waiting", {}).get("reason") in _NO_IMAGE for each in containers)
