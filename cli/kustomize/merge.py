"""Implements kustomize's strategic merge patch. Upstream: ``kyaml/yaml/merge2`` and ``kyaml/yaml/walk``.

It differs from the API server's (``apimachinery.patch.strategic``): a patch's list items move to the front, ports
merge by number and protocol, and ``$patch`` is the only directive. Both the object and the patch are changed in
place, and end up sharing nodes.
"""

from minik8s.cli.kustomize import nodes, openapi
from minik8s.cli.kustomize.errors import BuildError, Unsupported, within
from minik8s.cli.kustomize.nodes import Map, Node, Scalar, is_null, text_of
from minik8s.cli.kustomize.openapi import MergedList, Schema

_DIRECTIVE = "$patch"


def merge(old: Node, patch: Node, schema: Schema | MergedList | None = None) -> Node:
    """Apply a strategic merge patch to a node. Return the result, or None if the patch deletes the node."""
    if is_null(patch) and (patch is not None or old is None):
        return None
    if is_null(old):
        if patch is None:
            return old if old.text else None  # "key: null" survives a patch; a bare "key:" does not
    elif patch is not None:
        nodes.expect(patch, type(old))
    value = old if patch is None else patch
    if isinstance(value, dict):
        return _merge_map(old, patch, schema if isinstance(schema, dict) else None)
    if isinstance(value, list) and isinstance(schema, MergedList):
        return _merge_list(old, patch, schema)
    return value


def _checked_directive(directive: Node) -> str:
    if text_of(directive) not in ("merge", "replace", "delete"):
        raise BuildError(f"unknown patch strategy '{text_of(directive)}'")
    return text_of(directive)


def _merge_map(old: Node, patch: Map | None, schema: Schema | None) -> Map | None:
    """Merge two mappings field by field, obeying the patch's ``$patch`` directive."""
    for source in (old, patch):  # an object of a known kind is recognized at any depth
        if schema is None and isinstance(source, dict):
            schema = openapi.schema_of(text_of(source.get("apiVersion")), text_of(source.get("kind")))
    directive = _checked_directive(patch.pop(_DIRECTIVE)) if patch and _DIRECTIVE in patch else "merge"
    if directive == "delete":
        return None
    result: Map = patch if patch is not None and (is_null(old) or directive == "replace") else old
    for key in sorted({*result, *(patch or ())}):
        try:
            value = merge(result.get(key), patch.get(key) if patch else None, schema.get(key) if schema else None)
        except BuildError:
            with within(key):
                raise
        if value is None:
            result.pop(key, None)
        else:
            nodes.set_field(result, key, value)
    return result


def _merge_list(old: Node, patch: list[Node] | None, schema: MergedList) -> list[Node] | None:
    """Merge two lists by key, or as sets. An item that holds only ``$patch`` is a directive for the whole list."""
    if is_null(old):
        old = patch
    elif patch:
        first = next((item for item in patch if isinstance(item, dict) and _DIRECTIVE in item), {})
        if len(first) == 1:
            directive = _checked_directive(first[_DIRECTIVE])
            if directive == "delete":
                return None
            patch[:] = [item for item in patch if text_of(nodes.child(item, _DIRECTIVE)) != directive]
            old = patch if directive == "replace" else old
    if schema.keys:
        return _merge_by_key(old, patch or [], schema)
    items = [*(patch or ()), *old]
    if not all(text_of(item) for item in items):
        raise Unsupported("patching an object with an empty or structured item in this list")
    return list({item.text: item for item in items}.values())


def _merge_by_key(old: list[Map], patch: list[Map], schema: MergedList) -> list[Map]:
    """Merge two lists of mappings whose items are identified by the schema's merge keys."""
    keys = _keys_in_use([*patch, *old], schema)
    merged: list[Map] = []
    for identity in _identities([*patch, *old], keys):
        known = {key: value for key, value in identity.items() if value}
        if item := merge(_first_match(old, known), _first_match(patch, known), schema.items):
            item |= {key: Scalar(value) for key, value in known.items() if key not in item}
            _put(merged, identity, item)
        else:
            old[:] = [item for item in old if not _matches(item, identity)]
    # The original items, patched in place above, take precedence. With several keys they also keep their order.
    for item in old:
        identity = {key: item[key].text for key in keys if key in item}
        if len(keys) > 1:
            merged = [other for other in merged if not _matches(other, identity)]
        _put(merged, identity, item)
    return merged


def _keys_in_use(items: list[Map], schema: MergedList) -> list[str]:
    """Return the merge keys that any item has. Raises Unsupported if one is empty, or an item lacks the first."""
    for item in items:
        for key in schema.keys:
            if not text_of(nodes.child(item, key)) and (key == schema.keys[0] or key in item):
                raise Unsupported(f"patching an object with an item in this list that has no '{key}'")
    return [key for key in schema.keys if any(key in item for item in items)]


def _first_match(items: list[Map], identity: dict[str, str]) -> Map | None:
    return next((item for item in items if _matches(item, identity)), None)


def _identities(items: list[Map], keys: list[str]) -> list[dict[str, str]]:
    """Return the merge key values that identify the list items, each as a mapping from key to value.

    With two keys, such as port and protocol, an item that lacks the second takes it from an item with the same
    first.
    """
    values = [tuple(text_of(item.get(key)) for key in keys) for item in items]
    rows = [list(row) for row in dict.fromkeys(values)]
    if len(keys) > 1:
        for index in range(len(rows)):
            first, second = rows[index]
            for other, (other_first, other_second) in enumerate(rows):
                if first == other_first and (second == other_second or not second or not other_second):
                    rows[index] = [first, second or other_second]
                    rows[other] = rows[index]
    return [dict(zip(keys, row, strict=True)) for row in rows]


def _matches(item: Map, identity: dict[str, str]) -> bool:
    """Return whether the item has these merge key values. An empty value requires only that the key is present."""
    return all(key in item and value in ("", item[key].text) for key, value in identity.items())


def _put(items: list[Map], identity: dict[str, str], item: Map) -> None:
    """Replace the items that have these merge key values with ``item``, or append it if there are none."""
    places = [index for index, other in enumerate(items) if _matches(other, identity)]
    for index in places:
        items[index] = item
    if not places:
        items.append(item)
