"""Decoding of protobuf bodies, as a Go client writes them, to their JSON form."""

import random

import pytest

from minik8s.apiserver.protobuf import MalformedBody, decode_body
from minik8s.net.protowire import encode_varint
from tests.apiserver.protobuf.wire import body, field, pair


def test_config_map_with_labels_and_data_is_decoded() -> None:
    metadata = field(1, "a") + field(3, "ns") + field(8, b"") + field(11, pair("app", "web"))
    raw = field(1, metadata) + field(2, pair("x", "1")) + field(3, pair("b", "\x01")) + field(4, 1)
    assert decode_body(body("v1", "ConfigMap", raw)) == {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "a", "namespace": "ns", "creationTimestamp": None, "labels": {"app": "web"}},
        "data": {"x": "1"},
        "binaryData": {"b": "AQ=="},
        "immutable": True,
    }


def test_embedded_structs_times_and_int_or_string_take_their_json_form() -> None:
    port = field(1, "http") + field(3, 80) + field(4, field(1, 1) + field(3, "web")) + field(5, 0)
    numbered = field(3, 81) + field(4, field(1, 0) + field(2, 8080))
    raw = field(1, field(8, field(1, 1_700_000_000))) + field(2, field(1, port) + field(1, numbered))
    service = decode_body(body("v1", "Service", raw))
    assert service["metadata"]["creationTimestamp"] == "2023-11-14T22:13:20Z"
    assert [p["targetPort"] for p in service["spec"]["ports"]] == ["web", 8080]
    volume = field(1, "v") + field(2, field(19, field(1, field(1, "settings"))))
    pod = decode_body(body("v1", "Pod", field(2, field(1, volume))))
    assert pod["spec"]["volumes"] == [{"name": "v", "configMap": {"name": "settings"}}]


def test_decoded_timestamps_have_four_digit_years() -> None:
    """Upstream's conformance test of leases writes a time in the year 1."""
    renewed = field(2, field(4, field(1, -62_135_596_770)))
    lease = decode_body(body("coordination.k8s.io/v1", "Lease", renewed))
    assert lease["spec"]["renewTime"] == "0001-01-01T00:00:30.000000Z"


def test_negative_numbers_are_decoded_and_unknown_fields_skipped() -> None:
    deployment = decode_body(body("apps/v1", "Deployment", field(2, field(1, -1)) + field(99, "new") + field(98, 7)))
    assert deployment["spec"] == {"replicas": -1}


@pytest.mark.parametrize(
    "raw",
    [b"", b"{}", b"k8s\0\xff", body("v1", "Nothing", b""), body("v1", "Pod", b"\x0a\x05a"), body("v1", "Pod", b"\x0b")],
)
def test_invalid_protobuf_raises_malformed_body(raw: bytes) -> None:
    with pytest.raises(MalformedBody):
        decode_body(raw)


def test_randomly_corrupted_protobuf_never_crashes_the_decoder() -> None:
    random_ = random.Random(5)
    good = body("v1", "Pod", field(1, field(1, "p") + field(11, pair("a", "b"))) + field(2, field(2, field(1, "c"))))
    for _ in range(3000):
        data = bytearray(good)
        for _ in range(random_.randrange(1, 4)):
            data[random_.randrange(4, len(data))] = random_.randrange(256)
        try:
            decode_body(bytes(data))
        except MalformedBody:
            continue


def test_every_protobuf_field_maps_to_its_json_name() -> None:
    import gzip
    from pathlib import Path

    import orjson

    from minik8s.apimachinery.schema import definition
    from minik8s.apiserver import protobuf

    packed = Path(protobuf.__file__).with_name("fields.json.gz").read_bytes()
    unknown = []
    for message, fields in orjson.loads(gzip.decompress(packed)).items():
        try:
            schema = definition("io.k8s." + message.removeprefix("k8s.io."))
        except KeyError:
            continue  # of a kind that is not served
        if schema.kind == "object":
            known = {*schema.fields, *schema.off}
            unknown += [(message, f[0]) for f in fields.values() if f[1] != "inline" and f[0] not in known]
    assert unknown == []


def test_eviction_of_the_old_api_version_is_decoded():
    eviction = decode_body(body("policy/v1beta1", "Eviction", field(1, field(1, "web"))))
    assert eviction == {"apiVersion": "policy/v1beta1", "kind": "Eviction", "metadata": {"name": "web"}}


@pytest.mark.parametrize(
    ("raw", "message"),
    [
        (field(1, 7), "wrong wireType = 0 for field metadata"),
        (field(1, field(7, "text")), "wrong wireType = 2 for field generation"),
        (field(1, field(1, b"\xff")), "can't decode byte 0xff"),
        (field(1, field(11, field(1, b"\xff"))), "can't decode byte 0xff"),
        (field(2, field(1, 2**31)), "integer overflow"),
        (field(1, field(1, "name"))[:-1], "unexpected EOF"),
        (field(99, "unknown")[:-1], "unexpected EOF"),
    ],
)
def test_wrong_value_is_an_error_and_not_skipped(raw, message):
    with pytest.raises(MalformedBody, match=message):
        decode_body(body("apps/v1", "Deployment", raw))


def test_packed_and_unpacked_integers_are_the_same_list():
    groups = field(4, 1) + field(4, encode_varint(2) + encode_varint(300))
    pod = decode_body(body("v1", "Pod", field(2, field(14, groups))))
    assert pod["spec"]["securityContext"]["supplementalGroups"] == [1, 2, 300]


def test_delete_options_may_name_any_group_but_objects_may_not():
    assert decode_body(body("example.com/v1", "DeleteOptions", field(1, 0)))["gracePeriodSeconds"] == 0
    for api_version, kind in [("apps.example.com/v1", "Deployment"), ("example.com/v1", "Status"), ("v1", "Time")]:
        with pytest.raises(MalformedBody, match="no kind"):
            decode_body(body(api_version, kind, b""))
