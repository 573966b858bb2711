"""CEL rules in ``x-kubernetes-validations``: their variables, their error messages, and transition rules."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.rules import rules, validate_rules
from minik8s.apiserver.extensions.schema import Structural, check


def schema(spec: Object, *own: Object) -> Object:
    return {"type": "object", "properties": {"spec": spec}, "x-kubernetes-validations": list(own)}


def rule(expression: str, **more: Any) -> Object:
    return {"rule": expression, **more}


def told(definition: Object, obj: Object, old: Object | None = None) -> list[str]:
    judge = rules(definition)
    assert judge is not None
    return [str(error) for error in judge.validate(obj, old)]


SPEC: Object = {
    "type": "object",
    "properties": {
        "replicas": {"type": "integer"},
        "max": {"type": "integer"},
        "ratio": {"type": "number"},
        "name": {"type": "string"},
        "foo-bar": {"type": "string"},
        "namespace": {"type": "string"},
        "since": {"type": "string", "format": "date-time"},
        "period": {"type": "string", "format": "duration"},
        "port": {"x-kubernetes-int-or-string": True},
        "tags": {"type": "array", "items": {"type": "string"}},
        "limits": {"type": "object", "additionalProperties": {"type": "integer"}},
        "grid": {
            "type": "array",
            "maxItems": 9,
            "items": {"type": "array", "maxItems": 9, "items": {"type": "integer"}},
        },
    },
}
OBJECT: Object = {
    "metadata": {"name": "a"},
    "spec": {
        "replicas": 3,
        "max": 5,
        "ratio": 1,
        "name": "x",
        "foo-bar": "y",
        "namespace": "z",
        "since": "2024-02-29T12:00:00Z",
        "period": "1h",
        "port": "50%",
        "tags": ["a", "b"],
        "limits": {"cpu": 2},
        "grid": [[1, 2], [3]],
    },
}


@pytest.mark.parametrize(
    "expression",
    [
        "self.metadata.name == 'a'",
        "self.spec.replicas <= self.spec.max",
        "self.spec.ratio / 2.0 == 0.5",
        "self.spec.foo__dash__bar == 'y' && has(self.spec.foo__dash__bar)",
        "self.spec.__namespace__ == 'z' && self.spec.namespace == 'z'",
        "self.spec.since < timestamp('2025-01-01T00:00:00Z')",
        "self.spec.period == duration('60m')",
        "type(self.spec.port) == string && self.spec.port.endsWith('%')",
        "self.spec.tags.all(t, t.size() == 1)",
        "self.spec.limits.all(k, self.spec.limits[k] > 1) && self.spec.limits.cpu == 2",
        "self.spec.grid.all(row, row.all(cell, cell > 0))",
        "!has(self.metadata.generateName)",
    ],
)
def test_cel_rule_sees_values_with_the_types_of_the_schema(expression: str) -> None:
    assert validate_rules(schema(SPEC, rule(expression)), "spec") == []
    assert told(schema(SPEC, rule(expression)), OBJECT) == []


def test_cel_rule_violation_message_matches_upstream() -> None:
    spec = {**SPEC, "x-kubernetes-validations": [rule("self.replicas > self.max")]}
    assert told(schema(spec), OBJECT) == ["spec: Invalid value: failed rule: self.replicas > self.max"]
    assert told(schema(SPEC, rule("false", message="no")), OBJECT) == ["<nil>: Invalid value: no"]


@pytest.mark.parametrize(
    ("more", "message"),
    [
        ({"message": "too many"}, "spec: Invalid value: too many"),
        ({"messageExpression": "'at most ' + string(self.max)"}, "spec: Invalid value: at most 5"),
        ({"messageExpression": "''", "message": "m"}, "spec: Invalid value: m"),
        ({"messageExpression": "self.tags[7]", "message": "m"}, "spec: Invalid value: m"),
        ({"reason": "FieldValueForbidden", "message": "m"}, "spec: Forbidden: m"),
        ({"reason": "FieldValueRequired", "message": "m", "fieldPath": ".name"}, "spec.name: Required value: m"),
        ({"reason": "FieldValueDuplicate"}, "spec: Duplicate value"),
        ({"fieldPath": ".limits['cpu']", "message": "m"}, "spec.limits[cpu]: Invalid value: m"),
    ],
)
def test_cel_rule_can_set_its_message_reason_and_field_path(more: Object, message: str) -> None:
    spec = {**SPEC, "x-kubernetes-validations": [rule("false", **more)]}
    assert told(schema(spec), OBJECT) == [message]


def test_cel_evaluation_error_rejects_the_object() -> None:
    spec = {**SPEC, "x-kubernetes-validations": [rule("self.tags[5] == 'a'"), rule("self.port > 1")]}
    assert told(schema(spec), OBJECT) == [
        "spec: Invalid value: \"object\": index out of bounds: 5 evaluating rule: self.tags[5] == 'a'",
        "spec: Invalid value: \"object\": 'no such overload': call arguments did not match a supported operator, function or macro "
        "signature for rule: self.port > 1",
    ]


ITEM: Object = {
    "type": "object",
    "properties": {"name": {"type": "string"}, "size": {"type": "integer"}},
    "x-kubernetes-validations": [rule("self.size >= oldSelf.size", message="cannot shrink")],
}
LIST: Object = {
    "type": "object",
    "properties": {
        "volumes": {
            "type": "array", "items": ITEM, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"],
        }
    },
}  # fmt: skip


def test_a_transition_rule_compares_items_with_the_same_keys() -> None:
    old = {"spec": {"volumes": [{"name": "a", "size": 5}, {"name": "b", "size": 1}]}}
    new = {"spec": {"volumes": [{"name": "b", "size": 2}, {"name": "c", "size": 0}, {"name": "a", "size": 4}]}}
    assert told(schema(LIST), new, old) == ["spec.volumes[2]: Invalid value: cannot shrink"]
    assert told(schema(LIST), new) == []


def test_rule_with_optional_old_self_also_runs_on_create() -> None:
    asked = rule("oldSelf.hasValue() || self.replicas == 1", optionalOldSelf=True, message="begin with one")
    spec = {**SPEC, "x-kubernetes-validations": [asked]}
    assert told(schema(spec), OBJECT) == ["spec: Invalid value: begin with one"]
    assert told(schema(spec), OBJECT, OBJECT) == []


def test_cel_violations_in_unchanged_values_are_ignored_on_update() -> None:
    name = {"type": "string", "x-kubernetes-validations": [rule("self.size() > 3", message="too short")]}
    definition = schema({"type": "object", "properties": {"name": name, "other": {"type": "string"}}})
    old = {"spec": {"name": "x", "other": "1"}}
    assert told(definition, {"spec": {"name": "x", "other": "2"}}, old) == []
    assert told(definition, {"spec": {"name": "y", "other": "2"}}, old) == ['spec.name: Invalid value: "y": too short']


def test_cel_evaluation_of_a_large_object_stops_at_the_cost_budget() -> None:
    tags: Object = {"type": "array", "items": {"type": "string"}}
    tags["x-kubernetes-validations"] = [rule("self.all(a, self.exists_one(b, a == b))"), rule("true")]
    obj = {"spec": {"tags": [f"{i:0200}" for i in range(1000)]}}
    assert told(schema({"type": "object", "properties": {"tags": tags}}), obj) == [
        """spec.tags: Invalid value: "array": 'operation cancelled: actual cost limit exceeded': no further validation """
        "rules will be run due to call cost exceeds limit for rule: self.all(a, self.exists_one(b, a == b))"
    ]


def test_a_pairwise_rule_accepts_as_many_items_as_real_schemas_allow() -> None:
    hosts: Object = {"type": "array", "items": {"type": "string"}}
    hosts["x-kubernetes-validations"] = [rule("self.all(a, self.exists_one(b, a == b))")]
    obj = {"spec": {"hosts": [f"{i:0253}" for i in range(128)]}}
    assert told(schema({"type": "object", "properties": {"hosts": hosts}}), obj) == []


def test_no_rule_is_named_when_many_cheap_ones_exhaust_the_cost_budget() -> None:
    tag = {"type": "string", "x-kubernetes-validations": [rule("self.contains(self)")]}
    obj = {"spec": {"tags": ["a" * 1000] * 1001}}
    [error] = told(schema({"type": "object", "properties": {"tags": {"type": "array", "items": tag}}}), obj)
    assert error.endswith("running out of cost budget, no further validation rules will be run")


def test_schema_without_cel_rules_has_no_validator() -> None:
    assert rules(schema(SPEC)) is None


def test_crd_with_invalid_cel_rules_gets_an_error_for_each() -> None:
    items: Object = {"type": "object", "properties": {"a": {"type": "integer"}}}
    items["x-kubernetes-validations"] = [rule("self.a == oldSelf.a")]
    spec: Object = {"type": "object", "properties": {"l": {"type": "array", "items": items}}}
    spec["x-kubernetes-validations"] = [rule("self.nope.x"), rule("1"), rule("true", optionalOldSelf=True)]
    found = validate_rules(schema(spec), "spec.validation.openAPIV3Schema")
    place = "spec.validation.openAPIV3Schema.properties[spec]"
    assert [(error.field, error.detail) for error in found] == [
        (
            f"{place}.properties[l].items.x-kubernetes-validations[0].rule",
            f"oldSelf cannot be used on the uncorrelatable portion of the schema within {place}.properties[l]",
        ),
        (
            f"{place}.x-kubernetes-validations[0].rule",
            "compilation failed: ERROR: <input>:1:5: undefined field 'nope'\n | self.nope.x\n | ....^",
        ),
        (f"{place}.x-kubernetes-validations[1].rule", "cel expression must evaluate to a bool"),
        (f"{place}.x-kubernetes-validations[2].optionalOldSelf", "may not be set if oldSelf is not used in rule"),
    ]
    assert str(found[1]).startswith(f'{found[1].field}: Invalid value: {{"Rule":"self.nope.x","Message":"",')


def test_schema_validation_includes_cel_rules() -> None:
    definition = schema({**SPEC, "required": ["max"]}, rule("self.spec.replicas <= self.spec.max"))
    assert check(definition, "s") == []
    assert [error.field for error in check(schema(SPEC, rule("self.nope")), "s")] == [
        "s.x-kubernetes-validations[0].rule"
    ]
    structural = Structural(definition)
    assert structural.validate(OBJECT) == []
    refused = {**OBJECT, "spec": {**OBJECT["spec"], "max": 1}}
    assert [str(error) for error in structural.validate(refused)] == [
        "<nil>: Invalid value: failed rule: self.spec.replicas <= self.spec.max"
    ]
    assert [str(error) for error in structural.validate({"spec": {}})] == [
        "spec.max: Required value",
        "<nil>: Invalid value: null: some validation rules were not checked because the object was invalid; correct the existing "
        "errors to complete validation",
    ]


def test_items_of_an_unchanged_atomic_list_count_as_unchanged() -> None:
    """Items of an atomic list have no old value, but the enclosing list has."""
    tag = {"type": "string", "x-kubernetes-validations": [rule("self.size() > 3", message="too short")]}
    item = {"type": "object", "properties": {"tag": tag}}
    definition = schema(
        {"type": "object", "properties": {"l": {"type": "array", "items": item}, "o": {"type": "string"}}}
    )
    old = {"spec": {"l": [{"tag": "a"}], "o": "1"}}
    assert told(definition, {"spec": {"l": [{"tag": "a"}], "o": "2"}}, old) == []
    assert told(definition, {"spec": {"l": [{"tag": "a"}, {"tag": "long"}], "o": "1"}}, old) == [
        'spec.l[0].tag: Invalid value: "a": too short'
    ]


def test_cel_equality_ignores_the_order_of_set_and_map_lists() -> None:
    ports = {"type": "object", "properties": {"port": {"type": "integer"}, "name": {"type": "string"}}}
    spec: Object = {
        "type": "object",
        "properties": {
            "tags": {"type": "array", "items": {"type": "string"}, "x-kubernetes-list-type": "set"},
            "ports": {
                "type": "array", "items": ports, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["port"],
            },
        },
        "x-kubernetes-validations": [
            rule("self.tags == oldSelf.tags && self.ports == oldSelf.ports", message="changed"),
            rule("(self.tags + ['a', 'z']).size() == 3 && self.ports.all(p, p.port > 0) && self.tags[0] in ['a', 'b']"),
        ],
    }  # fmt: skip
    a, b = {"port": 1, "name": "a"}, {"port": 2, "name": "b"}
    old = {"spec": {"tags": ["a", "b"], "ports": [a, b]}}
    assert told(schema(spec), {"spec": {"tags": ["b", "a"], "ports": [b, a]}}, old) == []
    changed = {"spec": {"tags": ["b", "a"], "ports": [b, {**a, "name": "c"}]}}
    assert told(schema(spec), changed, old) == ["spec: Invalid value: changed"]


NAMES = st.sampled_from(
    (
        "jwksUri",
        "jwks_uri",
        "JwksUri",
        "jwks_Uri",
        "jwks__uri",
        "jwks-uri",
        "uri",
        "Uri",
        "uri_",
        "_uri",
        "class",
        "int",
        "x1",
        "x_1",
    )
)
KINDS = st.sampled_from(
    ({"type": "string"}, {"type": "object", "additionalProperties": {"type": "string"}}, {"type": "object"})
)


@given(st.dictionaries(NAMES, KINDS))
def test_similar_field_names_do_not_collide_in_cel(fields: Object) -> None:
    """Istio has ``jwksUri`` and ``jwks_uri`` in one object."""
    definition = {"type": "object", "properties": fields, "x-kubernetes-validations": [rule("self == self")]}
    assert check(definition, "schema") == []
    assert told(definition, {}) == []


def test_objects_use_the_rules_that_were_compiled_to_validate_their_crd(monkeypatch) -> None:
    definition = schema(SPEC, rule("self.spec.replicas < 7"))
    assert check(definition, "schema") == []
    monkeypatch.delattr("minik8s.apiserver.extensions.rules.rule.Program")
    (error,) = Structural(definition).validate({"spec": {"replicas": 7}})
    assert "failed rule: self.spec.replicas < 7" in str(error)
