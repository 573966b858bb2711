"""What a verification records before an operation, and what is missing from that afterwards. It does no I/O."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import NamedTuple

from minik8s.api.pod import is_terminal
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster.operations.workflow.baselines import Baseline

PRESSURES = ("MemoryPressure", "DiskPressure", "PIDPressure")


class Replicas(NamedTuple):
    """What a controller wants, and what it reports."""

    desired: int
    available: int

    @classmethod
    def of(cls, owner: Object) -> Replicas:
        """A pod that only waits out its ``minReadySeconds``, which may be long, counts as available."""
        status = owner.get("status", {})
        desired = owner["spec"].get("replicas", status.get("desiredNumberScheduled", 0))
        if owner["spec"].get("minReadySeconds"):
            return cls(desired, status.get("readyReplicas") or status.get("numberReady") or 0)
        return cls(desired, status.get("availableReplicas") or status.get("numberAvailable") or 0)


def expected(ready: Iterable[Object], stale: Iterable[Object] = (), nodes: Iterable[Object] = ()) -> Baseline:
    """Describe the pods that must be ``ready`` again. The containers of the ``stale`` pods will no longer run."""
    lasting = (pod for pod in ready if pod["spec"].get("restartPolicy", "Always") == "Always")
    return {
        "ready": dict(Counter(map(workload, lasting))),
        "containers": [container for pod in stale for container in _containers(pod)],
        "conditions": {meta.name(node): conditions(node) for node in nodes},
    }


def is_ready(pod: Object) -> bool:
    return meta.condition_is_true(pod, "Ready") and not meta.is_deleting(pod)


def conditions(node: Object) -> list[str]:
    """Name the conditions of a node that harm its pods."""
    found = [name for name in (*PRESSURES, "NetworkUnavailable") if meta.condition_is_true(node, name)]
    return found if meta.condition_is_true(node, "Ready") else [*found, "NotReady"]


def missing(
    before: Baseline,
    pods: Iterable[Object],
    controllers: Mapping[str, Replicas],
    nodes: Collection[str] | None = None,
    is_settled: Callable[[Object], bool] = is_ready,
) -> Counter[str]:
    """Count the pods that each workload lacks, or that its controller does not report as available yet.

    One that was scaled down or deleted since needs fewer. If ``before`` has only the pods of some ``nodes``, so does
    one whose pods have moved to others.
    """
    active = [pod for pod in pods if not meta.is_deleting(pod)]
    wanted = Counter(map(workload, active))
    for name, replicas in controllers.items():
        wanted[name] = replicas.desired
    stale = set(before["containers"])
    settled = []
    for pod in active:
        is_elsewhere = nodes is not None and pod["spec"].get("nodeName") not in (None, *nodes)
        has_ended = is_terminal(pod)
        if is_elsewhere and not has_ended:
            wanted[workload(pod)] -= 1
        elif not is_elsewhere and is_settled(pod) and stale.isdisjoint(_containers(pod)):
            settled.append(pod)
    needed = Counter(before["ready"]) & wanted
    ready = needed & _count(filter(is_ready, settled))
    unreported = Counter({name: ready[name] - replicas.available for name, replicas in controllers.items()})
    return (needed - _count(settled)) | unreported


def workload(pod: Object) -> str:
    owner = meta.controller_of(pod)
    name = f"{owner['kind'].lower()}/{owner['name']}" if owner and owner["kind"] != "Node" else f"pod/{meta.name(pod)}"
    return f"{name} -n {meta.namespace(pod)}"


def _count(pods: Iterable[Object]) -> Counter[str]:
    """Count each pod for its controller, and for the Deployment after which that is named."""
    counts: Counter[str] = Counter()
    for pod in pods:
        counts[workload(pod)] += 1
        owner = meta.controller_of(pod)
        template = (pod["metadata"].get("labels") or {}).get("pod-template-hash")
        if owner and template:
            counts[f"deployment/{owner['name'].removesuffix(f'-{template}')} -n {meta.namespace(pod)}"] += 1
    return counts


def _containers(pod: Object) -> list[str]:
    statuses = pod.get("status", {}).get("containerStatuses") or []
    running = [(status, status.get("state", {}).get("running")) for status in statuses]
    return [f"{status.get('containerID')} {state.get('startedAt')}" for status, state in running if state]
