"""Verifies workloads whose pods an operation replaces, as a restore or a drain does.

Unlike after a restart (:mod:`.verify`), a pod may not exist yet, and may come up on any node. So its controller says
how many to wait for.
"""

import contextlib
from collections import Counter
from collections.abc import Callable, Iterable

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.operations._phases import verify
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.componentbase import wait
from minik8s.kubeclient import ApiError, Client, TransportError

_POLL_INTERVAL = 0.5
_QUIET_SECONDS = 10.0


def expected(ready: Iterable[Object], stale: Iterable[Object] = ()) -> verify.Baseline:
    """Describe the pods that must be ``ready`` again. The containers of the ``stale`` pods no longer run."""
    lasting = (pod for pod in ready if pod["spec"].get("restartPolicy", "Always") == "Always")
    containers = [container for pod in stale for container in verify.containers(pod)]
    return {"ready": dict(Counter(map(verify.workload, lasting))), "containers": containers}


def is_ready(pod: Object) -> bool:
    return meta.condition_is_true(pod, "Ready") and not meta.is_deleting(pod)


async def missing(client: Client, before: verify.Baseline, is_settled: Callable[[Object], bool]) -> Counter[str]:
    """Count the pods that each workload lacks. One that was scaled down or deleted since needs fewer."""
    pods = [pod for pod in (await client.resource("v1", "pods").list())["items"] if not meta.is_deleting(pod)]
    wanted = Counter({**Counter(map(verify.workload, pods)), **await verify.desired_replicas(client)})
    stale = set(before["containers"])
    settled = (pod for pod in pods if is_settled(pod) and stale.isdisjoint(verify.containers(pod)))
    return (Counter(before["ready"]) & wanted) - Counter(name for pod in settled for name in _workloads(pod))


def _workloads(pod: Object) -> list[str]:
    """Name the pod's controller, and the Deployment after which that is named."""
    owner = meta.controller_of(pod)
    template = (pod["metadata"].get("labels") or {}).get("pod-template-hash")
    if not (owner and template):
        return [verify.workload(pod)]
    return [verify.workload(pod), f"deployment/{owner['name'].removesuffix(f'-{template}')} -n {meta.namespace(pod)}"]


async def await_ready(
    home: Home,
    before: verify.Baseline,
    progress: Progress,
    is_settled: Callable[[Object], bool] = is_ready,
    *,
    timeout: float | None = None,
) -> None:
    """Wait until no pod is :func:`missing`. Raises a ClusterError that names the workloads."""
    waiting = Counter(before["ready"])
    if not waiting:
        return
    deadline = Deadline(timeout)
    async with verify.admin_client(home) as client, progress.spinning("waiting for the workloads"):
        async for _ in wait.AsyncAttempts(None, _POLL_INTERVAL):
            with contextlib.suppress(ApiError, TransportError):
                waiting = await missing(client, before, is_settled)
            if not waiting:
                return
            deadline.observe(waiting.total())
            if deadline.expired:
                raise verify.not_ready(sorted(waiting), deadline)
            progress.update(f"waiting for {min(waiting)}", log=deadline.stalled > _QUIET_SECONDS)
