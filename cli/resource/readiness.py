"""Decides from an object's status whether the cluster has finished acting on it. Compare kstatus in ``cli-utils``."""

from minik8s.apimachinery.meta import Object, condition_is_true


def is_ready(obj: Object) -> bool:
    """Return whether a workload has fully rolled out, a Pod is ready or has succeeded, or a Job has completed.

    Any other object is ready unless it has a Ready condition that is not true.
    """
    spec = obj.get("spec")
    status = obj.get("status")
    if not isinstance(spec, dict) or not isinstance(status, dict):
        return True
    match obj["apiVersion"], obj["kind"]:
        case "v1", "Pod":
            return status.get("phase") == "Succeeded" or condition_is_true(obj, "Ready")
        case "batch/v1", "Job":
            return bool(spec.get("suspend")) or condition_is_true(obj, "Complete")
        case ("apps/v1", "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet") | ("v1", "ReplicationController"):
            observed = status.get("observedGeneration", 0) >= obj["metadata"].get("generation", 0)
            return observed and _has_rolled_out(obj["kind"], spec, status)
    conditions = status.get("conditions")
    listed = conditions if isinstance(conditions, list) else []
    return not any(isinstance(c, dict) and c.get("type") == "Ready" and c.get("status") != "True" for c in listed)


def _has_rolled_out(kind: str, spec: Object, status: Object) -> bool:
    """Return whether a workload's counts have reached the desired one, as far as it updates by itself."""
    if spec.get("paused"):
        return True
    strategy = spec.get("updateStrategy") or {}
    is_updated_manually = strategy.get("type") == "OnDelete" or (strategy.get("rollingUpdate") or {}).get("partition")
    if kind == "DaemonSet":
        desired = status.get("desiredNumberScheduled", 0)
        count_fields = ["numberAvailable"]
        if not is_updated_manually:
            count_fields.append("updatedNumberScheduled")
    else:
        desired = spec.get("replicas", 1)
        count_fields = ["replicas", "availableReplicas"]
        if kind in ("Deployment", "StatefulSet") and not is_updated_manually:
            count_fields.append("updatedReplicas")
    return all(status.get(field, 0) == desired for field in count_fields)


def has_failed(obj: Object) -> bool:
    """Return whether the object is a Pod or Job that has failed for good."""
    match obj["apiVersion"], obj["kind"]:
        case "v1", "Pod":
            return bool((obj.get("status") or {}).get("phase") == "Failed")
        case "batch/v1", "Job":
            return condition_is_true(obj, "Failed")
    return False
