"""Detects whether a pod or workload that is not ready is in a crash loop, so that waiting for it is useless."""

from minik8s.api import endedby
from minik8s.api.endedby import EndedBy
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector, from_set
from minik8s.kubeclient.rest import Client

#: The first restart is immediate and the second comes after ten seconds, which leaves time for a slow dependency.
_RESTARTS = 2
_WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController")


async def crash_loop(client: Client, obj: Object, since: float) -> str:
    """Describe the crash loop of a Pod, or of all the pods of a workload that are not ready; else return "".

    Only a loop with an exit after ``since``, a Unix time, counts. A Job has none: its own limit ends its retries.
    """
    if obj["apiVersion"] not in ("v1", "apps/v1"):
        return ""
    pods = [obj] if obj["kind"] == "Pod" else []
    if obj["kind"] in _WORKLOADS:
        parse = from_set if obj["kind"] == "ReplicationController" else from_label_selector
        selector = parse(obj["spec"]["selector"])
        listed = await client.resource("v1", "pods").list(meta.namespace(obj), label_selector=str(selector))
        pods = [pod for pod in listed["items"] if not meta.condition_is_true(pod, "Ready")]
        if obj["status"].get("observedGeneration", 0) < obj["metadata"].get("generation", 0):
            return ""
    loops = [_pod_crash_loop(pod, since) for pod in pods]
    return loops[0] if loops and all(loops) else ""


def _pod_crash_loop(pod: Object, since: float) -> str:
    status = pod.get("status") or {}
    for container in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        state = container.get("state") or {}
        if container["ready"] or "running" in state or container["restartCount"] < _RESTARTS:
            continue
        terminated = state.get("terminated") or (container.get("lastState") or {}).get("terminated") or {}
        ended_by = endedby.recorded(pod, container["name"], terminated.get("containerID", ""))
        if "terminated" in state and ended_by in (EndedBy.NODE, EndedBy.KUBELET):
            continue  # it was stopped, and starts again
        if terminated.get("finishedAt") and meta.parse_time(terminated["finishedAt"]) > since:
            return (
                f"container {container['name']} of pod/{meta.name(pod)} exited with {terminated['exitCode']}, "
                f"after {container['restartCount']} restarts"
            )
    return ""
