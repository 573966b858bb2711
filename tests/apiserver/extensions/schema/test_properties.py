"""Properties that hold for every schema and object."""

from copy import deepcopy
from typing import Any

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from minik8s.apiserver.extensions.schema import Structural, check
from minik8s.apiserver.extensions.schema.node import Node
from minik8s.apiserver.extensions.schema.validation import fits, violations

NAMES = st.sampled_from(["a", "b", "c"])
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-3, 12) | st.sampled_from([0.5, 1.0, "", "a", "abc"]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(NAMES, inner, max_size=3),
    max_leaves=8,
)
SCALARS = st.sampled_from(
    [
        {"type": "string"},
        {"type": "string", "default": "a"},
        {"type": "string", "nullable": True, "maxLength": 2},
        {"type": "integer", "minimum": 0, "default": 3},
        {"type": "integer", "enum": [1, 2]},
        {"type": "number", "oneOf": [{"minimum": 10}, {"maximum": 0}]},
        {"type": "boolean", "default": False},
        {"x-kubernetes-int-or-string": True},
        {"x-kubernetes-preserve-unknown-fields": True},
    ]
)


def _containers(inner: st.SearchStrategy[dict[str, Any]]) -> st.SearchStrategy[dict[str, Any]]:
    fields = st.dictionaries(NAMES, inner, min_size=1, max_size=3)
    return st.one_of(
        st.builds(lambda f: {"type": "object", "properties": f}, fields),
        st.builds(lambda f: {"type": "object", "properties": f, "default": {}}, fields),
        st.builds(lambda f: {"type": "object", "properties": f, "required": sorted(f)[:1]}, fields),
        st.builds(lambda f: {"type": "object", "properties": f, "x-kubernetes-preserve-unknown-fields": True}, fields),
        st.builds(lambda i: {"type": "object", "additionalProperties": i}, inner),
        st.builds(lambda i: {"type": "array", "items": i}, inner),
    )


SCHEMAS = st.dictionaries(NAMES, st.recursive(SCALARS, _containers, max_leaves=6), min_size=1).map(
    lambda fields: {"type": "object", "properties": fields}
)
OBJECTS = st.dictionaries(NAMES, VALUES, max_size=3)
quick = settings(max_examples=50, deadline=None, suppress_health_check=[HealthCheck.too_slow])


def shaped(schema: Structural, obj: dict[str, Any]) -> list[str]:
    unknown = schema.prune(obj)
    schema.default(obj)
    return unknown


@quick
@given(SCHEMAS, OBJECTS)
def test_pruning_and_defaulting_are_idempotent(schema: dict[str, Any], obj: dict[str, Any]) -> None:
    structural = Structural(schema)
    shaped(structural, obj)
    before = deepcopy(obj)
    assert shaped(structural, obj) == []
    assert obj == before


@quick
@given(SCHEMAS, OBJECTS)
def test_unchanged_object_always_passes_update_validation(schema: dict[str, Any], obj: dict[str, Any]) -> None:
    structural = Structural(schema)
    shaped(structural, obj)
    assert [e for e in structural.validate(obj, deepcopy(obj)) if e.type != "FieldValueRequired"] == []


@quick
@given(SCHEMAS)
def test_defaulted_empty_object_is_valid(schema: dict[str, Any]) -> None:
    """Except if a default lacks a required field; such a schema is itself rejected."""
    structural = Structural(schema)
    obj: dict[str, Any] = {}
    shaped(structural, obj)
    if not check(schema, "p"):
        assert structural.validate(obj) == []


@quick
@given(SCHEMAS, VALUES)
def test_fast_validity_check_agrees_with_full_validation(schema: dict[str, Any], value: Any) -> None:
    node = Node(schema)
    assert fits(node, value) == (violations(node, value) == [])
