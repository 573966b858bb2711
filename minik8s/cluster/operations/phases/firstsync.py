"""Waits until each component that an operation has restarted has acted once. Until then, statuses predate the change.

A proxy is ready only once it has written its rules. The scheduler and the controllers are ready with full caches, but
act only as leaders, so their Leases must be renewed too. A kubelet reports its node before it renews its Lease.
"""

import contextlib
import time
from collections.abc import Collection
from typing import NamedTuple

from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.processes.heartbeats import Heartbeats
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import RUNNING, Diagnosis
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.util import wait

_POLL_INTERVAL = 0.25
#: Seconds that a ready component gets for its Lease, after that of its predecessor has expired.
_LEASE_SLACK = 10.0
_LEADERS = {"scheduler": "kube-scheduler", "controllers": "kube-controller-manager"}


class Restarts(NamedTuple):
    """Selects the components that have started since the Unix time ``since``. The ``excused`` were down before."""

    since: float = 0.0
    excused: Collection[str] = ()

    @classmethod
    def from_now(cls, cluster: Diagnosis) -> Restarts:
        return cls(time.time(), [name for name, state in cluster.components.states().items() if state != RUNNING])


async def await_components(cluster: Diagnosis, client: Client, restarts: Restarts, progress: Progress) -> None:
    """Raise ClusterError if one stays unready, and note what cannot be checked. Call in the cluster's network."""
    async with progress.spinning("waiting for the restarted components"):
        started = await _await_ready(cluster, restarts, progress)
        kubelets = {f"kubelet-{node}": node for node in cluster.spec.node_names}
        for name, began in started.items():
            if name in kubelets:
                namespace = "kube-node-lease"
                lease = kubelets[name]
            elif lease := _LEADERS.get(name.partition("-")[0], ""):
                namespace = "kube-system"
            else:
                continue
            if not await _is_renewed(client, namespace, lease, began):  # its flags may switch the election off
                progress.note(f"not checked whether {name} has acted: it has not renewed the Lease {lease}")


async def _await_ready(cluster: Diagnosis, restarts: Restarts, progress: Progress) -> dict[str, float]:
    """Return the Unix time at which each restarted component began. The API server's readiness covers the store."""
    ignored = {*restarts.excused, *cluster.spec.members}
    deadline = Deadline()
    async for _ in wait.AsyncAttempts(None, _POLL_INTERVAL):
        asked = time.time()
        rows = [row for row in await cluster.components.health({}, []) if row.name not in ignored]
        restarted = [row for row in rows if row.age <= time.time() - restarts.since]
        waiting = [row for row in restarted if row.health not in ("ok", "unknown")]
        if not waiting:
            break
        deadline.observe(len(waiting))
        if deadline.expired:
            name = waiting[0].name
            raise ClusterError(f"{name} is not ready after {deadline} ({waiting[0].health}): see mk8s logs {name}")
    if unknown := [row.name for row in restarted if row.health == "unknown"]:
        progress.note(f"not checked, since they cannot be probed: the readiness of {', '.join(unknown)}")
    return {row.name: asked - row.age for row in restarted}


async def _is_renewed(client: Client, namespace: str, name: str, began: float) -> bool:
    """Wait for a holder to renew a Lease after the Unix time ``began``. That may be the leader on another machine."""
    heartbeats = Heartbeats(began)
    deadline = Deadline(_LEASE_SLACK)
    async for _ in wait.AsyncAttempts(None, _POLL_INTERVAL):
        with contextlib.suppress(ApiError, TransportError):
            lease = await client.resource("coordination.k8s.io/v1", "leases").get(name, namespace)
            if heartbeats.is_new(lease) and lease["spec"].get("holderIdentity"):
                return True
            deadline.timeout = _LEASE_SLACK + (lease["spec"].get("leaseDurationSeconds") or 0)
        if deadline.expired:
            break
    return False
