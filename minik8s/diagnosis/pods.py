"""Applies the rules for pods to a pod and events that the caller has read."""

from collections.abc import Iterator

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts.containers import State
from minik8s.diagnosis.facts.pods import Pod, Stage
from minik8s.diagnosis.facts.podspec import Reference, claims, from_template, references
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.model import Finding
from minik8s.diagnosis.ranking import judge

__all__ = ["Reference", "broken_reference", "claims", "findings", "from_template", "notes", "references", "summary"]


def summary(pod: Object) -> str:
    """Return the pod's state as the rest of a sentence, such as ``is Running but not ready``."""
    return Pod(Facts.given(), pod).summary()


def notes(pod: Object) -> Iterator[str]:
    """Yield a line for each container that has restarted."""
    for container in Pod(Facts.given(), pod).containers:
        container.state = State.FINE
        yield from (finding.message for finding in judge(container, "restarted_before"))


def findings(pod: Object, events: list[Object], now: float) -> list[Finding]:
    """Return why the pod is neither ready nor complete. ``events`` are the pod's own, oldest first."""
    vertex = Pod(Facts.given(now, pod, events), pod)
    if vertex.stage is not Stage.PAST:
        return judge(vertex)
    failing = [container for container in vertex.containers if container.state in (State.BLOCKED, State.CRASHING)]
    waiting = [container for container in vertex.containers if container.state in (State.UNREADY, State.INITIALIZING)]
    return [finding for each in failing or waiting for finding in judge(each)[:1]]


def broken_reference(reference: Reference, target: Object | None) -> tuple[str, str] | None:
    """Return what is missing and how to add it, or None. ``target`` is None if the object does not exist."""
    facts = Facts.given()
    facts.assume_object(reference.target, target)
    vertex = Pod(facts, {"kind": "Pod", "metadata": {"name": ""}, "spec": {}})
    vertex.stage = Stage.SETUP
    vertex.references = [reference]
    return next(((finding.message, finding.advice) for finding in judge(vertex, "missing_reference")), None)
