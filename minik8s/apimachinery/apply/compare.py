"""Compare two objects, giving two field sets: added or modified fields, and removed fields.

This runs on every write, so it skips equal subtrees early and builds the sets bottom-up. ``MISSING`` is an absent
value; ``None`` is an explicit null. A custom resource is compared before it is validated, so its values may have any
type.
"""

from typing import Any, Final

from minik8s.apimachinery.apply.element import ElementError
from minik8s.apimachinery.apply.fieldset import SELF, FieldSet, in_order
from minik8s.apimachinery.apply.shape import DEDUCE, LEAF, MAP, STRUCT, Shape
from minik8s.util.formats import jsonvalue
from minik8s.util.preemption import checkpoint

MISSING: Final[Any] = object()


def compare(old: dict[str, Any], new: dict[str, Any], shape: Shape) -> tuple[FieldSet, FieldSet]:
    """Return the fields that ``new`` adds or modifies, and the fields that it removes. Raises ElementError."""
    changed: FieldSet = {}
    removed: FieldSet = {}
    _compare_maps(old, new, shape, changed, removed)
    return changed, removed


def _compare_maps(old: dict[str, Any], new: dict[str, Any], shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    """Record in ``changed`` and ``removed`` how two maps or structs differ."""
    checkpoint()
    if type(old) is not dict or type(new) is not dict:
        raise ElementError("expected map")
    shared_count = 0
    for name, after in new.items():
        before = old.get(name, MISSING)
        if before is not MISSING:
            shared_count += 1
            if jsonvalue.equal(before, after):
                continue
        step, child = shape.fields.get(name) or shape.child(name)
        if before is MISSING:
            changed[step] = _all_fields(after, child) if after and child.kind != LEAF else {}
        elif child.kind == LEAF:
            changed[step] = {}
        else:
            _compare_field(step, before, after, child, changed, removed)
    if shared_count != len(old):
        for name, before in old.items():
            if name not in new:
                step, child = shape.child(name)
                _compare_field(step, before, MISSING, child, changed, removed)
    _put_in_order(changed)
    _put_in_order(removed)


def _put_in_order(fields: FieldSet) -> None:
    """Sort a field set that is still under construction into canonical order, in place."""
    if len(fields) > 1:
        ordered = in_order(fields)
        if ordered != list(fields):
            items = [(step, fields[step]) for step in ordered]
            fields.clear()
            fields.update(items)


def _all_fields(value: Any, shape: Shape) -> FieldSet:
    """Return the field set of a non-empty value that was added or removed: the value and all its descendants."""
    checkpoint()
    kind = shape.kind
    if kind == LEAF or (kind == DEDUCE and type(value) is not dict):
        return {}
    field_set: FieldSet = {SELF: {}}
    if kind in (STRUCT, MAP, DEDUCE):
        if type(value) is not dict:
            raise ElementError("expected map")
        declared = shape.fields
        for name in sorted(value):
            step, child = declared.get(name) or shape.child(name)
            field_set[step] = {} if child.kind == LEAF or not value[name] else _all_fields(value[name], child)
        return field_set
    element = shape.element
    assert element is not None
    for step, items in _by_identity(value, shape).items():
        field_set[step] = _all_fields(items[0], element) if len(items) == 1 and items[0] else {}
    if len(field_set) > 2:
        _put_in_order(field_set)
    return field_set


def _compare_field(step: str, before: Any, after: Any, shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    """Record in ``changed`` and ``removed`` how one field or list element differs between the two objects.

    ``step`` is its path element, such as ``f:replicas``. ``before`` and ``after`` are its values, either of which
    may be ``MISSING``.
    """
    if shape.kind == DEDUCE:
        _compare_deduced(step, before, after, shape, changed, removed)
        return
    # If both sides are empty, treat the field as a leaf: null and {} are different.
    has_content = (before is not MISSING and before) or (after is not MISSING and after)
    if shape.kind == LEAF or not has_content:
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
        _compare_children(step, before, after, shape, changed, removed)


def _compare_children(step: str, before: Any, after: Any, shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    """Record under ``step`` how the contents of a map or list that both objects have differ."""
    inner_changed: FieldSet = {}
    inner_removed: FieldSet = {}
    if shape.kind in (STRUCT, MAP, DEDUCE):
        _compare_maps(before or {}, after or {}, shape, inner_changed, inner_removed)
    else:
        _compare_lists(before or [], after or [], shape, inner_changed, inner_removed)
    if inner_changed:
        changed[step] = inner_changed
    if inner_removed:
        removed[step] = inner_removed


def _compare_deduced(step: str, before: Any, after: Any, shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    """Record in ``changed`` and ``removed`` how a field without a schema differs between the two objects.

    Maps are compared entry by entry and all other values as a whole. The old and the new value may be of different
    types.
    """
    if before is MISSING:
        changed[step] = _all_fields(after, shape) if after else {}
        return
    was_map = isinstance(before, dict)
    is_map = isinstance(after, dict)
    if after is MISSING:
        removed[step] = _all_fields(before, shape) if was_map and before else {}
        return

    is_granular = (was_map or before is None) and (is_map or after is None)
    if is_granular and (before or after):
        _compare_children(step, before, after, shape, changed, removed)
        return

    changed[step] = {}
    children: FieldSet = {}
    if was_map and before:  # a map that became something else
        _compare_maps(before, {}, shape, {}, children)
        removed[step] = children
    elif is_map and after:  # something else that became a map
        _compare_maps({}, after, shape, children, {})
        changed[step] = {SELF: {}, **children}


def _compare_lists(before: list[Any], after: list[Any], shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    """Record in ``changed`` and ``removed`` how two lists differ, matching their elements by key. Elements that share a
    key are compared together, as one value.
    """
    old = _by_identity(before, shape)
    new = _by_identity(after, shape)
    element = shape.element
    assert element is not None
    for step, items in new.items():
        old_items = old.get(step, ())
        if len(items) == 1 and len(old_items) <= 1:
            item = items[0]
            old_item = old_items[0] if old_items else MISSING
            if not jsonvalue.equal(old_item, item):
                _compare_element(step, old_item, item, shape, changed, removed)
        elif len(items) > 1 and len(old_items) > 1:
            if not jsonvalue.equal(old_items, items):
                changed[step] = {}
        elif len(items) > 1:
            if old_items:
                _compare_element(step, old_items[0], MISSING, shape, changed, removed)
            changed[step] = {}
        else:
            _compare_element(step, MISSING, items[0], shape, changed, removed)
            removed[step] = {}
    for step, old_items in old.items():
        if step not in new:
            if len(old_items) == 1:
                _compare_element(step, old_items[0], MISSING, shape, changed, removed)
            else:
                removed[step] = {}
    _put_in_order(changed)
    _put_in_order(removed)


def _compare_element(step: str, old_item: Any, item: Any, shape: Shape, changed: FieldSet, removed: FieldSet) -> None:
    checkpoint()
    assert shape.element is not None
    _compare_field(step, old_item, item, shape.element, changed, removed)


def _by_identity(items: list[Any], shape: Shape) -> dict[str, list[Any]]:
    """Group a list's items by their path element."""
    if type(items) is not list:
        raise ElementError("expected list")
    groups: dict[str, list[Any]] = {}
    identify = shape.identify
    for item in items:
        checkpoint()
        step = identify(item)
        if step in groups:
            groups[step].append(item)
        else:
            groups[step] = [item]
    return groups
