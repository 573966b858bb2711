"""Answers reads as an API server would whose cache is still at an old revision.

Only ``resourceVersion=0`` permits that, and it is what client-go's informers first list with. A streaming list is
always current, so it is refused, as by a server without the WatchList feature; client-go then falls back to a list.
"""

import contextlib
from collections.abc import AsyncGenerator

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.operatorcheck.calls import Call, Reply
from minik8s.operatorcheck.proxy import Forward

_NO_STREAMING = "sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled"


def accepts(call: Call) -> bool:
    """Return whether a read may be answered from an old view, directly or after a fallback."""
    is_read = call.verb in ("get", "list", "watch") and not call.subresource and "continue" not in call.query
    return is_read and (call.query.get("resourceVersion") == "0" or call.flag("sendInitialEvents"))


async def read(call: Call, revision: int, forward: Forward) -> Reply:
    """Answer a read that :func:`accepts` an old view as of ``revision``."""
    if call.flag("sendInitialEvents"):
        return Reply.failure(422, "Invalid", _NO_STREAMING)
    exact = {"resourceVersion": str(revision), "resourceVersionMatch": "Exact", "limit": "", "watch": ""}
    if call.name:
        exact |= {"path": call.path.rpartition("/")[0], "fieldSelector": f"metadata.name={call.name}"}
    listed = await forward(call.with_query(**exact))
    if call.verb == "list" or listed.status != 200:
        return listed

    object_list = listed.json()
    type_fields = {"apiVersion": object_list["apiVersion"], "kind": object_list["kind"].removesuffix("List")}
    objects = [{**type_fields, **item} for item in object_list["items"]]
    if call.verb == "watch":
        watch = await forward(call.with_query(resourceVersion=str(revision)))
        watch.stream = watch.stream and _after_initial_events(objects, watch.stream)
        return watch
    if not objects:
        return Reply.failure(404, "NotFound", f'{call.plural} "{call.name}" not found')
    return Reply(200, body=orjson.dumps(objects[0]))


async def _after_initial_events(objects: list[Object], stream: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
    async with contextlib.aclosing(stream):
        for obj in objects:
            yield orjson.dumps({"type": "ADDED", "object": obj}) + b"\n"
        async for chunk in stream:
            yield chunk
