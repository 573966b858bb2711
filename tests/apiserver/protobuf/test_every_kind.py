"""Every field of every built-in kind survives protobuf, and the bytes are valid for the protobuf library."""

import math
import random
import struct

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from minik8s.apimachinery.protowire import wire
from minik8s.apimachinery.resources import RESOURCES
from minik8s.apimachinery.schema import decode, schema_for
from minik8s.apiserver.encoding.gojson import KINDS_WITH_RAW_FIELDS
from minik8s.apiserver.encoding.negotiation import PROTOBUF_TYPE, negotiate
from minik8s.apiserver.protobuf.decode import MAGIC, MalformedBody, _messages, decode_body, fields_of, message_name
from minik8s.apiserver.protobuf.encode import encode_body, envelope
from minik8s.apiserver.storage import Codec
from tests.apiserver.protobuf import test_decode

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


def test_every_built_in_kind_is_served_in_protobuf():
    assert [r.kind for r in RESOURCES if r not in SERVED] == []


@pytest.mark.parametrize("resource", SERVED, ids=lambda r: f"{r.api_version}/{r.kind}")
def test_object_with_every_field_survives_protobuf(resource):
    for seed, nulls in enumerate([0, 0, 0.1, 0.3, 0.5]):
        obj = stored(resource, seed, nulls)
        decoded, unknown = decode(schema_for(resource), decode_body(encode_body(obj)))
        assert (decoded, unknown) == (obj, [])


def test_every_list_has_its_metadata_first_and_its_items_second():
    """``encode_item`` relies on it."""
    kinds = [(r.api_version, r.list_kind) for r in SERVED if r.stored]
    for api_version, kind in [*kinds, ("meta.k8s.io/v1", "PartialObjectMetadataList")]:
        fields = fields_of(message_name(api_version, kind))
        assert {number: field[0] for number, field in fields.items()} == {"1": "metadata", "2": "items"}, kind


def library_pool():
    """Describe the messages to the protobuf library. A map is a list of entries, as on the wire."""
    file = descriptor_pb2.FileDescriptorProto(name="kubernetes.proto")
    field_type = descriptor_pb2.FieldDescriptorProto

    def add(message, name, number, repeated, kind):
        label = field_type.LABEL_REPEATED if repeated else field_type.LABEL_OPTIONAL
        field = message.field.add(name=name, number=number, label=label)
        if "." in kind:
            field.type_name = kind.replace(".", "_")
        else:
            field.type = field_type.Type.Value(f"TYPE_{kind.upper()}")

    for name, fields in _messages().items():
        message = file.message_type.add(name=name.replace(".", "_"))
        for number, (_, label, kind) in fields.items():
            if "." in kind and kind not in _messages():
                continue
            if label == "map":
                entry = file.message_type.add(name=f"{message.name}_{number}")
                add(entry, "key", 1, False, "string")
                add(entry, "value", 2, False, kind)
                kind = f"{name}.{number}"
            add(message, f"field_{number}", int(number), label in ("repeated", "map"), kind)
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return pool


def test_protobuf_library_reads_every_kind_and_writes_the_same_object():
    pool = library_pool()
    for resource in SERVED:
        body = encode_body(stored(resource, seed=1))
        raw = {number: value for number, _, value in wire(body[len(MAGIC) :])}[2]
        name = message_name(resource.api_version, resource.kind).replace(".", "_")
        message = message_factory.GetMessageClass(pool.FindMessageTypeByName(name)).FromString(raw)
        message.DiscardUnknownFields()
        rewritten = body + test_decode.field(2, message.SerializeToString())  # the last occurrence of a field wins
        assert decode_body(rewritten) == decode_body(body), resource.kind


def crd_body(schema):
    """Return the body of a CRD, given the encoded schema of its one version."""
    for number in (1, 4, 7, 2, 2):  # openAPIV3Schema, schema, versions, spec, and the envelope's raw
        schema = test_decode.field(number, schema)
    return envelope("apiextensions.k8s.io/v1", "CustomResourceDefinition") + schema


def nested_items(depth):
    schema = b""
    for _ in range(depth):
        schema = test_decode.field(24, test_decode.field(1, schema))
    return schema


def test_deepest_schema_survives_protobuf():
    crd = decode_body(crd_body(nested_items(190)))
    assert decode_body(encode_body(crd)) == crd


@pytest.mark.parametrize(
    ("schema", "message"),
    [
        (nested_items(201), "exceeded max depth"),
        (nested_items(2000), "exceeded max depth"),
        (b"\x49" + struct.pack("<d", math.nan), "unsupported value"),
        (b"\x49\x00", "unexpected EOF"),
        (b"\x48\x00", "wrong wireType = 0 for field maximum"),
    ],
    ids=["deep", "deeper than the stack", "NaN", "half a number", "an integer for a number"],
)
def test_malformed_schema_is_refused(schema, message):
    with pytest.raises(MalformedBody, match=message):
        decode_body(crd_body(schema))


def test_every_kind_with_a_raw_field_is_known():
    def has_raw_field(message, seen):
        kinds = {kind for _, _, kind in fields_of(message).values()} - seen
        seen |= kinds
        return message.endswith((".RawExtension", ".JSON")) or any(has_raw_field(kind, seen) for kind in kinds)

    kinds = {(r.api_version, r.kind) for r in SERVED}
    assert {kind for kind in kinds if has_raw_field(message_name(*kind), set())} == KINDS_WITH_RAW_FIELDS


def test_revision_that_was_stored_without_escapes_is_served_with_them():
    codec = Codec(next(r for r in RESOURCES if r.kind == "ControllerRevision"))
    value = b'{"kind":"ControllerRevision","apiVersion":"apps/v1","metadata":{"name":"a"},"data":{"run":"a > b"}}'
    assert codec.body(value, 1).endswith(rb'"data":{"run":"a \u003e b"}}')
