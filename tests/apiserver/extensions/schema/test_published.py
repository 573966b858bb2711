"""A CRD's schema as published in OpenAPI, and as server-side apply uses it."""

import contextlib
from typing import Any

import pytest

from minik8s.apimachinery.apply import validate
from minik8s.apimachinery.apply.shape import shape_of
from minik8s.apiserver.extensions.schema import Structural

X = "x-kubernetes-"
HOST = {"host": {"type": "string"}, "port": {"type": "integer", "default": 80}}
SCHEMA: dict[str, Any] = {
    "type": "object",
    "description": "A web site",
    "properties": {
        "metadata": {"type": "object"},
        "spec": {
            "type": "object",
            "required": ["port", "note"],
            "properties": {
                "port": {f"{X}int-or-string": True},
                "note": {"type": "string", "nullable": True},
                "any": {"type": "object", f"{X}preserve-unknown-fields": True},
                "rules": {
                    "type": "array",
                    f"{X}list-type": "map",
                    f"{X}list-map-keys": ["host", "port"],
                    "items": {"type": "object", "required": ["host"], "properties": HOST},
                },
                "tags": {"type": "array", f"{X}list-type": "set", "items": {"type": "string"}},
                "plain": {"type": "array", "items": {"type": "string"}},
                "whole": {"type": "object", f"{X}map-type": "atomic", "additionalProperties": {"type": "string"}},
                "template": {
                    "type": "object",
                    f"{X}embedded-resource": True,
                    "properties": {"spec": {"type": "object"}},
                },
            },
        },
    },
}
META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"


def test_openapi_v3_publishes_the_whole_schema() -> None:
    root = Structural(SCHEMA).openapi(3)
    assert root["description"] == "A web site"
    assert root["properties"]["metadata"]["$ref"] == META
    assert root["properties"]["kind"]["type"] == "string"
    spec = root["properties"]["spec"]
    assert spec["required"] == ["port", "note"]
    assert spec["properties"]["port"] == {f"{X}int-or-string": True, "anyOf": [{"type": "integer"}, {"type": "string"}]}
    assert spec["properties"]["rules"] == SCHEMA["properties"]["spec"]["properties"]["rules"]
    template = spec["properties"]["template"]
    assert template["required"] == ["kind", "apiVersion"]
    assert template["properties"].keys() == {"apiVersion", "kind", "metadata", "spec"}


def test_openapi_v2_omits_unsupported_keywords() -> None:
    spec = Structural(SCHEMA).openapi(2)["properties"]["spec"]
    assert spec["required"] == ["port"]
    assert spec["properties"]["port"] == {f"{X}int-or-string": True}
    assert spec["properties"]["note"] == {}
    assert spec["properties"]["any"] == {f"{X}preserve-unknown-fields": True}
    assert Structural({}).openapi(3) == {"type": "object"}
    assert Structural({"type": "object", f"{X}preserve-unknown-fields": True}).openapi(2) == {"type": "object"}


def test_server_side_apply_uses_the_list_and_map_types_of_the_schema() -> None:
    spec = shape_of(Structural(SCHEMA).node).fields["spec"][1]
    shapes = {name: repr(shape).split(" ")[1] for name, (_, shape) in spec.fields.items()}
    assert shapes == {
        "port": "deduced", "note": "leaf", "any": "deduced", "rules": "keyed", "tags": "set", "plain": "leaf", "whole": "leaf",
        "template": "struct",
    }  # fmt: skip
    assert spec.fields["rules"][1].identify({"host": "a", "path": "/"}) == 'k:{"host":"a","port":80}'


FREE = {"type": "object", f"{X}preserve-unknown-fields": True}
DECLARED = {"properties": {"known": {"type": "string"}}}


@pytest.mark.parametrize(
    ("schema", "accepted"),
    [
        (FREE, True),
        (FREE | DECLARED, True),
        ({"type": "object", "properties": {"spec": FREE | DECLARED}}, True),
        ({"type": "object", "properties": {"spec": FREE | {f"{X}embedded-resource": True}}}, True),
        ({"type": "object", "properties": {"spec": {"type": "object"} | DECLARED}}, False),
    ],
)
def test_server_side_apply_accepts_undeclared_fields_only_where_they_are_preserved(schema, accepted) -> None:
    with contextlib.nullcontext() if accepted else pytest.raises(Exception, match="field not declared in schema"):
        validate.check({"spec": {"other": {"a": 1}}}, Structural(schema).node)


@pytest.mark.parametrize("version", [2, 3])
def test_standard_fields_are_described_with_the_opening_words_that_clients_match(version) -> None:
    fields = Structural(SCHEMA).openapi(version)["properties"]
    assert fields["apiVersion"]["description"].startswith("APIVersion defines")
    assert fields["metadata"]["description"].startswith("Standard object's metadata")
