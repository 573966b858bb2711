"""Released ways to encode responses and watch events that the API server no longer uses."""

from collections.abc import AsyncIterator

import orjson

from minik8s.apiserver import response
from minik8s.apiserver.cacher import watcher
from minik8s.apiserver.cacher.entry import Entry
from minik8s.apiserver.encoding.pieces import whole
from minik8s.apiserver.protobuf.encode import encode_body, encode_event


async def encode_events(lines: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Convert a stream of JSON watch events, one per line, to protobuf frames."""
    async for chunk in lines:
        for event in map(orjson.loads, chunk.splitlines()):
            yield encode_event(event["type"], encode_body(event["object"]))


class Response(response.Response):
    def to_protobuf(self) -> None:
        """Re-encode the JSON body as protobuf."""
        self.body = encode_body(orjson.loads(whole(self.body)))
        self.content_type = response.PROTOBUF


class Watcher(watcher.Watcher):
    def put_added(self, entry: Entry) -> None:
        """Queue a synthetic ADDED event for an object that existed when the watch started."""
        self.put(self._representation.event("ADDED", entry.body))
        self._representation = self._representation.following
