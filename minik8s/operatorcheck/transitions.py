"""Judges a change of a sample from A to B by what creating B does, as Acto does (Gu et al., SOSP 2023).

Every state is given as its differences from the state that creating A leads to, so random values do not count.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterator, Sequence
from typing import NamedTuple

from minik8s.operatorcheck.audit import OFTEN_KEPT
from minik8s.operatorcheck.baseline import Difference
from minik8s.operatorcheck.checkpoint import Ref
from minik8s.operatorcheck.edits import Edit
from minik8s.operatorcheck.harm import worst_first
from minik8s.operatorcheck.report import Finding

#: Objects that outlive the spec that they were made for: they hold data, or record what has happened.
_HISTORY_KINDS = (*OFTEN_KEPT, "ControllerRevision", "Job")
#: Objects that cannot follow a change.
_IMMUTABLE_KINDS = ("ControllerRevision", "Job", "PersistentVolume")
#: By convention, a kind with such a name is read only when something is made from it, like a StorageClass.
_READ_AT_CREATION = ("Template", "Class")
_METADATA = re.compile(r"metadata\.(labels|annotations)\.")


class Lag(NamedTuple):
    """The ``differences`` that an ``edit`` of a ``sample`` should have made, or with ``is_undo`` should have removed.

    It is ``doubtful`` if it may well be meant, as with a setting that is only for the first start.
    """

    sample: Ref
    edit: Edit
    is_undo: bool
    differences: list[Difference]
    is_doubtful: bool


def _effects(differences: Sequence[Difference], samples: Collection[Ref]) -> dict[Hashable, Difference]:
    """Return the lasting differences in what the operator manages, by a key that leaves out values and new names."""
    effects: dict[Hashable, Difference] = {}
    for difference in differences:
        if difference.ref in samples or difference.is_trace:
            continue
        if difference.category == "extra":
            effects["extra", difference.kind] = difference
        elif difference.category == "missing":
            effects["missing", difference.ref] = difference
        elif difference.category == "field" and not difference.path.startswith("status."):
            effects[difference.ref, re.sub(r"\[\d+\]", "[]", difference.path)] = difference
    return effects


def _spec(differences: Sequence[Difference], sample: Ref) -> set[str]:
    return {each.text for each in differences if each.ref == sample and each.path.startswith(("spec.", "data."))}


def has_effect(differences: Sequence[Difference], sample: Ref) -> bool:
    """Return whether anything differs but the sample's own spec and metadata."""
    return any(each.ref != sample or each.path.startswith("status.") for each in differences)


def is_comparable(edit: Edit, created: Sequence[Difference], samples: Collection[Ref]) -> bool:
    """Return whether creating B shows what a change to B should do. It does not if the operator stopped short, as when
    it is paused or rejects B: then it rightly leaves A's objects alone.
    """
    effects = _effects(created, samples).values()
    replaced = {each.kind for each in effects if each.category == "extra"}
    lacks_objects = any(each.category == "missing" and each.kind not in replaced for each in effects)
    return not lacks_objects or edit.sort == "scale down" or edit.new is False


def lag(
    sample: Ref,
    edit: Edit,
    created: Sequence[Difference],
    changed: Sequence[Difference],
    samples: Collection[Ref],
    *,
    is_undo: bool,
) -> Lag | None:
    """Compare the state after creating B with that after a change from A to B, or with ``is_undo`` from B to A.

    Only what has stayed as it was before the change counts. Anything else may be a trace of the change itself.
    """
    if _spec(changed, sample) != (set() if is_undo else _spec(created, sample)):
        return None  # admission treats a creation and an update differently
    needed = _effects(created, samples)
    present = _effects(changed, samples)
    if is_undo:
        stale = [each for key, each in needed.items() if key in present and _is_same(each, present[key])]
    else:
        stale = [each for key, each in needed.items() if key not in present]
    obsolete = "extra" if is_undo else "missing"
    revised = {each.kind for each in needed.values() if each.category not in (obsolete, "field")}
    lagging = [
        each
        for each in stale
        if each.kind not in _IMMUTABLE_KINDS
        and not (each.category == obsolete and each.kind in (*_HISTORY_KINDS, *revised))
    ]
    if not lagging:
        return None
    is_partial = len(stale) < len(needed) and all(each.category == "field" for each in lagging)
    made = edit.inverse() if is_undo else edit
    is_template = sample.kind.endswith(_READ_AT_CREATION)
    is_doubtful = is_partial or is_template or all(_may_stay(each, made) for each in lagging)
    ordered = sorted(worst_first(lagging), key=lambda each: _may_stay(each, made))
    return Lag(sample, edit, is_undo, ordered, is_doubtful)


def _may_stay(difference: Difference, edit: Edit) -> bool:
    """Return whether sound operators, too, leave this field as it is after such an edit."""
    if difference.category != "field":
        return False
    is_immutable = difference.kind in ("Pod", "PersistentVolumeClaim") or "volumeClaimTemplates" in difference.path
    # Labels, annotations and the replicas are shared with other writers, so a value that is no longer asked for stays.
    is_shared = bool(_METADATA.search(difference.path)) or difference.path == "spec.replicas"
    is_note = difference.path.startswith("metadata.annotations.") and "nnotations" not in f"{edit.field}{edit.new}"
    return is_immutable or is_note or (is_shared and edit.new is None)


def _is_same(first: Difference, second: Difference) -> bool:
    return first.category == "extra" or first.text == second.text


def persists(found: Lag, differences: Sequence[Difference]) -> bool:
    """Return whether anything that an undone edit has left is among these differences."""
    return not _effects(found.differences, ()).keys().isdisjoint(_effects(differences, ()))


def is_caught_up(found: Lag, difference: Difference) -> bool:
    """Return whether a difference is what the operator does when it follows the ignored change after all."""
    return any(
        each.ref == difference.ref and (each.path == difference.path if each.path else difference.can_heal)
        for each in found.differences
    )


def likeness(found: Lag) -> tuple[str, str, bool]:
    """Return a key that is equal for lags of the same kind of object."""
    return found.sample.kind, found.differences[0].kind, found.is_doubtful


def findings(lags: Sequence[Lag], without_effect: Sequence[tuple[Ref, Edit]]) -> Iterator[Finding]:
    """Yield a finding for the lags of each kind of sample, and one warning for all edits that had no effect."""
    groups = defaultdict(list)
    for found in sorted(lags, key=lambda found: (found.sample, found.edit.field, found.is_undo)):
        groups[found.sample.kind, found.is_doubtful].append(found)
    for (kind, is_doubtful), group in groups.items():
        managed_kinds = dict.fromkeys(found.differences[0].kind for found in group)
        fields = list(dict.fromkeys(found.edit.field for found in group))
        explanation = "Without any fault, changing a sample ends in another state than creating it with the new value."
        if is_doubtful:
            explanation += " This may be meant, or need a Pod or a volume that the check does not provide."
        yield Finding(
            "ignored-change",
            f"A change of {', '.join(fields)} in a {kind} does not reach its {', '.join(managed_kinds)}",
            explanation,
            [line for found in group for line in _lines(found)],
            is_warning=is_doubtful,
            identities=[f"ignored-change:{kind}:{field}" for field in fields],
        )
    if without_effect:
        explanation = "Neither creating a sample with this value nor changing it made a difference in the cluster."
        details = sorted(f"{sample}: {describe(sample, edit)}" for sample, edit in without_effect)
        yield Finding("no-effect", "Fields that have no effect", explanation, details, is_warning=True)


def describe(sample: Ref, edit: Edit) -> str:
    return f"{edit.field} changed" if sample.kind == "Secret" else str(edit)


def _lines(found: Lag) -> Iterator[str]:
    edit = describe(found.sample, found.edit)
    for difference in found.differences:
        if found.is_undo:
            yield f"created with {edit}, and then changed to the sample: {difference.text}"
        elif difference.category == "field":
            yield f"only if created with {edit}: {difference.text}"
        else:
            verb = "lacks" if difference.category == "extra" else "keeps"
            yield f"after the change {edit}, the cluster {verb} {difference.ref}"
