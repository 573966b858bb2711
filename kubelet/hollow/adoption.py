"""Rebuilds the hollow runtime's records from pod statuses, so that pods survive a restart of the process.

A real runtime outlives its kubelet. The hollow one stores nothing, but the API server has all that it knew.
"""

from minik8s.api.pod import is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.kubelet.container import labels, spec
from minik8s.kubelet.cri.hollow.runtime import HollowRuntime, new_id
from minik8s.kubelet.criapi import (
    ContainerMetadata,
    ContainerState,
    ContainerStatus,
    PodSandboxMetadata,
    PodSandboxStatus,
    SandboxState,
)


def adopt(runtime: HollowRuntime, pod: v1.Pod) -> None:
    """Give the runtime the sandbox and containers that the pod's status reports, if any."""
    metadata = pod["metadata"]
    status = pod.get("status") or {}
    if not status.get("podIP") or is_terminal(pod):
        return
    sandbox = PodSandboxStatus(
        new_id(),
        PodSandboxMetadata(metadata["name"], metadata["uid"], metadata["namespace"]),
        SandboxState.READY,
        _nanoseconds(status.get("startTime")),
        labels.sandbox_labels(pod),
        {},
        [] if spec.is_host_network(pod) else [entry["ip"] for entry in status.get("podIPs") or ()],
    )
    containers = (_container(pod, entry, sandbox.id) for entry in spec.container_statuses(status))
    runtime.adopt(sandbox, [container for container in containers if container is not None])


def _container(pod: v1.Pod, entry: v1.ContainerStatus, sandbox_id: str) -> ContainerStatus | None:
    """Return the latest instance of the container with the status ``entry``, or None if it never ran."""
    container = spec.container_named(pod, entry["name"])
    state = entry.get("state") or {}
    if container is None or not entry.get("containerID"):
        return None
    last_state = entry.get("lastState") or {}
    run: ReadOnlyObject = state.get("running") or state.get("terminated") or last_state.get("terminated") or {}
    # Use the image and resources that it started with, since the spec may have changed.
    container = {**container, "image": entry["image"], "resources": entry.get("resources") or {}}
    attempt = entry.get("restartCount", 0)
    started = _nanoseconds(run.get("startedAt"))
    return ContainerStatus(
        entry["containerID"].rpartition("//")[2],
        sandbox_id,
        ContainerMetadata(entry["name"], attempt),
        entry["image"],
        entry.get("imageID", ""),
        ContainerState.RUNNING if "running" in state else ContainerState.EXITED,
        started,
        labels.container_labels(pod, container),
        labels.container_annotations(pod, container, attempt),
        started_at=started,
        finished_at=_nanoseconds(run.get("finishedAt")),
        exit_code=run.get("exitCode", 0),
    )


def _nanoseconds(time: str | None) -> int:
    return int(meta.parse_time(time)) * 1_000_000_000 if time else 0
