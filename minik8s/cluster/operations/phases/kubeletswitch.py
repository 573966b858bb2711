"""Verifies the workloads after nodes have changed between our kubelet and upstream's.

Such a node has another image store, which the user can fill only afterwards. So a pod that lacks its image is named,
and is no failure.
"""

from collections.abc import Collection

from minik8s.apimachinery.meta import Object
from minik8s.cluster.operations.phases import replicas, verify
from minik8s.cluster.operations.phases.firstsync import Restarts
from minik8s.cluster.operations.workflow.baselines import KUBELET_SWITCH, Baseline
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of

_NO_IMAGE = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull")


def verification(nodes: Collection[str], journal: Journal, progress: Progress) -> Phase:
    """Return the phase that waits for the workloads. On the ``nodes`` that switch, only new containers count."""
    without_image: set[str] = set()
    restarts = Restarts()

    def describe(pods: list[Object], local_nodes: list[Object]) -> Baseline:
        restarted = (pod for pod in pods if pod["spec"].get("nodeName") in nodes)
        return replicas.expected(filter(replicas.is_ready, pods), restarted, local_nodes)

    def check() -> None:
        nonlocal restarts
        if KUBELET_SWITCH not in journal.facts:  # or the new containers of an earlier attempt would count as old
            restarts = verify.record(provider_of(journal.home), journal, KUBELET_SWITCH, describe, progress)

    def is_settled(pod: Object) -> bool:
        if lacks_image := _lacks_image(pod):
            without_image.add(replicas.workload(pod))
        return lacks_image or replicas.is_ready(pod)

    def wait() -> None:
        before = journal.facts.get(KUBELET_SWITCH)
        cluster = provider_of(journal.home)
        if not before:
            return
        have_returned = verify.await_return(cluster, before, progress, restarts=restarts, is_settled=is_settled)
        journal.mark_verified(KUBELET_SWITCH)
        if not have_returned:
            return
        are_earlier_ones_ready = verify.recheck(journal.home, progress, warns=False)
        if waiting := sorted(without_image.intersection(before["ready"])):
            progress.note(f"these workloads wait for an image, which mk8s image load provides: {', '.join(waiting)}")
        elif are_earlier_ones_ready:
            progress.done("the workloads that were ready are ready again")

    description = "wait until the workloads that are ready now are ready again, or lack an image"
    return Phase("verify-workloads", description, wait, check=check, undo=Undo.NOT_JOURNALLED)


def _lacks_image(pod: Object) -> bool:
    status = pod.get("status", {})
    containers = [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]
    return any(each.get("state", {}).get("waiting", {}).get("reason") in _NO_IMAGE for each in containers)
