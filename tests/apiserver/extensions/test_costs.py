"""CRDs whose CEL rules exceed the estimated cost limits are rejected, as upstream."""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.rules import validate_rules

TOO_MUCH = "exceeds budget by factor of"
ADVICE = "(try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)"
TOGETHER = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"


def told(**fields: Object) -> list[tuple[str, str]]:
    """Return the path and message of each error."""
    found = validate_rules({"type": "object", "properties": fields}, "schema")
    assert all(error.type == "FieldValueForbidden" for error in found)
    return [(error.field.removeprefix("schema."), error.detail) for error in found]


def array(items: Object, *rules: Object, **more: Any) -> Object:
    return {"type": "array", "items": items, "x-kubernetes-validations": list(rules), **more}


def searched(most: int | None = None) -> Object:
    limit = {} if most is None else {"maxLength": most}
    return {"type": "string", "x-kubernetes-validations": [{"rule": "self.contains('keyword')"}], **limit}


def test_cel_rule_with_nested_loops_needs_size_limits() -> None:
    rule = {"rule": "self.all(x, self.exists_one(y, x == y))"}
    where = "properties[f].x-kubernetes-validations[0].rule"
    assert told(f=array({"type": "string"}, rule)) == [
        (where, f"estimated rule cost {TOO_MUCH} more than 100x {ADVICE}"),
        (where, TOGETHER),
        (
            "schema",
            f"x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema {TOO_MUCH} more than 100x {ADVICE}",
        ),
    ]
    assert told(f=array({"type": "string", "maxLength": 5}, rule, maxItems=5)) == []


def test_cost_of_a_rule_on_list_items_is_multiplied_by_the_list_size() -> None:
    where = "properties[f].items.x-kubernetes-validations[0].rule"
    assert told(f={"type": "array", "items": searched(5000), "maxItems": 4990}) == []
    assert told(f={"type": "array", "items": searched(5000), "maxItems": 5500}) == [
        (where, f"estimated rule cost {TOO_MUCH} 1.100550x {ADVICE}")
    ]
    assert told(f={"type": "array", "items": searched(5000), "maxItems": 20_000}) == [
        (where, f"estimated rule cost {TOO_MUCH} 4.0x {ADVICE}")
    ]


def test_fields_beside_additional_properties_count_as_often_as_a_maps_values() -> None:
    closed = {"type": "object", "properties": {"a": searched(5000)}}
    assert told(f=closed) == []
    assert told(f=closed | {"additionalProperties": True, "maxProperties": 10}) == []
    assert TOO_MUCH in told(f=closed | {"additionalProperties": True})[0][1]


def test_total_cost_of_all_rules_is_limited() -> None:
    """The most expensive rules are named, even if each is within its own limit; cheap ones are not."""
    cheap = {"type": "integer", "x-kubernetes-validations": [{"rule": "self > 50 && self < 100"}]}
    found = told(
        list={"type": "array", "items": searched(5000), "maxItems": 100_000},
        map={"type": "object", "additionalProperties": searched(5000), "maxProperties": 1000},
        field=cheap,
    )
    each = "properties[list].items.x-kubernetes-validations[0].rule"
    total = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema"
    assert found == [
        (each, f"estimated rule cost {TOO_MUCH} 20.0x {ADVICE}"),
        (each, TOGETHER),
        ("properties[map].additionalProperties.x-kubernetes-validations[0].rule", TOGETHER),
        ("schema", f"{total} {TOO_MUCH} 2.0x {ADVICE}"),
    ]


def test_message_expression_cost_is_limited() -> None:
    long = {"rule": "true", "messageExpression": " + ".join(f"self[{place}]" for place in range(8))}
    assert told(f=array({"type": "string"}, long)) == [
        (
            "properties[f].x-kubernetes-validations[0].messageExpression",
            f"estimated messageExpression cost {TOO_MUCH} 1.101006x {ADVICE}",
        )
    ]


def test_cost_estimate_treats_metadata_names_as_bounded() -> None:
    rule = "self.metadata.name.contains(self.metadata.name) && self.metadata.generateName.contains(self.metadata.name)"
    assert validate_rules({"type": "object", "x-kubernetes-validations": [{"rule": rule}]}, "schema") == []
