"""Verifies that the workloads which were ready in a snapshot or backup are ready after its restore.

A restore never starts a cluster. For a stopped one it leaves a record, which the next ``up`` verifies.
"""

import contextlib
import signal
import tempfile
from collections.abc import Callable, Collection, Mapping
from pathlib import Path

import orjson

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.phases import replicas, verify
from minik8s.cluster.operations.phases.firstsync import Restarts
from minik8s.cluster.operations.rewrites import localize
from minik8s.cluster.operations.workflow import baselines
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import statefile

_CONTROLLERS = tuple(
    f"/registry/{name}/" for name in ("deployments", "replicasets", "statefulsets", "daemonsets", "controllers")
)
_PODS = "/registry/pods/"
_NODES = "/registry/minions/"
_NODE_LEASES = "/registry/leases/kube-node-lease/"
_STOPPED_CODES = (0, 128 + signal.SIGTERM, 128 + signal.SIGKILL)


def verify_now(
    saved: Mapping[str, bytes],
    spec: Spec,
    home: Home,
    progress: Progress,
    *,
    keys: Collection[str],
    deleted: Collection[str],
) -> Phase:
    """Return the phase that waits for the ``saved`` workloads in a running cluster.

    ``keys`` are restored singly, with their saved status. Those that were ``deleted`` have lost their containers.
    """

    def expected() -> baselines.Baseline:
        pods = _pods(saved, spec, home)
        with_kubelet = (pod for pod in pods if _NODE_LEASES + pod["spec"]["nodeName"] in saved)
        stale = _pods({key: saved[key] for key in deleted}, spec, home)
        ready = list(filter(replicas.is_ready, with_kubelet))
        before = replicas.expected(ready, stale, _nodes_of(ready, saved, spec, home))
        before["ready"] |= _ready_replicas(saved, keys, spec, home)
        return before

    return Phase(
        "verify-workloads",
        "wait for the workloads that were ready when saved",
        lambda: verify.await_return(provider_of(home), expected(), progress),
        undo=Undo.NOT_JOURNALLED,
        postpone=lambda: baselines.keep(home, expected()),
    )


def verify_later(write_record: Callable[[], None]) -> Phase:
    """Return the phase that writes the :func:`record`."""
    description = "have the next up wait for the workloads that were ready when saved"
    return Phase("record-workloads", description, write_record, undo=Undo.NOT_JOURNALLED)


def record(saved: Mapping[str, bytes], spec: Spec, home: Home, keys: Collection[str] = ()) -> None:
    """Have the next ``up`` wait for the ``saved`` workloads of this machine. The other machines may be gone."""
    pods = _pods(saved, spec, home)
    ready = []
    guessed = []
    for node in spec.node_names:
        local = [pod for pod in pods if pod["spec"]["nodeName"] == node]
        file = home.ready_containers(node)
        recorded = set(file.read_text(errors="replace").split()) if file.is_file() else None
        for pod in local:
            if replicas.is_ready(pod) or (recorded and _has_containers_among(pod, recorded)):
                ready.append(pod)
            elif recorded is None and _seems_stopped_when_ready(pod):  # stored by <= 0.5.0
                guessed.append(pod)
    before = replicas.expected([*ready, *guessed], pods, _nodes_of(ready, saved, spec, home))
    before["ready"] |= _ready_replicas(saved, keys, spec, home)
    is_guess = bool(guessed)
    if keys and home.unverified_restore.exists():  # the objects of that restore stay
        earlier = orjson.loads(home.unverified_restore.read_bytes())
        before = baselines.merged(earlier, before)
        is_guess = is_guess or earlier.get("guessed", False)
    statefile.write(home.unverified_restore, orjson.dumps({**before, "guessed": is_guess}))


def record_from_volume(home: Home, progress: Progress) -> None:
    """Give ``up`` the record that a restore beside the cluster's volumes has left, if ``up`` starts this cluster."""
    record = home.unverified_restore
    if not provider_of(home).data.take_file(record, record):
        progress.note("the restored workloads are not verified: once the cluster has started, run mk8s why")


def verify_pending(home: Home, progress: Progress) -> Phase:
    """Return the phase that verifies a :func:`record`, if there is one, after another command than ``up``."""

    def run() -> None:
        if home.unverified_restore.exists():
            verify_recorded(home, progress)
            return
        verify.recheck(home, progress)  # a cluster without a directory has these in another file
        with tempfile.TemporaryDirectory() as scratch:
            file = Path(scratch, "record")
            if provider_of(home).data.take_file(home.unverified_restore, file):
                try:
                    verify_recorded(home, progress, file)
                finally:
                    if file.exists():
                        baselines.keep(home, orjson.loads(file.read_bytes()))

    description = "wait for the workloads that a restore or another operation has left unverified"
    return Phase("verify-restore", description, run, undo=Undo.NOT_JOURNALLED)


def verify_recorded(home: Home, progress: Progress, file: Path | None = None) -> None:
    """Verify a :func:`record` in the started cluster. It stays until its workloads are ready or deleted.

    The first failure raises ClusterError, and stops nothing. Later calls only :func:`verify.recheck`. A record that was
    guessed gets one warning, and no error.
    """
    file = file or home.unverified_restore
    before = orjson.loads(file.read_bytes())
    if before.get("failed"):
        if verify.recheck(home, progress, file) and not before.get("of_operation"):
            try:
                verify.probe_nodes(home, progress)
            except ClusterError as error:
                progress.note(f"since the restore, {error}")
        return
    are_ready = False
    try:
        if before["ready"]:
            verify.await_return(provider_of(home), before, progress, restarts=Restarts())
            are_ready = True
            progress.done("the restored workloads are ready")
            verify.probe_nodes(home, progress)
    except ClusterError as error:
        if are_ready or not before.get("guessed"):
            statefile.write(file, orjson.dumps(before | {"failed": True}))
            raise
        progress.note(f"the backup does not record which workloads were ready; it seems that {error}")
    file.unlink()


def _ready_replicas(saved: Mapping[str, bytes], keys: Collection[str], spec: Spec, home: Home) -> dict[str, int]:
    """Count the ready pods of the controllers among ``keys`` by their saved status: the pods are not restored."""
    counts = {}
    controllers = {key: saved[key] for key in keys if key.startswith(_CONTROLLERS)}
    for value in localize.as_json(controllers, spec, home).values():
        with contextlib.suppress(ValueError, LookupError):  # it is encrypted, or has no ready pod
            owner = orjson.loads(value)
            if count := owner["status"].get("readyReplicas") or owner["status"]["numberReady"]:
                counts[f"{owner['kind'].lower()}/{meta.name(owner)} -n {meta.namespace(owner)}"] = count
    return counts


def _pods(saved: Mapping[str, bytes], spec: Spec, home: Home) -> list[Object]:
    """Return the pods that have a node, except corrupt ones."""
    pods = []
    for value in localize.as_json({key: saved[key] for key in saved if key.startswith(_PODS)}, spec, home).values():
        with contextlib.suppress(ValueError, LookupError, TypeError):
            if (pod := orjson.loads(value))["spec"]["nodeName"]:
                pods.append(pod)
    return pods


def _nodes_of(pods: list[Object], saved: Mapping[str, bytes], spec: Spec, home: Home) -> list[Object]:
    """Return the saved nodes of this machine that ran any of ``pods``, except corrupt ones."""
    keys = {_NODES + name for name in {pod["spec"]["nodeName"] for pod in pods}.intersection(spec.node_names)}
    nodes = []
    for value in localize.as_json({key: saved[key] for key in keys if key in saved}, spec, home).values():
        with contextlib.suppress(ValueError, LookupError, TypeError):
            if (node := orjson.loads(value))["metadata"]["name"]:
                nodes.append(node)
    return nodes


def _has_containers_among(pod: Object, identifiers: set[str]) -> bool:
    statuses = pod.get("status", {}).get("containerStatuses") or ()
    return not meta.is_deleting(pod) and any(status.get("containerID") in identifiers for status in statuses)


def _seems_stopped_when_ready(pod: Object) -> bool:
    """Guess from the exit codes and the time of the last change of readiness."""
    status = pod.get("status", {})
    changes = {condition["type"]: condition.get("lastTransitionTime") for condition in status.get("conditions") or ()}
    exits = [container.get("state", {}).get("terminated", {}) for container in status.get("containerStatuses") or ()]
    was_stopped = all(end.get("exitCode") in _STOPPED_CODES and end.get("reason") != "OOMKilled" for end in exits)
    was_ready = all((changes.get("Ready") or "") > (end.get("startedAt") or "") for end in exits)
    return bool(exits) and was_stopped and was_ready and status.get("phase") == "Running"
