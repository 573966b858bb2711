"""Verifies that the workloads which were ready in a snapshot or backup are ready after its restore.

A restore never starts a cluster. For a stopped one it leaves a record, which the next ``up`` verifies.
"""

import asyncio
import contextlib
import signal
from collections.abc import Callable, Mapping

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.cluster.operations._phases import replicas, verify
from minik8s.cluster.operations._phases.runner import Phase
from minik8s.cluster.operations._rewrites import localize
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.host import statefile

NOT_VERIFIED = "the restored workloads are not verified: once the cluster has started, run mk8s why"
_PODS = "/registry/pods/"
_NODE_LEASES = "/registry/leases/kube-node-lease/"
_STOPPED_CODES = (0, 128 + signal.SIGTERM, 128 + signal.SIGKILL)


def verify_now(saved: Mapping[str, bytes], spec: Spec, home: Home, progress: Progress) -> Phase:
    """Return the phase that waits for the ``saved`` workloads in a running cluster."""

    def wait() -> None:
        pods = _pods(saved, spec, home)
        with_kubelet = (pod for pod in pods if _NODE_LEASES + pod["spec"]["nodeName"] in saved)
        asyncio.run(replicas.await_ready(home, replicas.expected(filter(replicas.is_ready, with_kubelet)), progress))

    return Phase("verify-workloads", "wait for the workloads that were ready when saved", wait, changes_cluster=False)


def verify_later(write_record: Callable[[], None]) -> Phase:
    """Return the phase that writes the :func:`record`."""
    description = "have the next up wait for the workloads that were ready when saved"
    return Phase("record-workloads", description, write_record, changes_cluster=False)


def record(saved: Mapping[str, bytes], spec: Spec, home: Home) -> None:
    """Have the next ``up`` wait for the ``saved`` workloads of this machine. The other machines may be gone."""
    pods = _pods(saved, spec, home)
    local = (pod for pod in pods if pod["spec"]["nodeName"] in spec.node_names)
    ready = (pod for pod in local if replicas.is_ready(pod) or _was_ready_until_stopped(pod))
    statefile.write(home.unverified_restore, orjson.dumps(replicas.expected(ready, stale=pods)))


def verify_recorded(home: Home, progress: Progress) -> None:
    """Verify a :func:`record` in the started cluster, once. A failure raises ClusterError, and stops nothing."""
    before: verify.Baseline = orjson.loads(home.unverified_restore.read_bytes())
    home.unverified_restore.unlink()
    if before["ready"]:
        asyncio.run(replicas.await_ready(home, before, progress))
        progress.done("the restored workloads are ready")
        verify.probe_nodes(home, progress)


def _pods(saved: Mapping[str, bytes], spec: Spec, home: Home) -> list[Object]:
    """Return the pods that have a node, except corrupt ones."""
    pods = []
    for value in localize.as_json({key: saved[key] for key in saved if key.startswith(_PODS)}, spec, home).values():
        with contextlib.suppress(ValueError, LookupError, TypeError):
            if (pod := orjson.loads(value))["spec"]["nodeName"]:
                pods.append(pod)
    return pods


def _was_ready_until_stopped(pod: Object) -> bool:
    """Return whether ``down`` ended the pod's containers, and its readiness only changed after they had started."""
    status = pod.get("status", {})
    changes = {condition["type"]: condition.get("lastTransitionTime") for condition in status.get("conditions") or ()}
    exits = [container.get("state", {}).get("terminated", {}) for container in status.get("containerStatuses") or ()]
    was_stopped = all(end.get("exitCode") in _STOPPED_CODES and end.get("reason") != "OOMKilled" for end in exits)
    was_ready = all((changes.get("Ready") or "") > (end.get("startedAt") or "") for end in exits)
    return bool(exits) and was_stopped and was_ready and status.get("phase") == "Running"
