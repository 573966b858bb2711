"""Serializes cached objects, lists and watch events as protobuf: the counterpart of ``apiserver.forms``."""

import logging
from collections.abc import Sequence

from minik8s.apimachinery import errors
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.encoding.negotiation import Form
from minik8s.apiserver.encoding.pieces import Pieces
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.forms import bookmark_metadata
from minik8s.apiserver.protobuf.decode import message_name
from minik8s.apiserver.protobuf.encode import encode_body, encode_event, encode_item, envelope, list_head
from minik8s.apiserver.timeslice import sliced
from minik8s.util.preemption import checkpointed

log = logging.getLogger(__name__)


class ProtobufForm:
    """Serializes an endpoint's objects, whole or as ``PartialObjectMetadata``. Each revision of an object is encoded
    once, for all gets, lists and watches of that form.
    """

    is_json = False

    def __init__(self, endpoint: Endpoint, form: Form) -> None:
        self._endpoint = endpoint
        if form.as_kind:
            self._api_version = f"meta.k8s.io/{form.version}"
            self._kind = "PartialObjectMetadata"
        else:
            self._api_version = endpoint.resource.api_version
            self._kind = endpoint.resource.kind
        self.key = ("protobuf", self._api_version)
        self._message = message_name(self._api_version, self._kind)
        self._envelope = envelope(self._api_version, self._kind)
        self._encodings = endpoint.cache.encodings[self.key]

    @property
    def following(self) -> ProtobufForm:
        return self

    def object(self, body: bytes) -> bytes:
        return self._envelope + self._encodings.get(body, self._encode)

    def write_result(self, obj: Object) -> bytes:
        """Encode the response to a write. ``obj`` is in its storage version."""
        item = encode_item(self._message, self._endpoint.to_served(obj))
        if self._encodings:  # others read this form, so a watch event is likely to follow
            codec = self._endpoint.codec
            revision = int(obj["metadata"].get("resourceVersion") or 0)
            self._encodings.offer(codec.body(codec.encode(obj), revision), item)
        return self._envelope + item

    async def list(self, bodies: Sequence[bytes], metadata: Object) -> Pieces:
        items = await sliced(lambda: [self._encodings.get(body, self._encode) for body in checkpointed(bodies)])
        start = envelope(self._api_version, self._kind + "List") + list_head(metadata, sum(map(len, items)))
        return Pieces(start, b"", items, b"")

    def event(self, event_type: str, body: bytes) -> bytes:
        try:
            item = self._encode(body) if event_type == "DELETED" else self._encodings.get(body, self._encode)
            return encode_event(event_type, self._envelope + item)
        except AttributeError, TypeError, ValueError:
            # Only a value written directly to the store can have a wrong type. Raising would stop the watch cache.
            log.exception("a stored %s cannot be encoded as protobuf", self._endpoint.resource.kind)
            error = errors.internal("a stored object cannot be encoded as protobuf; see the API server's log")
            return encode_event("ERROR", encode_body(error.status()))

    def bookmark(self, revision: int, initial_events_end: bool) -> bytes:
        obj = {"metadata": bookmark_metadata(revision, initial_events_end)}
        return encode_event("BOOKMARK", self._envelope + encode_item(self._message, obj))

    def _encode(self, body: bytes) -> bytes:
        return encode_item(self._message, self._endpoint.to_served(self._endpoint.codec.decode_body(body)))
