"""The Kubernetes protobuf encoding (``application/vnd.kubernetes.protobuf``), in which newer kubectl versions create
objects.

A request body is decoded to the value that JSON would give, and then takes the same path. Responses are JSON unless
the client accepts only protobuf. ``fields.json.gz`` holds the field numbers. Upstream:
``k8s.io/apimachinery/pkg/runtime/serializer/protobuf``.
"""

from minik8s.apiserver.protobuf.decode import MEDIA_TYPE, MalformedBody, decode_body

__all__ = ["MEDIA_TYPE", "MalformedBody", "decode_body"]
