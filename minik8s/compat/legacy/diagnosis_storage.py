"""Applies the rules for claims to objects that the caller has read."""

from collections.abc import Iterator

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis._facts.storage import Claim
from minik8s.diagnosis._facts.store import Facts
from minik8s.diagnosis._ranking import judge
from minik8s.diagnosis.model import Finding

_UNBOUND = ("claim_lost", "no_volume_fits", "class_not_found", "not_provisioned", "waits_for_pod")


def unbound(claim: Object, events: list[Object], classes: list[Object] | None, volumes: list[Object] | None) -> Finding:
    """Return why a claim is Pending or Lost. ``classes`` and ``volumes`` are None if they are unreadable."""
    facts = Facts.given(0, claim, events, StorageClass=classes, PersistentVolume=volumes)
    return judge(Claim(facts, claim), *_UNBOUND)[0]


def not_resized(claim: Object, warnings: list[Object]) -> Iterator[Finding]:
    """Yield a finding if a bound claim asks for more than its volume has."""
    yield from judge(Claim(Facts.given(0, claim, warnings), claim), "not_resized")
