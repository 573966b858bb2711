"""Validation of a CustomResourceDefinition's schema, with upstream's messages."""

from typing import Any

import pytest

from minik8s.apiserver.extensions.schema import check, find_field

X = "x-kubernetes-"
ITEM = {"type": "object", "required": ["k"], "properties": {"k": {"type": "string"}, "v": {"type": "integer"}}}
KEYED = {"type": "array", f"{X}list-type": "map", f"{X}list-map-keys": ["k"], "items": ITEM}
EITHER = [{"type": "integer"}, {"type": "string"}]
GIVEN = "because it is defined in p."


def found(field: dict[str, Any], **root: Any) -> list[str]:
    """Return the errors of a schema with one field, whose path is abbreviated to ``f``."""
    errors = check({"type": "object", "properties": {"f": field}, **root}, "p")
    return [str(e).replace("p.properties[f]", "f") for e in errors]


RIGHT = [
    {"type": "string", "pattern": "^a+$", "default": "aa", "nullable": True},
    {"type": "array", "items": {"type": "string"}, f"{X}list-type": "set"},
    KEYED,
    {f"{X}int-or-string": True, "anyOf": EITHER, "pattern": "^[0-9]+%?$"},
    {f"{X}int-or-string": True, "allOf": [{"anyOf": EITHER}, {"minLength": 1}]},
    {f"{X}preserve-unknown-fields": True},
    {"type": "object", f"{X}preserve-unknown-fields": True, f"{X}embedded-resource": True},
    {"type": "object", "additionalProperties": {"type": "integer", "default": 1}},
    {"type": "object", "properties": {"a": {"type": "integer"}}, "additionalProperties": True, "default": {"a": 1}},
    {"type": "object", "properties": {"a": {"type": "integer"}}, "oneOf": [{"required": ["a"]}, {"not": {"required": ["a"]}}]},
    {"type": "string", f"{X}validations": [{"rule": "self != ''", "message": "say it", "reason": "FieldValueRequired"}]},
]  # fmt: skip


@pytest.mark.parametrize("field", RIGHT)
def test_a_structural_schema_is_accepted(field: dict[str, Any]) -> None:
    assert found(field) == []


STRUCTURE = [
    ({}, "f.type: Required value: must not be empty for specified object fields"),
    ({"type": "array"}, "f.items: Required value: must be specified"),
    ({"type": "array", "items": {}}, "f.items.type: Required value: must not be empty for specified array items"),
    ({"type": "object", "anyOf": [{"type": "object"}]}, "f.anyOf[0].type: Forbidden: must be empty to be structural"),
    ({"type": "string", "not": {"default": ""}}, "f.not.default: Forbidden: must be undefined to be structural"),
    ({"type": "string", "allOf": [{"nullable": True}]}, "f.allOf[0].nullable: Forbidden: must be false to be structural"),
    (
        {"type": "object", "oneOf": [{"properties": {"metadata": {}}}]},
        "f.oneOf[0].properties[metadata]: Forbidden: must not be specified in a nested context",
    ),
    (
        {f"{X}int-or-string": True, f"{X}preserve-unknown-fields": True},
        f"f.{X}preserve-unknown-fields: Invalid value: true: must be false if {X}int-or-string is true",
    ),
    (
        {"type": "object", f"{X}embedded-resource": True},
        f"f.properties: Required value: must not be empty if {X}embedded-resource is true without {X}preserve-unknown-fields",
    ),
    (
        {"type": "string", "pattern": "("},
        'f.pattern: Invalid value: "(": must be a valid regular expression, but isn\'t: '
        "error parsing regexp: missing closing ): `(`",
    ),
]  # fmt: skip

KEYWORDS = [
    ({"type": "text"}, 'f.type: Unsupported value: "text": supported values: "array", "boolean", "integer", "number", "object", "string"'),
    ({"type": "string", "$ref": "#/x"}, "f.$ref: Forbidden: $ref is not supported"),
    ({"type": "object", "definitions": {"a": {}}}, "f.definitions: Forbidden: definitions is not supported"),
    ({"type": "array", "items": [{}]}, "f.items: Forbidden: items must be a schema object and not an array"),
    (
        {"type": "array", "items": {"type": "string"}, "uniqueItems": True},
        "f.uniqueItems: Forbidden: uniqueItems cannot be set to true since the runtime complexity becomes quadratic",
    ),
    (
        {"type": "object", "properties": {"a": {"type": "string"}}, "additionalProperties": {"type": "string"}},
        "f.additionalProperties: Forbidden: additionalProperties and properties are mutual exclusive",
    ),
    (
        {"type": "object", f"{X}preserve-unknown-fields": False},
        f"f.{X}preserve-unknown-fields: Invalid value: false: must be true or undefined",
    ),
    ({"type": "string", f"{X}map-type": "atomic"}, f'f.type: Invalid value: "string": must be object if {X}map-type is specified'),
    ({"type": "string", f"{X}list-type": "atomic"}, f'f.type: Invalid value: "string": must be array if {X}list-type is specified'),
    ({**KEYED, f"{X}list-map-keys": []}, f"f.{X}list-map-keys: Required value: must not be empty if {X}list-type is map"),
    (
        {**KEYED, f"{X}list-map-keys": ["k", "k"]},
        f'f.{X}list-map-keys: Invalid value: ["k","k"]: must not contain duplicate entries',
    ),
    (
        {**KEYED, f"{X}list-map-keys": ["v"]},
        f"f.items.properties[v].default: Required value: this property is in {X}list-map-keys, "
        "so it must have a default or be a required property",
    ),
    (
        {"type": "array", "items": ITEM, f"{X}list-type": "set"},
        f"f.items.{X}map-type: Invalid value: null: must be atomic as item of a list with {X}list-type=set",
    ),
    ({"type": "string", f"{X}validations": [{"rule": " "}]}, f"f.{X}validations[0].rule: Required value: rule is not specified"),
    (
        {"type": "string", f"{X}validations": [{"rule": "a", "fieldPath": ".b"}]},
        f'f.{X}validations[0].fieldPath: Invalid value: ".b": must be a valid path',
    ),
]  # fmt: skip

DEFAULTS = [
    (
        {"type": "integer", "default": "a"},
        'f.default: Invalid value: "string":  in body must be of type integer: "string"',
    ),
    (
        {"type": "object", "properties": {"a": {"type": "integer"}}, "default": {"b": 1}},
        'f.default: Invalid value: {"b":1}: must not have unknown fields',
    ),
    (
        {"type": "object", "properties": {"a": {"type": "integer"}}, "default": {"a": "b"}},
        'f.default.a: Invalid value: "string": a in body must be of type integer: "string"',
    ),
    (
        {"type": "object", f"{X}embedded-resource": True, f"{X}preserve-unknown-fields": True, "default": {"kind": "A"}},
        "f.default.apiVersion: Required value",
    ),
    (
        {
            "type": "object", f"{X}embedded-resource": True,
            "properties": {"metadata": {"type": "object", "properties": {"name": {"type": "string", "default": ".."}}}},
        },
        'f.properties[metadata].properties[name].default: Invalid value: "..": must result in valid metadata: '
        "metadata.name: Invalid value: \"..\": may not be '..'",
    ),
]  # fmt: skip


@pytest.mark.parametrize(("field", "error"), [*STRUCTURE, *KEYWORDS, *DEFAULTS])
def test_invalid_schema_is_rejected_with_upstream_errors(field: dict[str, Any], error: str) -> None:
    assert found(field) == [error]


@pytest.mark.parametrize(
    ("root", "error"),
    [
        ({"type": "array", "items": {"type": "string"}}, 'p.type: Invalid value: "array": must be object at the root'),
        ({"nullable": True}, "p.nullable: Forbidden: nullable cannot be true at the root"),
        ({"additionalProperties": True}, "p.additionalProperties: Forbidden: must not be used at the root"),
        ({"anyOf": [{"properties": {"g": {}}}]}, f"p.properties[g]: Required value: {GIVEN}anyOf[0].properties[g]"),
        (
            {"properties": {"metadata": {"type": "object", "properties": {"labels": {"type": "object"}}}}},
            "p.properties[metadata]: Forbidden: must not specify anything other than name and generateName, "
            "but metadata is implicitly specified",
        ),
        (
            {
                "properties": {
                    "metadata": {"type": "object", "properties": {"name": {"type": "string", "default": "a"}}}
                }
            },
            "p.properties[metadata].properties[name].default: Forbidden: must not be set in top-level metadata",
        ),
    ],
)
def test_root_schema_must_be_an_object_with_standard_metadata(root: dict[str, Any], error: str) -> None:
    assert found({"type": "string"}, **root) == [error]


def test_status_subresource_restricts_the_root_schema_keywords() -> None:
    schema = {"type": "object", "properties": {"status": {"type": "object"}}}
    assert check(schema, "p", has_status=True) == []
    (error,) = check({**schema, "oneOf": [{"required": ["status"]}]}, "p", has_status=True)
    assert error.field == "p"
    assert error.detail.startswith("only [Description Type Format Title Maximum ExclusiveMaximum Minimum")
    assert error.detail.endswith(
        "Example XPreserveUnknownFields XValidations] fields are allowed at the root of the schema if the status subresource is enabled"
    )


def test_field_paths_resolve_against_the_schema() -> None:
    limits = {"type": "object", "additionalProperties": {"type": "integer"}}
    schema = {"type": "object", "properties": {"spec": {"type": "object", "properties": {"limits": limits, "a.b": {}}}}}
    assert find_field(schema, ".spec.limits['cpu']") == ("spec.limits[cpu]", {"type": "integer"})
    assert find_field(schema, ".spec['a.b']")[0] == "spec.a.b"
    for wrong, why in {
        "spec": "expected [ or . but got: spec",
        ".spec.": "unexpected end of JSON path",
        ".spec.x": "does not refer to a valid field",
        ".spec[0]": "expected single quoted string but got 0",
    }.items():
        with pytest.raises(ValueError, match="^" + why.replace("[", "\\[") + "$"):
            find_field(schema, wrong)
    with pytest.raises(ValueError, match="array notation is not allowed"):
        find_field(schema, ".spec['a.b']", brackets=False)


@pytest.mark.parametrize(
    ("field", "keyword"),
    [
        ({"type": "string", "$schema": "http://json-schema.org/draft-07/schema#"}, "schema"),
        ({"type": "array", "items": True}, "items"),
        ({"type": "object", "additionalProperties": "false"}, "additionalProperties"),
    ],
)
def test_schema_that_has_no_structural_form_is_refused(field: dict[str, Any], keyword: str) -> None:
    assert found(field) == [f"p: Invalid value: \"\": OpenAPIV3Schema '{keyword}' is not supported"]


def test_default_at_the_root_is_a_whole_resource() -> None:
    assert found(ITEM, default={"apiVersion": "a/v1", "kind": "A"}) == []
    assert found(ITEM, default={}) == ["p.default.apiVersion: Required value", "p.default.kind: Required value"]


def test_null_in_a_default_is_not_an_unknown_field() -> None:
    assert (
        found({"type": "object", "properties": {"a": {f"{X}preserve-unknown-fields": True}}, "default": {"a": None}})
        == []
    )


@pytest.mark.parametrize(
    ("path", "is_valid"),
    [
        (".a'b", True),
        (r"['a\'b']", True),
        ("['']", True),
        (r"['a\x']", False),
        ("['a\\\"']", False),
        (r"['a\\']", False),
    ],
)
def test_field_path_quotes_and_escapes_are_upstreams(path: str, is_valid: bool) -> None:
    rules = [{"rule": "true", "fieldPath": path}]
    assert (found({"type": "object", "additionalProperties": True, f"{X}validations": rules}) == []) is is_valid
