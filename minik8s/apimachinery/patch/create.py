"""Computes the patch that a client sends for an apply or an edit, and chooses its format.

That is a strategic merge patch, as kubectl's, if the kind has a schema and such a patch can express the change.
"""

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import (
    MERGE_PATCH,
    STRATEGIC_MERGE_PATCH,
    json_merge,
    repeated_keys,
    strategic,
    strategic_diff,
)
from minik8s.apimachinery.schema.definitions import Schema
from minik8s.util.formats import jsonvalue


def two_way(original: Object, modified: Object, schema: Schema | None) -> tuple[Object, str]:
    """Return the patch that turns ``original`` into ``modified``, and its media type. Raises PatchError."""
    if schema is None:
        return json_merge.diff(original, modified), MERGE_PATCH
    return three_way(original, modified, original, schema)


def three_way(last: Object, modified: Object, live: Object, schema: Schema | None) -> tuple[Object, str]:
    """Return the patch that changes ``live`` to match ``modified``, and its media type. It deletes only what was in
    ``last``, the last applied configuration. Raises PatchError.
    """
    if schema is None:
        return json_merge.three_way(last, modified, live), MERGE_PATCH
    patch = strategic_diff.three_way(last, modified, live, schema)
    if not any(repeated_keys.has_repeated_key(obj, schema) for obj in (last, modified, live)):
        return patch, STRATEGIC_MERGE_PATCH
    wanted = _merged(last, modified, live, schema)
    if jsonvalue.equal(strategic.apply(live, patch, schema), wanted):
        return patch, STRATEGIC_MERGE_PATCH
    patch = json_merge.diff(live, wanted)
    # It replaces lists whole, so it would undo what somebody has written to them since `live` was read.
    if patch and (version := live.get("metadata", {}).get("resourceVersion")):
        metadata = patch.get("metadata") or {}
        patch["metadata"] = {**metadata, "resourceVersion": metadata.get("resourceVersion") or version}
    return patch, MERGE_PATCH


def _merged(last: Object, modified: Object, live: Object, schema: Schema) -> Object:
    """Return the result of the three-way merge, with elements that share a merge key told apart."""
    last, modified, live = (repeated_keys.qualified(obj, schema) for obj in (last, modified, live))
    patch = strategic_diff.three_way(last, modified, live, schema)
    return repeated_keys.unqualified(strategic.apply(live, patch, schema), schema)
