"""Applies the rules for containers to a pod and events that the caller has read."""

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts.containers import Container, State
from minik8s.diagnosis.facts.podspec import last_exit, specs, statuses
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.model import Finding
from minik8s.diagnosis.ranking import judge

__all__ = ["failure", "killing_probe", "last_exit", "probe_failure", "recent_crash", "specs", "statuses", "unready"]


def _container(pod: Object, status: Object, events: list[Object], now: float = 0) -> Container:
    listed = status in statuses(pod)
    whole = pod if listed else {**pod, "status": {**pod.get("status", {}), "containerStatuses": [status]}}
    return Container(Facts.given(now, pod, events), whole, status["name"])


def failure(pod: Object, status: Object, events: list[Object], now: float) -> Finding | None:
    """Return why the container cannot start or keeps exiting, or None if neither is so."""
    container = _container(pod, status, events, now)
    return judge(container)[0] if container.state in (State.BLOCKED, State.CRASHING) else None


def recent_crash(pod: Object, status: Object, events: list[Object], now: float) -> Finding | None:
    """Return the finding for a running container whose last end, a few minutes ago at most, is likely to recur."""
    container = _container(pod, status, events, now)
    container.state = State.RESTARTED
    return judge(container, "exits")[0] if container.may_crash_again() else None


def unready(pod: Object, status: Object, events: list[Object]) -> Finding | None:
    """Return the probe that keeps a running container from being ready, or None if there is none."""
    container = _container({**pod, "status": {}}, {**status, "lastState": {}}, events)
    return next(iter(judge(container, "not_ready")), None)


def killing_probe(pod: Object, status: Object, events: list[Object]) -> str:
    """Return ``liveness`` or ``startup`` if that probe ended the container's last run, else an empty string."""
    return _container(pod, status, events).killing_probe


def probe_failure(status: Object, events: list[Object], probe: str) -> str:
    """Return the message of the last failure of a container's ``liveness``, ``readiness`` or ``startup`` probe."""
    pod = {"kind": "Pod", "metadata": {"name": ""}, "spec": {}}
    return _container(pod, status, events).event_message(f"^{probe} probe (failed|errored)")
