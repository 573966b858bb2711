"""Builds Jobs and their pods."""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.controllers.job.pod import FINALIZER, INDEX
from tests.controllers.objects import metadata, pod, stamp, template


def job(**spec: Any) -> Object:
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": metadata("once", creationTimestamp=stamp(60)),
        "spec": {"parallelism": 1, "completions": 1, "template": template(), **spec},
        "status": {},
    }


def own(
    name: str, phase: str, *, index: int | None = None, tracked: bool = True, code: int = 1, ago: float = 500
) -> Object:
    annotations = {INDEX: str(index)} if index is not None else None
    found = pod(name, phase=phase, ready=phase == "Running", annotations=annotations)
    if tracked:
        found["metadata"]["finalizers"] = [FINALIZER]
    if phase in ("Succeeded", "Failed"):
        state = {"terminated": {"exitCode": code if phase == "Failed" else 0, "finishedAt": stamp(ago)}}
        found["status"]["containerStatuses"] = [{"name": "c", "restartCount": 0, "state": state}]
    return found
