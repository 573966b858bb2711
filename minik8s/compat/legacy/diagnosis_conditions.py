"""Applies the rules for conditions and events to an object of any kind that the caller has read."""

from collections.abc import Iterator

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis._facts.cluster import Other
from minik8s.diagnosis._facts.status import summary
from minik8s.diagnosis._facts.store import Facts
from minik8s.diagnosis._ranking import judge
from minik8s.diagnosis.model import Finding

__all__ = ["findings", "summary"]


def findings(obj: Object, events: list[Object], now: float) -> Iterator[Finding]:
    """Yield the object's bad conditions, a status that lags behind its spec, or else a recent Warning event."""
    facts = Facts.given(now, obj, events)
    yield from judge(Other(facts, obj), "bad_condition", "status_lags", "last_event_warns")
