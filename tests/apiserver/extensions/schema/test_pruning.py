"""Pruning and defaulting of custom resources."""

from copy import deepcopy
from typing import Any

import pytest

from minik8s.apiserver.extensions.schema import Structural
from minik8s.apiserver.extensions.schema.node import Node
from minik8s.apiserver.extensions.schema.pruning import fill, prune

ANY = {"x-kubernetes-preserve-unknown-fields": True}
ONE = {"type": "object", "properties": {"a": {"type": "integer"}}}


def obj(**properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": properties}


PRUNED = [
    ("scalars stay", ONE, 4, 4, []),
    ("fields", ONE, {"a": 1, "b": 2}, {"a": 1}, ["b"]),
    ("items", {"type": "array", "items": ONE}, [{"a": 1}, {"b": 1}], [{"a": 1}, {}], ["[1].b"]),
    ("entries of a map", {"type": "object", "additionalProperties": ONE}, {"x": {"a": 1, "b": 2}}, {"x": {"a": 1}}, ["x.b"]),
    ("what should be text", {"type": "string"}, {"a": 1}, {}, ["a"]),
    (
        "a map of anything keeps no objects",
        {"type": "object", "additionalProperties": True}, {"x": 1, "y": {"z": 1}}, {"x": 1, "y": {}}, ["y.z"],
    ),
    ("kept whole", {"type": "object", **ANY}, {"a": {"b": [{"c": 1}]}}, {"a": {"b": [{"c": 1}]}}, []),
    (
        "what is specified below is pruned again",
        {**ANY, **obj(known=ONE)}, {"any": {"b": 1}, "known": {"b": 1}}, {"any": {"b": 1}, "known": {}}, ["known.b"],
    ),
    (
        "items of a list that keeps all keep all",
        {"type": "array", **ANY, "items": ONE}, [{"a": 1, "b": 2}], [{"a": 1, "b": 2}], [],
    ),
    ("nulls that the schema does not allow", ONE, {"a": None}, {}, []),
    ("nulls that it allows", obj(a={"type": "integer", "nullable": True}), {"a": None}, {"a": None}, []),
    ("nulls that will have a default", obj(a={"type": "integer", "default": 1}), {"a": None}, {"a": None}, []),
    ("nulls in lists", {"type": "array", "items": {"type": "integer"}}, [None], [None], []),
]  # fmt: skip


@pytest.mark.parametrize(("schema", "given", "left", "unknown"), [p[1:] for p in PRUNED], ids=[p[0] for p in PRUNED])
def test_unknown_fields_are_pruned(schema: dict[str, Any], given: Any, left: Any, unknown: list[str]) -> None:
    value = deepcopy(given)
    assert [str(path) for path in prune(Node(schema), value)] == unknown
    assert value == left


def test_pruning_keeps_api_version_kind_and_metadata() -> None:
    identity = {"apiVersion": "a/v1", "kind": "A", "metadata": {"name": "a", "labels": {"b": "c"}}}
    value = {**deepcopy(identity), "b": 1, "inner": {"kind": "B"}}
    assert Structural(obj(metadata={"type": "object"}, inner={"type": "object"})).prune(value) == ["b", "inner.kind"]
    assert value == {**identity, "inner": {}}


DEFAULTED = [
    ("missing", obj(a={"default": 1}), {}, {"a": 1}),
    ("null", obj(a={"default": 1}), {"a": None}, {"a": 1}),
    ("null that is allowed", obj(a={"default": 1, "nullable": True}), {"a": None}, {"a": None}),
    ("empty is not missing", obj(a={"default": 1}), {"a": ""}, {"a": ""}),
    ("false is a default", obj(a={"default": False}), {}, {"a": False}),
    ("only in what is there", obj(a=obj(b={"default": 1})), {}, {}),
    ("in what is there", obj(a=obj(b={"default": 1})), {"a": {}}, {"a": {"b": 1}}),
    ("in a default", obj(a={**obj(b={"default": 1}), "default": {}}), {}, {"a": {"b": 1}}),
    ("items", {"items": obj(a={"default": 1})}, [{}, {"a": 2}], [{"a": 1}, {"a": 2}]),
    ("null items", {"items": {"type": "string", "default": "x"}}, [None, "y"], ["x", "y"]),
    ("entries", {"additionalProperties": obj(a={"default": 1})}, {"x": {}}, {"x": {"a": 1}}),
    ("null entries", {"additionalProperties": {"default": 1}}, {"x": None}, {"x": 1}),
    ("another type", obj(a={"default": 1}), "text", "text"),
]


@pytest.mark.parametrize(("schema", "given", "filled"), [d[1:] for d in DEFAULTED], ids=[d[0] for d in DEFAULTED])
def test_schema_defaults_are_applied(schema: dict[str, Any], given: Any, filled: Any) -> None:
    value = deepcopy(given)
    fill(Node(schema), value)
    assert value == filled


def test_each_object_gets_its_own_copy_of_a_default() -> None:
    schema = Structural(obj(a={"type": "object", "default": {"b": []}, **ANY}))
    one: dict[str, Any] = {}
    other: dict[str, Any] = {}
    schema.default(one)
    schema.default(other)
    one["a"]["b"].append(1)
    assert other == {"a": {"b": []}}
