"""Field sets, stored directly in ``fieldsV1`` form. Upstream: ``fieldpath.Set`` in structured-merge-diff.

A set is a trie of path elements (``element.py``): ``{"f:spec": {"f:replicas": {}}}`` contains ``.spec.replicas``. A
node ``{}`` is a member without children; a node with children is itself a member only if it has the key ``"."``. At
the root, ``{}`` is the empty set.

Stored managedFields therefore need no decoding, and unchanged sets are shared between versions of an object. Never
mutate a set: every operation returns a new one that shares unchanged subtrees. Stored sets are in canonical order,
``"."`` first; see ``ordered``.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from minik8s.apimachinery.apply import element
from minik8s.apimachinery.apply.element import ElementError

FieldSet = dict[str, Any]
Path = tuple[str, ...]
SELF = "."


def from_paths(paths: Iterable[Path]) -> FieldSet:
    """Build the set of exactly these paths, without their parents."""
    out: FieldSet = {}
    for path in paths:
        single: FieldSet = {}
        for step in reversed(path):
            single = {step: single}
        out = union(out, single)
    return out


def fields(*dotted: str) -> FieldSet:
    """Build a field set from dotted paths: ``fields("status", "metadata.labels")``."""
    return from_paths(tuple(map(element.field, path.split("."))) for path in dotted)


def paths(fieldset: FieldSet, prefix: Path = ()) -> Iterator[Path]:
    """Yield every path in the set in upstream's order: at each level the members first, then their descendants."""
    for step, below in fieldset.items():
        if step != SELF and (not below or SELF in below):
            yield (*prefix, step)
    for step, below in fieldset.items():
        if below:
            yield from paths(below, (*prefix, step))


def has(fieldset: FieldSet, path: Path) -> bool:
    for step in path[:-1]:
        fieldset = fieldset.get(step) or {}
    below = fieldset.get(path[-1])
    return below is not None and (not below or SELF in below)


def below(fieldset: FieldSet, step: str) -> FieldSet:
    """Return the subset under the path element ``step``."""
    found = fieldset.get(step) or {}
    return without_self(found)


def without_self(node: FieldSet) -> FieldSet:
    return {step: sub for step, sub in node.items() if step != SELF} if SELF in node else node


def holds(node: FieldSet) -> bool:
    """Report whether the field at this trie node is itself a member of the set."""
    return not node or SELF in node


def render(path: Path) -> str:
    """Format a field path for messages: ``.spec.containers[name="web"].image``."""
    return "".join(map(element.render, path))


def ordered(fieldset: FieldSet) -> FieldSet:
    """Return the field set sorted recursively into canonical order."""
    if not fieldset:
        return fieldset
    return {step: ordered(fieldset[step]) for step in in_order(fieldset)}


def in_order(fieldset: FieldSet) -> list[str]:
    """Return the path elements of a trie node in canonical order."""
    steps = sorted(fieldset)
    # Plain string order is correct if there are only "f:" elements; all other prefixes sort after it.
    return steps if steps[-1] < "f;" else sorted(steps, key=element.order)


# --- decoding client input ------------------------------------------------------------------------------------------


def decode(value: Any) -> FieldSet:
    """Parse a client's ``fieldsV1`` into a set, dropping path elements of unknown types. Raises ElementError."""
    if not isinstance(value, dict):
        raise ElementError(f"expect {{ or n, but found {element.json_text(value)[:1]}")
    out = without_self(_decoded(value))
    return ordered(out)


def _decoded(value: Any) -> FieldSet:
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise ElementError(f"expect {{ or n, but found {element.json_text(value)[:1]}")
    out: FieldSet = {}
    for step, below in value.items():
        known = SELF if step == SELF else element.canonical(step)
        if known:
            out[known] = {} if known == SELF else _decoded(below)
    return {} if out.keys() == {SELF} else out


# --- operations ---------------------------------------------------------------------------------------------------


def union_of(sets: Iterable[FieldSet]) -> FieldSet:
    """Return the union of many field sets. Merges pairwise, because merging in sequence copies quadratically."""
    left = list(sets)
    while len(left) > 1:
        left = [union(*left[i : i + 2]) if i + 1 < len(left) else left[i] for i in range(0, len(left), 2)]
    return left[0] if left else {}


def union(a: FieldSet, b: FieldSet) -> FieldSet:
    if not a or not b or a is b:
        return a or b
    return _merged(a, b)


def _merged(a: FieldSet, b: FieldSet) -> FieldSet:
    out = a
    grown = False
    for step, theirs in b.items():
        ours = a.get(step)
        if ours is None:
            joined = theirs
            grown = True
        else:
            joined = _joined(ours, theirs)
        if joined is not ours:
            if out is a:
                out = dict(a)
            out[step] = joined
    return {step: out[step] for step in in_order(out)} if grown else out


def _joined(ours: FieldSet, theirs: FieldSet) -> FieldSet:
    if not theirs:
        return ours if not ours or SELF in ours else {SELF: {}, **ours}
    if not ours:
        return theirs if SELF in theirs else {SELF: {}, **theirs}
    return _merged(ours, theirs)


def difference(a: FieldSet, b: FieldSet) -> FieldSet:
    """Return the fields in ``a`` but not in ``b``. This is not recursive: if ``b`` has ``.spec`` but not
    ``.spec.replicas``, the latter stays in the result.
    """
    out = a
    # Iterate over the smaller set: a write may touch thousands of fields while many managers own a few each.
    for step in a if len(a) < len(b) else b:
        ours = a.get(step)
        theirs = b.get(step)
        if ours is None or theirs is None:
            continue
        left = None if step == SELF else _reduced(ours, theirs)
        if left is not ours:
            if out is a:
                out = dict(a)
            if left is None:
                del out[step]
            else:
                out[step] = left
    return out


def _reduced(ours: FieldSet, theirs: FieldSet) -> FieldSet | None:
    """Subtract one trie node from another. Return None if nothing remains."""
    if not ours:
        return None if holds(theirs) else ours
    if not theirs:
        return without_self(ours)
    left = difference(ours, theirs)
    return left if left is ours else _compact(left)


def _compact(node: FieldSet) -> FieldSet | None:
    """Normalize a trie node: None if it is empty, ``{}`` if it contains only the field itself."""
    if not node:
        return None
    return {} if len(node) == 1 and SELF in node else node


def covers(a: FieldSet, b: FieldSet) -> bool:
    """Report whether ``b`` is a subset of ``a``."""
    for step, theirs in b.items():
        ours = a.get(step)
        if ours is None:
            return False
        if not theirs:
            if ours and SELF not in ours and step != SELF:
                return False
        elif not ours or not covers(ours, theirs):
            return False
    return True


def intersection(a: FieldSet, b: FieldSet) -> FieldSet:
    out: FieldSet = {}
    for step, ours in a.items():
        theirs = b.get(step)
        if theirs is None:
            continue
        both = {} if step == SELF else _shared(ours, theirs)
        if both is not None:
            out[step] = both
    return out


def _shared(ours: FieldSet, theirs: FieldSet) -> FieldSet | None:
    if not ours or not theirs:
        return {} if holds(ours) and holds(theirs) else None
    return _compact(intersection(ours, theirs))


def recursive_difference(a: FieldSet, b: FieldSet) -> FieldSet:
    """Return ``a`` without the fields of ``b`` and their descendants."""
    out = a
    for step, theirs in b.items():
        ours = a.get(step)
        if ours is None or step == SELF:
            continue
        if holds(theirs):
            left = None
        elif not ours:
            continue
        else:
            left = _compact(recursive_difference(ours, theirs))
        if left is not ours:
            if out is a:
                out = dict(a)
            if left is None:
                del out[step]
            else:
                out[step] = left
    return out


def matching(a: FieldSet, pattern: FieldSet) -> FieldSet:
    """Return the fields of ``a`` that are ancestors or descendants of a path in ``pattern``, where ``"*"`` is a
    wildcard.
    """
    if not pattern:
        return a
    out: FieldSet = {}
    for step, sub in a.items():
        wanted = pattern.get(step, pattern.get("*"))
        if step == SELF:
            out[step] = {}
        elif wanted is not None:
            left = _compact(matching(sub, wanted)) if sub else sub
            if left is not None:
                out[step] = left
    return out


def leaves(fieldset: FieldSet) -> FieldSet:
    """Return the fields of the set that have no descendants in it."""
    return {step: leaves(sub) for step, sub in fieldset.items() if step != SELF}
