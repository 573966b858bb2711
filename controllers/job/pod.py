"""Builds a Job's pods, and reads their index, outcome and finish time."""

from minik8s.apimachinery import meta, v1
from minik8s.controllers.util import pods

FINALIZER = "batch.kubernetes.io/job-tracking"
INDEX = "batch.kubernetes.io/job-completion-index"
#: The API server cuts a longer ``generateName``, which would lose the index.
_LONGEST_PREFIX = 58


def is_indexed(job: v1.Job) -> bool:
    return job["spec"].get("completionMode") == "Indexed"


def is_tracked(pod: v1.Pod) -> bool:
    return meta.has_finalizer(pod, FINALIZER)


def number_annotation(pod: v1.Pod, name: str) -> int | None:
    """Return the annotation as a non-negative integer, or None if it is missing or invalid (users can edit it)."""
    text = meta.annotations(pod).get(name, "")
    return int(text) if text.isascii() and text.isdigit() and len(text) <= 10 else None


def index_of(pod: v1.Pod) -> int | None:
    return number_annotation(pod, INDEX)


def valid_index(job: v1.Job, pod: v1.Pod) -> int | None:
    """Return the pod's completion index if it is below ``spec.completions``, else None."""
    index = index_of(pod)
    return index if index is not None and index < (job["spec"].get("completions") or 0) else None


def only_replaces_failed(job: v1.Job) -> bool:
    """Return whether the Job replaces a terminating pod only after it has reached the Failed phase."""
    return job["spec"].get("podReplacementPolicy") == "Failed"


def has_succeeded(pod: v1.Pod) -> bool:
    return (pod.get("status") or {}).get("phase") == "Succeeded"


def has_failed(job: v1.Job, pod: v1.Pod) -> bool:
    """Return whether the pod counts as failed. Depending on the replacement policy this includes terminating pods,
    which may never reach a final phase.
    """
    if (pod.get("status") or {}).get("phase") == "Failed":
        return True
    if only_replaces_failed(job):
        return False
    return meta.is_deleting(pod) and not has_succeeded(pod)


def finished_at(pod: v1.Pod) -> float | None:
    """Return when the pod's last container exited, or else when it became unready, was deleted or was created."""
    status = pod.get("status") or {}
    metadata = pod["metadata"]
    sidecars = {c["name"] for c in pod["spec"].get("initContainers") or () if c.get("restartPolicy") == "Always"}
    containers = [c for c in status.get("initContainerStatuses") or () if c["name"] in sidecars]
    containers += status.get("containerStatuses") or ()
    times = [((c.get("state") or {}).get("terminated") or {}).get("finishedAt") or "" for c in containers]
    if times and all(times):
        return meta.parse_time(max(times))
    ready = meta.get_condition(pod, "Ready")
    if ready is not None and ready.get("status") == "False" and (since := ready.get("lastTransitionTime")):
        return meta.parse_time(since)
    if meta.is_deleting(pod):
        return meta.parse_time(metadata["deletionTimestamp"]) - int(metadata.get("deletionGracePeriodSeconds") or 0)
    return meta.parse_time(metadata["creationTimestamp"]) if metadata.get("creationTimestamp") else None


def make(job: v1.Job, index: int | None, annotations: dict[str, str] | None = None) -> v1.Pod:
    """Build a pod for the Job, with the tracking finalizer and, if indexed, its ``index`` and extra ``annotations``."""
    pod = pods.from_template(job["spec"]["template"], job)
    metadata = pod["metadata"]
    if not is_tracked(pod):
        metadata["finalizers"] = [*metadata.get("finalizers", []), FINALIZER]
    if index is None:
        return pod
    suffix = f"-{index}-"
    metadata["generateName"] = meta.name(job)[: _LONGEST_PREFIX - len(suffix)] + suffix
    metadata["annotations"] = {**metadata.get("annotations", {}), **(annotations or {}), INDEX: str(index)}
    metadata["labels"] = {**metadata.get("labels", {}), INDEX: str(index)}
    spec: v1.PodSpec = {**pod["spec"], "hostname": f"{meta.name(job)}-{index}"}
    source: v1.EnvVarSource = {"fieldRef": {"apiVersion": "v1", "fieldPath": f"metadata.labels['{INDEX}']"}}
    for field in ("containers", "initContainers"):
        if spec.get(field):
            spec[field] = [_with_index(container, source) for container in spec[field]]
    pod["spec"] = spec
    return pod


def _with_index(container: v1.Container, source: v1.EnvVarSource) -> v1.Container:
    env = container.get("env") or []
    if any(e["name"] == "JOB_COMPLETION_INDEX" for e in env):
        return container
    return {**container, "env": [*env, {"name": "JOB_COMPLETION_INDEX", "valueFrom": source}]}
