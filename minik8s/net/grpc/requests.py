"""Parse the headers of a gRPC request: method, timeout and metadata."""

from collections.abc import Mapping
from types import MappingProxyType

from minik8s.net.grpc.status import parse_timeout
from minik8s.net.http2.headers import Headers

# RFC 9113, 8.2.2: connection-specific headers make a request malformed.
_CONNECTION_HEADERS = frozenset({"connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"})
_GRPC_SUBTYPES = ("application/grpc+", "application/grpc;")
_PSEUDO = frozenset({":method", ":scheme", ":path", ":authority"})
_RESERVED = frozenset({"content-type", "te", "user-agent", "grpc-timeout", "grpc-encoding", "grpc-accept-encoding"})


class RequestHead:
    """Parsed request headers. Instances are cached, so do not mutate them. ``malformed`` describes any HTTP/2
    violation.
    """

    __slots__ = (
        "authority",
        "content_type",
        "encoding",
        "http_method",
        "malformed",
        "metadata",
        "path",
        "timeout",
        "timeout_text",
    )

    def __init__(self, headers: Headers) -> None:
        pseudo: dict[str, str] = {}
        fields: dict[str, str] = {}
        self.malformed = ""
        for name, value in headers:
            if name.startswith(":"):
                if name not in _PSEUDO or name in pseudo or fields:
                    self.malformed = f"a misplaced or unknown {name}"
                pseudo[name] = value
            elif name in _CONNECTION_HEADERS or name != name.lower() or (name == "te" and value != "trailers"):
                self.malformed = f"the header {name}: {value}"
            else:
                fields[name] = f"{fields[name]},{value}" if name in fields else value
        is_complete = ":method" in pseudo and ":scheme" in pseudo and pseudo.get(":path")
        if not self.malformed and not is_complete:
            self.malformed = "no method, scheme or path"
        self.http_method = pseudo.get(":method", "")
        self.path = pseudo.get(":path", "")
        self.authority = pseudo.get(":authority", "")
        self.content_type = fields.get("content-type", "")
        self.encoding = fields.get("grpc-encoding", "identity")
        self.timeout_text = fields.get("grpc-timeout")
        self.timeout = parse_timeout(self.timeout_text) if self.timeout_text is not None else None
        self.metadata: Mapping[str, str] = MappingProxyType({k: v for k, v in fields.items() if k not in _RESERVED})

    @property
    def is_grpc(self) -> bool:
        return self.content_type == "application/grpc" or self.content_type.startswith(_GRPC_SUBTYPES)
