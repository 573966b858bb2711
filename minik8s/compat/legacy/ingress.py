"""The callbacks by which earlier releases were given a head piece by piece. The proxy's own parser needs none."""

from minik8s.addons.ingress._parser import Parser
from minik8s.addons.ingress.heads import Head


class HeadCallbacks:
    """Changes the head that a connection's ``on_headers_complete`` will find."""

    _parser: Parser

    def on_message_begin(self) -> None:
        self._parser.head = Head()

    def on_header(self, name: bytes, value: bytes) -> None:
        self._parser.head.add(name, value)

    def on_url(self, url: bytes) -> None:
        method, _, version = (self._parser.start_line or b"GET / HTTP/1.1").split()
        self._parser.start_line = b" ".join((method, url, version))

    def on_status(self, reason: bytes) -> None:
        version, status, *_ = (self._parser.start_line or b"HTTP/1.1 200").split()
        self._parser.start_line = b" ".join((version, status, reason))
