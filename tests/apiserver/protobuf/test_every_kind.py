"""Every field of every built-in kind survives protobuf, and the bytes are valid for the protobuf library."""

import math
import struct

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from minik8s.apimachinery.resources import RESOURCES
from minik8s.apimachinery.schema import decode, schema_for
from minik8s.apiserver.encoding.gojson import KINDS_WITH_RAW_FIELDS
from minik8s.apiserver.protobuf.decode import MAGIC, MalformedBody, _messages, decode_body, fields_of, message_name
from minik8s.apiserver.protobuf.encode import encode_body, envelope
from minik8s.apiserver.storage import Codec
from minik8s.net.protowire import wire
from tests.apiserver.protobuf.samples import SERVED, stored
from tests.apiserver.protobuf.wire import field as wire_field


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
        rewritten = body + wire_field(2, message.SerializeToString())  # the last occurrence of a field wins
        assert decode_body(rewritten) == decode_body(body), resource.kind


def crd_body(schema):
    """Return the body of a CRD, given the encoded schema of its one version."""
    for number in (1, 4, 7, 2, 2):  # openAPIV3Schema, schema, versions, spec, and the envelope's raw
        schema = wire_field(number, schema)
    return envelope("apiextensions.k8s.io/v1", "CustomResourceDefinition") + schema


def nested_items(depth):
    schema = b""
    for _ in range(depth):
        schema = wire_field(24, wire_field(1, schema))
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
