"""Converts a JSON watch to protobuf on its way out, for filters that must read its events."""

from collections.abc import MutableMapping
from typing import Any

import orjson

from minik8s.apiserver.protobuf.encode import encode_body, encode_event
from minik8s.apiserver.request import Send
from minik8s.apiserver.response import PROTOBUF

_CONTENT_TYPE = (b"content-type", PROTOBUF + b";stream=watch")


def sending_protobuf(send: Send) -> Send:
    """Wrap the ASGI ``send`` of a watch. Each message's body must consist of whole lines."""

    async def convert(message: MutableMapping[str, Any]) -> None:
        if message["type"] == "http.response.start":
            headers = [header for header in message["headers"] if header[0] != b"content-type"]
            await send({**message, "headers": [*headers, _CONTENT_TYPE]})
        else:
            events = map(orjson.loads, message["body"].splitlines())
            frames = [encode_event(event["type"], encode_body(event["object"])) for event in events]
            await send({**message, "body": b"".join(frames)})

    return convert
