"""Compute strategic merge patches. Upstream: ``CreateThreeWayMergePatch``.

``three_way`` patches the live object towards the desired one and deletes only fields of the last applied
configuration, so fields set by others are kept. Clients call it through ``create``, which handles repeated merge keys.
"""

from collections.abc import Collection, Hashable
from typing import Any

from minik8s.apimachinery.patch import Json, PatchError
from minik8s.apimachinery.patch.repeated_keys import first_occurrence
from minik8s.apimachinery.patch.strategic import below, element_schema, field_of, strategy_of
from minik8s.apimachinery.schema.definitions import Field, Schema
from minik8s.util.formats import jsonvalue

type Map = dict[str, Json]


def three_way(last: Map, modified: Map, live: Map, schema: Schema) -> Map:
    """Return the strategic merge patch that changes the ``live`` object to match ``modified``, the new configuration.

    It deletes only the fields that are in ``last``, the last applied configuration, and no longer in ``modified``.
    """
    return _diff_maps(live, modified, last, schema, retain=False)


def _diff_maps(current: Map, modified: Map, owned: Map, schema: Schema, *, retain: bool) -> Map:
    """Diff two maps: changes are relative to ``current``, and only keys in ``owned`` are deleted."""
    patch: Map = {}
    for key, new in modified.items():
        if key not in current:
            patch[key] = new
            continue
        old = current[key]
        applied = owned.get(key)
        field = field_of(schema, key)
        if isinstance(new, dict) and isinstance(old, dict):
            _diff_map_field(patch, key, old, new, applied if isinstance(applied, dict) else {}, schema, field)
        elif isinstance(new, list) and isinstance(old, list):
            _diff_list_field(patch, key, old, new, applied if isinstance(applied, list) else [], schema, field)
        elif not jsonvalue.equal(old, new):
            patch[key] = new
    patch.update((key, None) for key in owned if key not in modified)
    has_other_keys = any(value is not None and key not in modified for key, value in current.items())
    retained = sorted(key for key, value in modified.items() if value is not None)
    if retain and retained and (patch or has_other_keys):
        patch["$retainKeys"] = retained
    return patch


def _diff_map_field(
    patch: Map, key: str, old: Map, new: Map, applied: Map, schema: Schema, field: Field | None
) -> None:
    """Add to ``patch`` the changes to the map under ``key``. ``applied`` is its last applied value."""
    if strategy_of(field) == "replace":
        if not jsonvalue.equal(old, new):
            patch[key] = new
        return
    inner = _diff_maps(old, new, applied, below(schema, field), retain=_retains(field))
    if inner:
        patch[key] = inner


def _retains(field: Field | None) -> bool:
    return field is not None and "retainKeys" in field.patch_strategies


def _diff_list_field(
    patch: Map, key: str, old: list[Json], new: list[Json], applied: list[Json], schema: Schema, field: Field | None
) -> None:
    """Add to ``patch`` the changes to the list under ``key``. ``applied`` is its last applied value."""
    if strategy_of(field) != "merge":
        if not jsonvalue.equal(old, new):
            patch[key] = new
    elif field is not None and any(isinstance(v, dict) for v in (*old, *new, *applied)):
        _diff_keyed_lists(patch, key, old, new, applied, element_schema(below(schema, field)), field)
    else:
        _diff_scalar_lists(patch, key, old, new, applied)


def _diff_scalar_lists(patch: Map, key: str, old: list[Json], new: list[Json], applied: list[Json]) -> None:
    added = [v for v in new if v not in old]
    deleted = [v for v in applied if v not in new]
    if added:
        patch[key] = added
    if deleted:
        patch[f"$deleteFromPrimitiveList/{key}"] = deleted
    if old and (added or deleted or _is_reordered(old, new)):
        patch[f"$setElementOrder/{key}"] = new


def _diff_keyed_lists(
    patch: Map, key: str, old: list[Json], new: list[Json], applied: list[Json], schema: Schema, field: Field
) -> None:
    merge_key = field.merge_key
    current = _by_key(old, merge_key)
    owned = _by_key(applied, merge_key)
    desired = _by_key(new, merge_key)
    changes: list[Any] = []
    for name, element in desired.items():
        if name not in current:
            changes.append(element)
            continue
        inner = _diff_maps(current[name], element, owned.get(name, {}), schema, retain=_retains(field))
        if inner:
            changes.append({**inner, merge_key: element[merge_key]})

    # An element that the configuration has once must not be overridden by a later one of the same name.
    owned |= {
        name: item for name, item in current.items() if jsonvalue.key(first_occurrence(item[merge_key])) in desired
    }
    deleted = [{"$patch": "delete", merge_key: item[merge_key]} for name, item in owned.items() if name not in desired]
    if changes or deleted:
        patch[key] = changes + deleted
    if old and (changes or deleted or _is_reordered(current, desired)):
        patch[f"$setElementOrder/{key}"] = [{merge_key: item[merge_key]} for item in desired.values()]


def _is_reordered(old: Collection[Json], new: Collection[Json]) -> bool:
    """Report whether the elements that both lists have are in another order. Those that others added are ignored."""
    return [value for value in old if value in new] != [value for value in new if value in old]


def _by_key(elements: list[Json], key: str) -> dict[Hashable, Map]:
    """Index list elements by merge key, in order. For a duplicate key the last element wins."""
    indexed: dict[Hashable, Map] = {}
    for element in elements:
        if not isinstance(element, dict) or key not in element:
            raise PatchError(f"an element of a merged list does not contain declared merge key: {key}")
        indexed[jsonvalue.key(element[key])] = element
    return indexed
