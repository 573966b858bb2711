"""Compare two objects, giving two field sets: added or modified fields, and removed fields.

This runs on every write, so it skips equal subtrees early and builds the sets bottom-up. ``MISSING`` is an absent
value; ``None`` is an explicit null.
"""

from typing import Any, Final

from minik8s.apimachinery.apply.fieldset import SELF, FieldSet, in_order
from minik8s.apimachinery.apply.shape import DEDUCE, LEAF, MAP, STRUCT, Shape

MISSING: Final[Any] = object()


def compare(old: dict[str, Any], new: dict[str, Any], shape: Shape) -> tuple[FieldSet, FieldSet]:
    """Return the fields that ``new`` adds or modifies, and the fields that it removes. Raises ElementError."""
    changed: FieldSet = {}
    removed: FieldSet = {}
    _map(old, new, shape, changed, removed)
    return changed, removed


def _map(old: dict[str, Any], new: dict[str, Any], shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    known = 0
    typed = shape.kind != DEDUCE
    for name, after in new.items():
        before = old.get(name, MISSING)
        if before is not MISSING:
            known += 1
            if before is after or (before == after and (typed or same(before, after))):
                continue
        step, below = shape.fields.get(name) or shape.child(name)
        if before is MISSING:
            changed[step] = _all_fields(after, below) if after and below.kind != LEAF else {}
        elif below.kind == LEAF:
            changed[step] = {}
        else:
            _node(step, before, after, below, changed, removed)
    if known != len(old):
        for name, before in old.items():
            if name not in new:
                step, below = shape.child(name)
                _node(step, before, MISSING, below, changed, removed)
    _put_in_order(changed)
    _put_in_order(removed)


def _put_in_order(found: FieldSet) -> None:
    """Sort a field set that is still under construction into canonical order, in place."""
    if len(found) > 1:
        ordered = in_order(found)
        if ordered != list(found):
            items = [(step, found[step]) for step in ordered]
            found.clear()
            found.update(items)


def _all_fields(value: Any, shape: Shape) -> FieldSet:
    """Return the field set of a non-empty value that was added or removed: the value and all its descendants."""
    kind = shape.kind
    if kind == LEAF or (kind == DEDUCE and type(value) is not dict):
        return {}
    found: FieldSet = {SELF: {}}
    if kind in (STRUCT, MAP, DEDUCE):
        fields = shape.fields
        for name in sorted(value):
            step, below = fields.get(name) or shape.child(name)
            found[step] = {} if below.kind == LEAF or not value[name] else _all_fields(value[name], below)
        return found
    element = shape.element
    assert element is not None
    for step, items in _by_identity(value, shape).items():
        found[step] = _all_fields(items[0], element) if len(items) == 1 and items[0] else {}
    if len(found) > 2:
        _put_in_order(found)
    return found


def same(before: Any, after: Any) -> bool:
    """Compare two JSON values as upstream does: 1 equals 1.0, but true does not equal 1."""
    if before != after:
        return False
    kind = type(before)
    if kind is str or kind is not type(after):
        return kind is str or (kind is not bool and type(after) is not bool)
    return not _differs_in_booleans(before, after) if kind is dict or kind is list else True


def _differs_in_booleans(before: Any, after: Any) -> bool:
    """Report whether two values that Python considers equal differ by a boolean in place of a number (``True == 1``)."""
    if type(before) is dict:
        return any(_differs_in_booleans(v, after[k]) for k, v in before.items() if type(v) is not str)
    if type(before) is list:
        return any(_differs_in_booleans(v, w) for v, w in zip(before, after, strict=True) if type(v) is not str)
    return (type(before) is bool) is not (type(after) is bool)


def _node(step: str, before: Any, after: Any, shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    """Record in ``changed`` and ``removed`` how one field or list element differs between the two objects.

    ``step`` is its path element, such as ``f:replicas``. ``before`` and ``after`` are its values, either of which
    may be ``MISSING``.
    """
    if shape.kind == DEDUCE:
        _deduced(step, before, after, shape, changed, removed)
        return
    # If both sides are empty, treat the field as a leaf: null and {} are different.
    if shape.kind == LEAF or not ((before is not MISSING and before) or (after is not MISSING and after)):
        if after is MISSING:
            removed[step] = {}
        else:
            changed[step] = {}
        return
    if before is MISSING:
        changed[step] = _all_fields(after, shape)
    elif after is MISSING:
        removed[step] = _all_fields(before, shape)
    else:
        inner_changed: FieldSet = {}
        inner_removed: FieldSet = {}
        _below(before, after, shape, inner_changed, inner_removed)
        if inner_changed:
            changed[step] = inner_changed
        if inner_removed:
            removed[step] = inner_removed


def _below(before: Any, after: Any, shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    if shape.kind in (STRUCT, MAP, DEDUCE):
        _map(before or {}, after or {}, shape, changed, removed)
    else:
        _list(before or [], after or [], shape, changed, removed)


def _deduced(step: str, before: Any, after: Any, shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    """Record in ``changed`` and ``removed`` how a field without a schema differs between the two objects.

    Maps are compared entry by entry and all other values as a whole. The old and the new value may be of different
    types.
    """
    maps = isinstance(before, dict), isinstance(after, dict)
    granular = (maps[0] or before is None or before is MISSING) and (maps[1] or after is None or after is MISSING)
    if before is MISSING:
        changed[step] = _all_fields(after, shape) if after else {}
    elif granular and any(maps) and (before or after) and after is not MISSING:
        inner_changed: FieldSet = {}
        inner_removed: FieldSet = {}
        _below(before, after, shape, inner_changed, inner_removed)
        if inner_changed:
            changed[step] = inner_changed
        if inner_removed:
            removed[step] = inner_removed
    elif after is MISSING and maps[0] and before:
        removed[step] = _all_fields(before, shape)
    elif after is MISSING:
        removed[step] = {}
    else:
        changed[step] = {}
        if maps[0] and before:  # a map that became something else
            below: FieldSet = {}
            _map(before, {}, shape, {}, below)
            removed[step] = below
        elif maps[1] and after and before is not MISSING:  # something else that became a map
            below = {}
            _map({}, after, shape, below, {})
            changed[step] = {SELF: {}, **below}


def _list(before: list[Any], after: list[Any], shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    """Record in ``changed`` and ``removed`` how two lists differ, matching their elements by key. Elements that share a
    key are compared together, as one value.
    """
    old = _by_identity(before, shape)
    new = _by_identity(after, shape)
    element = shape.element
    assert element is not None
    for step, items in new.items():
        were = old.get(step, ())
        if len(items) == 1 and len(were) <= 1:
            item = items[0]
            was = were[0] if were else MISSING
            if was is MISSING or not (was is item or was == item):
                _element(step, was, item, shape, changed, removed)
        elif len(items) > 1 and len(were) > 1:
            if were != items:
                changed[step] = {}
        elif len(items) > 1:
            if were:
                _element(step, were[0], MISSING, shape, changed, removed)
            changed[step] = {}
        else:
            _element(step, MISSING, items[0], shape, changed, removed)
            removed[step] = {}
    for step, were in old.items():
        if step not in new:
            if len(were) == 1:
                _element(step, were[0], MISSING, shape, changed, removed)
            else:
                removed[step] = {}
    _put_in_order(changed)
    _put_in_order(removed)


def _element(step: str, was: Any, item: Any, shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    assert shape.element is not None
    _node(step, was, item, shape.element, changed, removed)


def _by_identity(items: list[Any], shape: Shape) -> dict[str, list[Any]]:
    found: dict[str, list[Any]] = {}
    identify = shape.identify
    for item in items:
        step = identify(item)
        if step in found:
            found[step].append(item)
        else:
            found[step] = [item]
    return found
