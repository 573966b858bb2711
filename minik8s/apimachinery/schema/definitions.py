"""The structural schemas of the built-in kinds, as a graph of ``Schema`` nodes.

Nodes are built lazily from ``definitions.json.gz`` (see ``generate.py``). Decoding, strategic merge, apply and
explain all use them.
"""

import json
import zlib
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any, cast, override

from minik8s.apimachinery.resources import Resource

_OBJECT_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
#: Type -> a list or map that upstream treats differently when it is empty. The strategy never stores it empty.
_EMPTY_IS_SET = {
    "io.k8s.api.core.v1.PodSpec": "overhead",
    "io.k8s.api.autoscaling.v2.HPAScalingRules": "policies",
    "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps": "dependencies",
}
_DATA = Path(__file__).with_name("definitions.json.gz")


class Schema:
    """The type of one value in an API object: a node of a structural schema.

    - ``kind`` is object, map, list, string, integer, number, boolean, quantity, time, microtime, intstr, bytes or
      any.
    - ``go`` is the Go type name, for error messages.
    - ``fields`` has the properties of an object.
    - ``element`` is the type of list items or map values. For the kind any, if it is set, it is the type that the
      value has when it is an object.
    - ``list_type`` (atomic, set or map) and ``list_keys`` say how the items of a list are identified.
    - ``atomic`` marks an object or map that is owned and replaced as a whole.
    - ``always`` has the fields that are serialized even if the client omits them.
    - ``off`` lists the fields that are silently dropped because their feature gate is disabled.
    """

    __slots__ = ("always", "atomic", "bits", "element", "fields", "go", "kind", "list_keys", "list_type", "name", "off")

    def __init__(self, kind: str, go: str = "") -> None:
        self.kind = kind
        self.go = go
        self.name = ""
        self.fields: dict[str, Field] = {}
        self.always: tuple[Field, ...] = ()
        self.element: Schema | None = None
        self.list_type = ""
        self.list_keys: tuple[str, ...] = ()
        self.atomic = False
        self.bits = 64
        self.off: Sequence[str] = ()

    @override
    def __repr__(self) -> str:
        return f"<Schema {self.name or self.go or self.kind}>"


class Field:
    """One property of an object schema.

    ``keep`` says that an empty value is serialized instead of dropped, as Go does for pointers and for fields
    without ``omitempty``. ``merge_key`` and ``patch_strategies`` are the ``patchMergeKey`` and ``patchStrategy`` for
    strategic merge patches.
    """

    __slots__ = ("exact", "keep", "merge_key", "name", "patch_strategies", "pointer", "required", "schema")

    def __init__(self, name: str, schema: Schema) -> None:
        self.name = name
        self.schema = schema
        self.pointer = False
        self.required = False
        self.keep = False
        self.merge_key = ""
        self.patch_strategies: tuple[str, ...] = ()
        # Values of exactly this Python type need no decoding; None if every value does.
        self.exact: type | None = {"string": str, "boolean": bool}.get(schema.kind)

    @override
    def __repr__(self) -> str:
        return f"<Field {self.name}: {self.schema!r}>"


@cache
def _data_text() -> str:
    return zlib.decompress(_DATA.read_bytes(), wbits=zlib.MAX_WBITS | 16).decode()


def _parse(key: str) -> dict[str, Any]:
    """Parse the object under the first ``key`` in the data file. Raises KeyError if there is none.

    Most definitions are never needed, and the whole file takes six times the memory once it is parsed.
    """
    marker = f'"{key}":{{'
    if (start := _data_text().find(marker)) < 0:
        raise KeyError(key)
    parsed: dict[str, Any] = json.JSONDecoder().raw_decode(_data_text(), start + len(marker) - 1)[0]
    return parsed


@cache
def _kinds() -> dict[str, str]:
    return _parse("kinds")


_nodes: dict[str, Schema] = {}


def definition(name: str) -> Schema:
    """Return the schema of an OpenAPI definition such as ``io.k8s.api.core.v1.Pod``."""
    node = _nodes.get(name)
    if node is None:
        package, short = name.rsplit(".", 2)[1:]
        # Cache the node before building its fields, because types can be recursive.
        node = Schema("object", f"{package}.{short}")
        _nodes[name] = node
        node.name = name
        _fill(node, _parse(name))
    return node


def _fill(node: Schema, data: dict[str, Any]) -> None:
    """Set an object's fields from its stored definition, whose one-letter keys ``generate.py`` lists."""
    for name, spec in data["f"].items():
        field = Field(name, _build_node(spec))
        field.pointer = bool(spec.get("p"))
        field.required = bool(spec.get("q"))
        field.merge_key = spec.get("i", "")
        field.patch_strategies = tuple(spec["s"].split(",")) if "s" in spec else ()
        value_struct = not field.pointer and field.schema.kind in ("object", "time", "microtime")
        field.keep = field.pointer or bool(spec.get("a")) or value_struct
        node.fields[name] = field
    node.atomic = data.get("m") == "atomic"
    node.off = data.get("o", ())
    node.always = tuple(filter(_is_always_written, node.fields.values()))
    if node.name in _EMPTY_IS_SET:
        node.fields[_EMPTY_IS_SET[node.name]].keep = True
    if node.name == _OBJECT_META:
        # An empty list is meaningful here: it resets the owners.
        node.fields["managedFields"].keep = True
        node.always = ()  # creationTimestamp is left out when there is none (``omitzero``, since v1.34)
    if node.name == "io.k8s.api.core.v1.PersistentVolumeClaimTemplate":
        # Its validation refuses these lists also if they are empty.
        metadata = node.fields["metadata"]
        metadata.schema = Schema("object", metadata.schema.go)
        metadata.schema.name = _OBJECT_META
        _fill(metadata.schema, _parse(_OBJECT_META))
        for name in ("finalizers", "ownerReferences"):
            metadata.schema.fields[name].keep = True


def _is_always_written(field: Field) -> bool:
    return field.keep and not field.pointer and field.schema.kind not in ("any", "quantity", "intstr")


def _build_node(spec: dict[str, Any]) -> Schema:
    kind = spec["t"]
    if kind == "ref":
        return definition(spec["r"])
    node = Schema(kind, spec.get("g", ""))
    node.bits = spec.get("b", 64)
    node.atomic = spec.get("m") == "atomic"
    if "e" in spec:
        node.element = _build_node(spec["e"])
    node.list_type = spec.get("l", "")
    node.list_keys = tuple(spec.get("k", ()))
    return node


def schema_of_kind(group: str, version: str, kind: str) -> Schema | None:
    name = _kinds().get(f"{group}/{version}/{kind}")
    return definition(name) if name else None


def schema_for(resource: Resource) -> Schema:
    """Return the schema of a resource's objects."""
    if resource.definition is not None:
        return cast(Schema, resource.definition.schema)
    schema = schema_of_kind(resource.group, resource.version, resource.kind)
    assert schema is not None, f"definitions.json.gz has no {resource.kind}: run apimachinery.schema.generate"
    return schema
