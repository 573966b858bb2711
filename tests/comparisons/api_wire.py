"""Encodes requests and decodes responses and watch streams, in JSON, YAML and protobuf."""

from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Any

import aiohttp
import orjson
import yaml

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.encoding.gojson import escape_like_go
from minik8s.apiserver.protobuf import MEDIA_TYPE, decode
from minik8s.apiserver.protobuf.encode import encode_body

JSON = "application/json"
MEDIA_TYPES = {"json": JSON, "yaml": "application/yaml", "protobuf": MEDIA_TYPE}
WEBSOCKET = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
}
#: Scripts and transcripts have the first in place of the second, which is long enough for a response to be compressed.
LARGE = "<large>"
LARGE_TEXT = "0123456789" * 14_000


class _Loader(yaml.CSafeLoader):
    """Leaves timestamps as strings."""


_Loader.add_constructor("tag:yaml.org,2002:timestamp", _Loader.construct_yaml_str)


def accept_header(form: str, *, is_list: bool, is_custom: bool) -> str:
    if form in ("table", "metadata", "protobuf-metadata"):
        kind = "Table" if form == "table" else "PartialObjectMetadata" + "List" * is_list
        return f"{MEDIA_TYPE if form.startswith('protobuf') else JSON};as={kind};g=meta.k8s.io;v=v1"
    return f"{MEDIA_TYPE}, {JSON}" if form == "protobuf" and is_custom else MEDIA_TYPES[form]


def encoded(body: Any, form: str) -> bytes:
    if form == "protobuf":
        return encode_body(body)
    if form == "yaml":
        return yaml.dump(body, Dumper=yaml.CSafeDumper).encode()
    return escape_like_go(orjson.dumps(body))  # else an apply, which is YAML, would take U+2028 for a line break


def without_zeros(value: Any) -> Any:
    """Drop zero values. Upstream's protobuf has one for every field that is not a pointer, and ours leaves them out."""
    if isinstance(value, list):
        return [without_zeros(item) for item in value]
    if isinstance(value, dict):
        inner = {key: each if key == "fieldsV1" else without_zeros(each) for key, each in value.items()}
        return {key: each for key, each in inner.items() if each}
    return value


def decoded(raw: bytes, media_type: str) -> Any:
    if not raw:
        return {}
    if media_type == MEDIA_TYPE:
        return without_zeros(decode.decode_body(raw))
    if media_type == MEDIA_TYPES["yaml"]:
        return yaml.load(raw, _Loader)
    with suppress(orjson.JSONDecodeError):
        return orjson.loads(raw)
    return {"text": raw.decode()}


def _sized_fields(message: bytes) -> dict[int, bytes]:
    """Split a protobuf message whose fields all have a length."""
    fields = {}
    stream = iter(message)
    for tag in stream:
        size = 0
        for index, byte in enumerate(stream):
            size |= (byte & 0x7F) << 7 * index
            if byte < 0x80:
                break
        fields[tag >> 3] = bytes(byte for _, byte in zip(range(size), stream, strict=False))
    return fields


async def events(response: aiohttp.ClientResponse) -> AsyncIterator[Object]:
    """Yield the events of a watch until the server ends it."""
    content = response.content
    if response.content_type != MEDIA_TYPE:
        async for line in content:
            yield orjson.loads(line)
        return
    while head := await content.read(1):
        size = int.from_bytes(head + await content.readexactly(3), "big")
        event = _sized_fields(await content.readexactly(size))
        yield {"type": event[1].decode(), "object": decoded(_sized_fields(event[2])[1], MEDIA_TYPE)}
