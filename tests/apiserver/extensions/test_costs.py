"""Definitions whose rules may cost too much are refused as a real API server refuses them."""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.rules import validate_rules

TOO_MUCH = "exceeds budget by factor of"
ADVICE = "(try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)"
TOGETHER = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"


def told(**fields: Object) -> list[tuple[str, str]]:
    """Where something is wrong, and what."""
    found = validate_rules({"type": "object", "properties": fields}, "schema")
    assert all(error.type == "FieldValueForbidden" for error in found)
    return [(error.field.removeprefix("schema."), error.detail) for error in found]


def array(items: Object, *rules: Object, **more: Any) -> Object:
    return {"type": "array", "items": items, "x-kubernetes-validations": list(rules), **more}


def searched(most: int | None = None) -> Object:
    limit = {} if most is None else {"maxLength": most}
    return {"type": "string", "x-kubernetes-validations": [{"rule": "self.contains('keyword')"}], **limit}


def test_a_rule_with_a_loop_in_a_loop_needs_limits() -> None:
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


def test_a_rule_below_a_list_is_asked_for_each_item() -> None:
    where = "properties[f].items.x-kubernetes-validations[0].rule"
    assert told(f={"type": "array", "items": searched(5000), "maxItems": 4990}) == []
    assert told(f={"type": "array", "items": searched(5000), "maxItems": 5500}) == [
        (where, f"estimated rule cost {TOO_MUCH} 1.100550x {ADVICE}")
    ]
    assert told(f={"type": "array", "items": searched(5000), "maxItems": 20_000}) == [
        (where, f"estimated rule cost {TOO_MUCH} 4.0x {ADVICE}")
    ]


def test_many_rules_together_may_be_too_much() -> None:
    """The dearest are named, also those that would do by themselves; what is cheap is not."""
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


def test_the_expression_of_a_message_counts_too() -> None:
    long = {"rule": "true", "messageExpression": " + ".join(f"self[{place}]" for place in range(8))}
    assert told(f=array({"type": "string"}, long)) == [
        (
            "properties[f].x-kubernetes-validations[0].messageExpression",
            f"estimated messageExpression cost {TOO_MUCH} 1.101006x {ADVICE}",
        )
    ]


def test_the_names_of_a_resource_are_short() -> None:
    rule = "self.metadata.name.contains(self.metadata.name) && self.metadata.generateName.contains(self.metadata.name)"
    assert validate_rules({"type": "object", "x-kubernetes-validations": [{"rule": rule}]}, "schema") == []
