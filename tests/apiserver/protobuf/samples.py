"""A sample of every served kind, with every field set."""

import random

from minik8s.apimachinery.resources import RESOURCES
from minik8s.apimachinery.schema import decode, schema_for
from minik8s.apiserver.encoding.negotiation import PROTOBUF_TYPE, negotiate

SERVED = [r for r in RESOURCES if negotiate(f"{PROTOBUF_TYPE}, */*", collection=False, resource=r).protobuf]
#: The fields without a number, by Go type. Upstream's protobuf has no kind inside a StatefulSet's claim templates
#: either. The published schema has the node's field, but the Go types that the numbers come from do not.
WITHOUT_NUMBER = {"v1.PersistentVolumeClaim": ("apiVersion", "kind"), "v1.NodeSystemInfo": ("runningInUserNamespace",)}
SAMPLES = {
    "string": ["", "a", "é\n\0" * 50],
    "boolean": [False, True],
    "quantity": ["0", "1500m", "64Mi"],
    "time": ["1970-01-01T00:00:00Z", "1969-12-31T23:59:59Z", "9999-12-31T23:59:59Z"],
    "microtime": ["1969-12-31T23:59:59.250000Z", "2026-01-02T03:04:05.000006Z"],
    "intstr": [0, -1, 8080, "", "25%"],
    "bytes": ["", "AP8="],
    "any": [{"f:a": {}}, {"a": [1, None, "é"]}],
}
_LEAF = {"type": "string", "default": "a<b"}
CRD_SCHEMA = {
    **dict.fromkeys(("id", "$schema", "$ref", "description", "type", "format", "title", "pattern"), "é"),
    **dict.fromkeys(("exclusiveMaximum", "exclusiveMinimum", "uniqueItems", "nullable"), True),
    **{bound + what: 0 for bound in ("min", "max") for what in ("Length", "Items", "Properties")},
    **{name: [_LEAF, {}] for name in ("allOf", "oneOf", "anyOf")},
    **{name: {"a": _LEAF} for name in ("patternProperties", "definitions")},
    **{f"x-kubernetes-{name}": True for name in ("preserve-unknown-fields", "embedded-resource", "int-or-string")},
    "x-kubernetes-list-map-keys": ["a"],
    "x-kubernetes-list-type": "map",
    "x-kubernetes-map-type": "atomic",
    "x-kubernetes-validations": [{"rule": "self > 0", "optionalOldSelf": False}],
    "default": False,
    "example": {"a": [1, None]},
    "enum": [0, "", None, {"a": 1.5}],
    "maximum": 1e300,
    "minimum": 0,
    "multipleOf": -0.25,
    "required": ["a"],
    "not": {"not": _LEAF},
    "items": _LEAF,
    "additionalProperties": _LEAF,
    "additionalItems": False,
    "dependencies": {"a": ["b"], "b": _LEAF},
    "externalDocs": {"url": "a"},
    "properties": {
        "a": {"items": [_LEAF], "additionalProperties": True},
        "b": {"items": {}, "additionalProperties": {}},
    },
}


def sample(schema, rng, nulls):
    """Return a value with every field of the schema. ``nulls`` is the share of the values below it that are null."""

    def child(inner):
        return None if rng.random() < nulls else sample(inner, rng, nulls)

    if schema.go == "v1.JSONSchemaProps":  # it contains itself
        return CRD_SCHEMA
    if schema.kind == "object":
        skipped = WITHOUT_NUMBER.get(schema.go, ())
        return {name: child(field.schema) for name, field in schema.fields.items() if name not in skipped}
    if schema.kind == "list":
        return [child(schema.element) for _ in range(2 if schema.element.kind != "object" else 1)]
    if schema.kind == "map":
        return {key: child(schema.element) for key in ("", "key")}
    if schema.kind == "integer":
        return rng.choice([0, 1, 300, -1, 2 ** (schema.bits - 1) - 1, -(2 ** (schema.bits - 1))])
    return rng.choice(SAMPLES[schema.kind])


def stored(resource, seed, nulls=0.0):
    schema = schema_for(resource)
    obj, _ = decode(schema, sample(schema, random.Random(seed), nulls))
    return {**obj, "apiVersion": resource.api_version, "kind": resource.kind}
