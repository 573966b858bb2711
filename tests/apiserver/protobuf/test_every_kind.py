"""Every field of every built-in kind survives protobuf, and the bytes are valid for the protobuf library."""

import random

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from minik8s.apimachinery.protowire import wire
from minik8s.apimachinery.resources import RESOURCES
from minik8s.apimachinery.schema import decode, schema_for
from minik8s.apiserver.negotiation import PROTOBUF_TYPE, negotiate
from minik8s.apiserver.protobuf.decode import MAGIC, _messages, decode_body, fields_of, message_name
from minik8s.apiserver.protobuf.encode import encode_body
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


def sample(schema, rng, nulls):
    """Return a value with every field of the schema. ``nulls`` is the share of the values below it that are null."""

    def child(inner):
        return None if rng.random() < nulls else sample(inner, rng, nulls)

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


def test_only_two_built_in_kinds_are_served_without_protobuf():
    assert {r.kind for r in RESOURCES if r not in SERVED} == {"CustomResourceDefinition", "APIService"}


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
        for number, (field, label, kind) in fields.items():
            if "." in kind and kind not in _messages():
                continue
            if label == "map":
                entry = file.message_type.add(name=f"{message.name}_{number}")
                add(entry, "key", 1, False, "string")
                add(entry, "value", 2, False, kind)
                kind = f"{name}.{number}"
            add(message, field, int(number), label in ("repeated", "map"), kind)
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
