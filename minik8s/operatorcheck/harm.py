"""Ranks the differences of wrong runs by their harm, names them, and groups the runs that have one cause.

Say that an operator crashes before it creates a Service. The missing Service is a *difference* from the run without a
fault, and the worst differences of a run are its *harms*: here ``missing:Service:NAME-web``. Its *symptom* has the
milder ones too, such as a status that stays unready. Runs that share a harm form a *group*. If a crash at the same
write leaves a stale Service in a later step, that is another group. The write is a *mark* of both, so they count as
one *cause*.
"""

import re
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import NamedTuple

from minik8s.operatorcheck.baseline import Difference
from minik8s.operatorcheck.checkpoint import is_custom
from minik8s.operatorcheck.points import CLASSES, Point

#: The categories of differences, the worst first.
_ORDER = ("failure", "refused", "recreated", "stuck", "missing", "unequal", "extra", "kept", "field")
_LOSSES = ("failure", "refused", "recreated", "stuck", "missing")
#: A hexadecimal hash, or one in the alphabet of Kubernetes' ``SafeEncodeString``.
_HASH = re.compile(r"(?<=-)(?:[0-9a-f]{8,}|[2456789bcdfghjklmnpqrstvwxz]{8,10})\b")
_STATUS_TEXT = re.compile(r"status\..*(?i:message|reason|time|timestamp|retries|retrycount|attempts|history.*)")
#: The part of a path that identifies a harm: a label or an annotation, else the first two fields.
_FIELD = re.compile(r"metadata\.(?:labels|annotations)\..*|[^.\[]+(?:\.[^.\[]+)?")


class Severity(IntEnum):
    """How much harm a difference does. Lower is worse, and a ``COSMETIC`` one does not fail a check."""

    LOSS = 0
    WRONG = 1
    STATUS = 2
    COSMETIC = 3


def severity(difference: Difference) -> Severity:
    """Rank a difference. Annotations on a custom resource are where operators and frameworks keep their notes."""
    if difference.is_trace:
        return Severity.COSMETIC
    if difference.category in _LOSSES:
        return Severity.LOSS
    if difference.category != "field":
        return Severity.WRONG
    is_note = difference.path.startswith("metadata.annotations.") and is_custom(difference.ref.group)
    if is_note or _STATUS_TEXT.fullmatch(difference.path):
        return Severity.COSMETIC
    return Severity.STATUS if difference.path.startswith("status.") else Severity.WRONG


def is_harmless(differences: Iterable[Difference]) -> bool:
    return all(severity(difference) == Severity.COSMETIC for difference in differences)


def worst_first(differences: Iterable[Difference]) -> list[Difference]:
    return sorted(differences, key=lambda difference: (severity(difference), _ORDER.index(difference.category)))


def generic_name(name: str, samples: Collection[str]) -> str:
    """Return a name that one bug's victims share: ``NAME`` for a sample's, ``N`` for a number, ``*`` for a hash."""
    for sample in sorted(samples, key=len, reverse=True):
        name = re.sub(rf"(?<![^-.:]){re.escape(sample)}(?![^-.:])", "NAME", name)
    return re.sub(r"\b\d+\b", "N", _HASH.sub("*", name))


def identity(difference: Difference, samples: Collection[str]) -> str:
    """Name a harm without its values, such as ``missing:Service:NAME-web`` or ``field:Widget:NAME:status.ready``."""
    if difference.category in ("failure", "refused"):
        return f"failure:{generic_name(difference.path, ())}"
    parts = [difference.category, difference.kind, generic_name(difference.ref.name, samples)]
    if difference.category in ("field", "unequal") and (field := _FIELD.match(difference.path)):
        parts.append(field[0])
    return ":".join(parts)


class Symptom(NamedTuple):
    """The identities of a wrong run's differences: ``harms`` are those of the worst ``severity`` among ``all``."""

    severity: Severity
    harms: frozenset[str]
    all: frozenset[str]

    @classmethod
    def of(cls, differences: Collection[Difference], samples: Collection[str]) -> Symptom:
        worst = min(map(severity, differences))
        harms = frozenset(identity(each, samples) for each in differences if severity(each) == worst)
        return cls(worst, harms, frozenset(identity(each, samples) for each in differences))

    def resembles(self, other: Symptom) -> bool:
        return not self.harms.isdisjoint(other.harms)


@dataclass
class WrongRun:
    """A run that the fault of ``point`` left wrong after ``step``. ``differences`` has the worst first.

    ``is_confirmed`` is false if its fault was not shown to repeat the harm: it counts for resembling a confirmed run.
    """

    point: Point
    step: int
    differences: list[Difference]
    symptom: Symptom
    output: str = ""
    is_confirmed: bool = True


#: Runs that share a harm, the one that shows it best first.
type Group = list[WrongRun]
#: The groups that seem to come from one bug, the worst first.
type Cause = list[Group]


def _share_a_harm(first: WrongRun, second: WrongRun) -> bool:
    """Return whether two runs did the same harm, or one's harm is a side effect in the other, in the same step."""
    worse, milder = sorted((first.symptom, second.symptom), key=lambda symptom: symptom.severity)
    is_side_effect = first.point.step == second.point.step and milder.harms <= worse.all
    return milder.resembles(worse) or is_side_effect


def by_harm(runs: Sequence[WrongRun]) -> list[Group]:
    """Group runs by their harm, the worst group first. A group begins with the confirmed run that shows it best.

    A mild run that could be a side effect of two causes joins the worse one, and does not unite them.
    """
    groups: list[Group] = []
    for run in sorted(runs, key=_rank):
        related = [group for group in groups if any(_share_a_harm(run, other) for other in group)]
        if not related:
            groups.append([run])
            continue
        related[0].append(run)
        for group in related[1:]:
            if group[0].symptom.severity == run.symptom.severity:
                related[0] += group
                groups.remove(group)
    return [sorted(group, key=_rank) for group in groups]


def by_cause(runs: Sequence[WrongRun]) -> list[Cause]:
    """Return the groups of :func:`by_harm` for each cause. One bug does different harm in different steps."""
    causes: list[Cause] = []
    for group in by_harm(runs):
        marks = set(_marks(group))
        related = (cause for cause in causes if any(marks.intersection(_marks(other)) for other in cause))
        if cause := next(related, None):
            cause.append(group)
        else:
            causes.append([group])
    return causes


def _marks(runs: Sequence[WrongRun]) -> Iterator[Hashable]:
    """Yield what two confirmed runs with one sort of fault have in common if they meet the same code: the write or
    event, or the category of the harm and either its object or the step and the verb.
    """
    for run in (run for run in runs if run.is_confirmed):
        point = run.point
        worst = run.differences[0]
        fault = CLASSES["crash" if point.fault == "lost-reply" else point.fault]  # either way the write may be repeated
        if worst.kind:
            yield fault, worst.category, worst.kind, generic_name(worst.ref.name, ())
        if point.action:
            yield fault, point.action.verb, point.action.kind, generic_name(point.action.name, ())
            yield fault, point.step, point.action.verb, worst.category


def _rank(run: WrongRun) -> tuple[Severity, bool, int, int, str]:
    return run.symptom.severity, not run.is_confirmed, -len(run.symptom.harms), run.step, run.point.id
