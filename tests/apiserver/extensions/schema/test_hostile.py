"""Pathological schemas and objects get a response of bounded size."""

from typing import Any

import pytest

from minik8s.apimachinery.schema.depth import MAX_DEPTH
from minik8s.apiserver.extensions.schema import Structural, check

TEXTS = {"type": "object", "additionalProperties": {"type": "array", "items": {"type": "string"}}}


def field(schema: dict[str, Any]) -> Structural:
    return Structural({"type": "object", "properties": {"x": schema}})


def size(errors: list[Any]) -> int:
    return sum(len(str(e)) for e in errors)


def test_error_size_is_bounded_for_many_errors_under_a_long_field_name() -> None:
    errors = field(TEXTS).validate({"x": {"n" * 300_000: [1] * 100_000}})
    assert 0 < len(errors) < 10
    assert size(errors) < 5_000_000


def test_number_of_validation_errors_is_capped() -> None:
    errors = field(TEXTS).validate({"x": {"a": [1] * 100_000}})
    assert len(errors) == 1000


def test_unknown_field_report_is_bounded_under_a_long_field_name() -> None:
    schema = field({"type": "object", "additionalProperties": {"type": "array", "items": {"type": "object"}}})
    unknown = schema.prune({"x": {"n" * 300_000: [{"a": 1}] * 10_000}})
    assert sum(map(len, unknown)) < 3_000_000


def test_duplicate_item_errors_are_bounded_under_a_long_field_name() -> None:
    items = {"type": "array", "x-kubernetes-list-type": "set", "items": {"type": "integer"}}
    schema = field({"type": "object", "additionalProperties": items})
    assert size(schema.validate({"x": {"n" * 300_000: [*range(20_000)] * 2}})) < 5_000_000


def test_pattern_with_catastrophic_backtracking_is_matched_quickly() -> None:
    assert field({"type": "string", "pattern": "^(a+)+$"}).validate({"x": "a" * 100_000 + "b"})[0].field == "x"


def test_error_size_is_bounded_for_an_enum_with_thousands_of_values() -> None:
    schema = field({"type": "array", "items": {"type": "string", "enum": [f"value-{i}" for i in range(50_000)]}})
    assert schema.validate({"x": ["value-49999"] * 1000}) == []
    assert size(schema.validate({"x": ["no"] * 1000})) < 5_000_000


@pytest.mark.parametrize("keyword", ["items", "properties", "not", "allOf"])
def test_schema_at_the_maximum_nesting_depth_is_handled(keyword: str) -> None:
    schema: dict[str, Any] = {"type": "string"}
    for _ in range(MAX_DEPTH // 2 - 2):
        inner = {"items": schema, "properties": {"a": schema}, "not": schema, "allOf": [schema]}[keyword]
        kind = {"items": "array", "properties": "object"}.get(keyword)
        schema = {keyword: inner, **({"type": kind} if kind else {})}
    check({"type": "object", "properties": {"x": schema}}, "p")
    structural = field(schema)
    value: Any = "a"
    for _ in range(MAX_DEPTH - 2):
        value = [value] if keyword == "items" else {"a": value}
    obj = {"x": value}
    structural.validate(obj, {"x": value})
    structural.prune(obj)
    structural.default(obj)
    assert structural.openapi(3)["properties"]["x"]
    assert structural.node
