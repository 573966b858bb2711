"""Reads protobuf responses as client-go does."""

import contextlib

from minik8s.apiserver.protobuf import MEDIA_TYPE, decode_body
from minik8s.net.protowire import wire

#: The Accept headers of client-go's typed clients and of its metadata client.
TYPED = {"accept": f"{MEDIA_TYPE},application/json"}


def metadata_only(kind="PartialObjectMetadata"):
    form = f"as={kind};g=meta.k8s.io;v=v1"
    return {"accept": f"{MEDIA_TYPE};{form},application/json;{form},application/json"}


def decoded(response, code=200):
    assert (response.status_code, response.headers["content-type"]) == (code, MEDIA_TYPE), response.content
    return decode_body(response.content)


def decode_event(frame):
    """Return the type and the object of a watch event's frame."""
    assert int.from_bytes(frame[:4], "big") == len(frame) - 4
    fields = {number: value for number, _, value in wire(frame[4:])}
    ((_, _, body),) = wire(fields[2])
    return fields[1].decode(), decode_body(body)


@contextlib.asynccontextmanager
async def watching(api, path, headers=TYPED, **params):
    """Open a watch, and yield an iterator over the types and objects of its events."""

    async def events(response):
        data = b""
        async for chunk in response.aiter_bytes():
            data += chunk
            while len(data) >= (size := 4 + int.from_bytes(data[:4], "big")):
                yield decode_event(data[:size])
                data = data[size:]
        assert not data, "the watch ended inside an event"

    async with api.http.stream("GET", path, params={"watch": "true", **params}, headers=headers) as response:
        assert response.headers["content-type"] == f"{MEDIA_TYPE};stream=watch"
        async with contextlib.aclosing(events(response)) as iterator:
            yield iterator


STREAMING_LIST = {"sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan", "allowWatchBookmarks": "true"}
