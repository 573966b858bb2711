"""Applies the rules for workloads to one that the caller has read, apart from its pods."""

from collections.abc import Iterator

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts.graph import class_of
from minik8s.diagnosis.facts.store import Facts, version_of
from minik8s.diagnosis.facts.workloads import Workload, is_observed, is_settled, revision, summary
from minik8s.diagnosis.model import Finding
from minik8s.diagnosis.ranking import judge
from minik8s.diagnosis.rules.table import CONTROLLERS

__all__ = ["findings", "is_observed", "is_settled", "notes", "revision", "scaled_to_zero", "summary", "unexplained"]


def _vertex(workload: Object, events: list[Object]) -> Workload:
    vertex = class_of(version_of(workload["kind"]), workload["kind"])(Facts.given(0, workload, events), workload)
    assert isinstance(vertex, Workload)
    return vertex


def notes(workload: Object) -> Iterator[str]:
    """Yield the settings that hold a rollout back on purpose."""
    if workload["kind"] != "Job" and is_settled(workload):
        vertex = _vertex(workload, [])
        yield from (finding.message for finding in judge(vertex, "rollout_paused", "update_held_back"))


def findings(workload: Object, events: list[Object], pod_count: int) -> list[Finding]:
    """Return what keeps the workload from having its pods. ``events`` are its own, oldest first."""
    vertex = _vertex(workload, events)
    vertex.pods = [{}] * pod_count
    unsettled = () if vertex.is_settled else ("refused", "rollout_paused", "rollout_late", "job_failed", "suspended")
    return judge(vertex, "not_observed", "no_eligible_node", *unsettled)


def unexplained(workload: Object) -> Finding:
    """Return the finding for a workload that has not settled although nothing wrong was found."""
    return Finding.about(workload, "Progressing", "not all pods are available and up to date yet", CONTROLLERS)


def scaled_to_zero(workload: Object) -> Finding:
    """Return the finding for a workload that is scaled to zero although another object needs its pods."""
    metadata = {**workload["metadata"], "ownerReferences": []}
    vertex = Workload(Facts.given(), {**workload, "metadata": metadata, "spec": {"replicas": 0}})
    return judge(vertex, "scaled_to_zero")[0]
