"""Field sets, stored directly in ``fieldsV1`` form. Upstream: ``fieldpath.Set`` in structured-merge-diff.

A set is a trie of path elements (``element.py``): ``{"f:spec": {"f:replicas": {}}}`` contains ``.spec.replicas``. A
node ``{}`` is a member without children; a node with children is itself a member only if it has the key ``"."``. At
the root, ``{}`` is the empty set.

Stored managedFields therefore need no decoding, and unchanged sets are shared between versions of an object. Never
mutate a set: every operation returns a new one that shares unchanged subtrees. Stored sets are in canonical order,
``"."`` first; see ``ordered``.
"""

import itertools
from collections.abc import Iterable, Iterator
from typing import Any

from minik8s.apimachinery.apply import element
from minik8s.apimachinery.apply.element import ElementError
from minik8s.util.preemption import checkpoint

type FieldSet = dict[str, Any]
type Path = tuple[str, ...]
SELF = "."


def from_paths(paths: Iterable[Path]) -> FieldSet:
    """Build the set of exactly these paths, without their parents."""
    fieldset: FieldSet = {}
    for path in paths:
        branch: FieldSet = {}
        for step in reversed(path):
            branch = {step: branch}
        fieldset = union(fieldset, branch)
    return fieldset


def fields(*dotted: str) -> FieldSet:
    """Build a field set from dotted paths: ``fields("status", "metadata.labels")``."""
    return from_paths(tuple(map(element.field, path.split("."))) for path in dotted)


def paths(fieldset: FieldSet, prefix: Path = ()) -> Iterator[Path]:
    """Yield every path in the set in upstream's order: at each level the members first, then their descendants."""
    checkpoint()
    for step, children in fieldset.items():
        if step != SELF and (not children or SELF in children):
            yield (*prefix, step)
    for step, children in fieldset.items():
        if children:
            yield from paths(children, (*prefix, step))


def has(fieldset: FieldSet, path: Path) -> bool:
    """Report whether the path is a member of the set."""
    for step in path[:-1]:
        fieldset = fieldset.get(step) or {}
    node = fieldset.get(path[-1])
    return node is not None and (not node or SELF in node)


def below(fieldset: FieldSet, step: str) -> FieldSet:
    """Return the subset under the path element ``step``."""
    return without_self(fieldset.get(step) or {})


def without_self(node: FieldSet) -> FieldSet:
    return {step: children for step, children in node.items() if step != SELF} if SELF in node else node


def is_member(node: FieldSet) -> bool:
    """Report whether the field at this trie node is itself a member of the set."""
    return not node or SELF in node


def render(path: Path) -> str:
    """Format a field path for messages: ``.spec.containers[name="web"].image``."""
    return "".join(map(element.render, path))


def ordered(fieldset: FieldSet) -> FieldSet:
    """Return the field set sorted recursively into canonical order."""
    checkpoint()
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
    return ordered(without_self(_decoded(value)))


def _decoded(value: Any) -> FieldSet:
    checkpoint()
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise ElementError(f"expect {{ or n, but found {element.json_text(value)[:1]}")
    node: FieldSet = {}
    for step, children in value.items():
        canonical_step = SELF if step == SELF else element.canonical(step)
        if canonical_step:
            node[canonical_step] = {} if canonical_step == SELF else _decoded(children)
    return {} if node.keys() == {SELF} else node


# --- operations ---------------------------------------------------------------------------------------------------


def union_of(sets: Iterable[FieldSet]) -> FieldSet:
    """Return the union of many field sets. Merges pairwise, because merging in sequence copies quadratically."""
    pending = list(sets)
    while len(pending) > 1:
        pairs = itertools.batched(pending, 2, strict=False)
        pending = [union(*pair) if len(pair) == 2 else pair[0] for pair in pairs]
    return pending[0] if pending else {}


def union(a: FieldSet, b: FieldSet) -> FieldSet:
    if not a or not b or a is b:
        return a or b
    return _union_children(a, b)


def _union_children(a: FieldSet, b: FieldSet) -> FieldSet:
    """Return the union of two non-empty sets. Copies ``a`` only if ``b`` adds to it."""
    checkpoint()
    merged = a
    has_new_steps = False
    for step, b_node in b.items():
        a_node = a.get(step)
        if a_node is None:
            joined = b_node
            has_new_steps = True
        else:
            joined = _union_nodes(a_node, b_node)
        if joined is not a_node:
            if merged is a:
                merged = dict(a)
            merged[step] = joined
    return {step: merged[step] for step in in_order(merged)} if has_new_steps else merged


def _union_nodes(a_node: FieldSet, b_node: FieldSet) -> FieldSet:
    if not b_node:
        return a_node if not a_node or SELF in a_node else {SELF: {}, **a_node}
    if not a_node:
        return b_node if SELF in b_node else {SELF: {}, **b_node}
    return _union_children(a_node, b_node)


def difference(a: FieldSet, b: FieldSet) -> FieldSet:
    """Return the fields in ``a`` but not in ``b``. This is not recursive: if ``b`` has ``.spec`` but not
    ``.spec.replicas``, the latter stays in the result.
    """
    checkpoint()
    reduced = a
    # Iterate over the smaller set: a write may touch thousands of fields while many managers own a few each.
    for step in a if len(a) < len(b) else b:
        a_node = a.get(step)
        b_node = b.get(step)
        if a_node is None or b_node is None:
            continue
        remaining = None if step == SELF else _subtract_nodes(a_node, b_node)
        if remaining is not a_node:
            if reduced is a:
                reduced = dict(a)
            if remaining is None:
                del reduced[step]
            else:
                reduced[step] = remaining
    return reduced


def _subtract_nodes(a_node: FieldSet, b_node: FieldSet) -> FieldSet | None:
    """Subtract one trie node from another. Return None if nothing remains."""
    if not a_node:
        return None if is_member(b_node) else a_node
    if not b_node:
        return without_self(a_node)
    remaining = difference(a_node, b_node)
    return remaining if remaining is a_node else _compact(remaining)


def _compact(node: FieldSet) -> FieldSet | None:
    """Normalize a trie node: None if it is empty, ``{}`` if it contains only the field itself."""
    if not node:
        return None
    return {} if len(node) == 1 and SELF in node else node


def covers(a: FieldSet, b: FieldSet) -> bool:
    """Report whether ``b`` is a subset of ``a``."""
    checkpoint()
    for step, b_node in b.items():
        a_node = a.get(step)
        if a_node is None:
            return False
        if not b_node:
            if a_node and SELF not in a_node and step != SELF:
                return False
        elif not a_node or not covers(a_node, b_node):
            return False
    return True


def intersection(a: FieldSet, b: FieldSet) -> FieldSet:
    checkpoint()
    shared: FieldSet = {}
    for step, a_node in a.items():
        b_node = b.get(step)
        if b_node is None:
            continue
        node = {} if step == SELF else _intersect_nodes(a_node, b_node)
        if node is not None:
            shared[step] = node
    return shared


def _intersect_nodes(a_node: FieldSet, b_node: FieldSet) -> FieldSet | None:
    """Intersect two trie nodes. Return None if they have nothing in common."""
    if not a_node or not b_node:
        return {} if is_member(a_node) and is_member(b_node) else None
    return _compact(intersection(a_node, b_node))


def recursive_difference(a: FieldSet, b: FieldSet) -> FieldSet:
    """Return ``a`` without the fields of ``b`` and their descendants."""
    checkpoint()
    reduced = a
    for step, b_node in b.items():
        a_node = a.get(step)
        if a_node is None or step == SELF:
            continue
        if is_member(b_node):
            remaining = None
        elif not a_node:
            continue
        else:
            remaining = _compact(recursive_difference(a_node, b_node))
        if remaining is not a_node:
            if reduced is a:
                reduced = dict(a)
            if remaining is None:
                del reduced[step]
            else:
                reduced[step] = remaining
    return reduced


def leaves(fieldset: FieldSet) -> FieldSet:
    """Return the fields of the set that have no descendants in it."""
    checkpoint()
    return {step: leaves(children) for step, children in fieldset.items() if step != SELF}
