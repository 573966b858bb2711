"""Builds protobuf messages byte by byte."""

from minik8s.net.protowire import encode_varint


def field(number: int, value: bytes | str | int) -> bytes:
    if isinstance(value, int):
        return encode_varint(number << 3) + encode_varint(value)
    data = value.encode() if isinstance(value, str) else value
    return encode_varint(number << 3 | 2) + encode_varint(len(data)) + data


def body(api_version: str, kind: str, raw: bytes) -> bytes:
    meta = field(1, api_version) + field(2, kind)
    return b"k8s\0" + field(1, meta) + field(2, raw) + field(3, "") + field(4, "")


def pair(key: str, value: str) -> bytes:
    return field(1, key) + field(2, value)
