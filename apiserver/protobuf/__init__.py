"""The Kubernetes protobuf encoding (``application/vnd.kubernetes.protobuf``), which client-go prefers for built-in
kinds.

A request body is decoded to the value that JSON would give, and then takes the same path. Objects are cached as
JSON; ``handlers.protobufform`` encodes each revision once for the clients that prefer protobuf.
``fields.json.gz`` holds the field numbers. Upstream: ``k8s.io/apimachinery/pkg/runtime/serializer/protobuf``.
"""

from minik8s.apiserver.protobuf.decode import MEDIA_TYPE, MalformedBody, decode_body

__all__ = ["MEDIA_TYPE", "MalformedBody", "decode_body"]
