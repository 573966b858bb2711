"""An in-process extension API server that serves flunders like upstream's sample-apiserver, without a store."""

import base64
import contextlib
import hashlib
import json
import ssl
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from minik8s.apimachinery.meta import Object
from tests.apiserver.harness import Pki

FLUNDER: Object = {"kind": "Flunder", "metadata": {"name": "one", "namespace": "default"}, "spec": {"reference": "a"}}


class Sample:
    """The extension server. ``broken`` replaces every response if set; ``asked`` has the last request's headers by
    path.
    """

    def __init__(self, group: str, pki: Pki, proxy_pki: Pki, host: str) -> None:
        self.group, self.root = group, f"/apis/{group}/v1alpha1"
        self.asked: dict[str, list[tuple[str, str]]] = {}
        self.broken: Callable[[BaseHTTPRequestHandler], None] | None = None
        self.more = threading.Event()
        sample = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self) -> None:
                sample.answer(self)

            do_POST = do_DELETE = do_GET

            def log_message(self, format: str, *args: Any) -> None:
                """Suppress logging; the tests read ``asked``."""

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(proxy_pki.ca))
        tls.verify_mode = ssl.CERT_REQUIRED  # only front proxies may connect
        tls.load_cert_chain(*pki.issue(host, host, server=True, hosts=[host]))
        self.server.socket = tls.wrap_socket(self.server.socket, server_side=True, do_handshake_on_connect=False)
        self.port: int = self.server.server_address[1]
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.more.set()
        self.server.shutdown()
        self.server.server_close()

    def headers(self, path: str, name: str) -> list[str]:
        return [value for key, value in self.asked[path] if key.lower() == name.lower()]

    def answer(self, handler: BaseHTTPRequestHandler) -> None:
        path, _, query = handler.path.partition("?")
        self.asked[path] = list(handler.headers.items())
        with contextlib.suppress(OSError):
            if self.broken is not None:
                handler.close_connection = True
                self.broken(handler)
            elif handler.headers.get("Upgrade"):
                self._echo(handler)
            elif "watch=true" in query:
                self._watch(handler)
            else:
                reply(handler, *self._document(path, handler.headers.get("Accept", "")))

    def _document(self, path: str, accept: str) -> tuple[int, Any]:
        api_version = f"{self.group}/v1alpha1"
        if path == self.root:
            verbs = ["create", "get", "list", "watch"]
            resource = {"name": "flunders", "singularName": "flunder", "namespaced": True, "kind": "Flunder"}
            entries = [{**resource, "verbs": verbs, "shortNames": ["flu"]}]
            return 200, {
                "kind": "APIResourceList",
                "apiVersion": "v1",
                "groupVersion": api_version,
                "resources": entries,
            }
        if path == "/openapi/v3":
            return 200, {"paths": {self.root[1:]: {"serverRelativeURL": f"/openapi/v3{self.root}?hash=1"}}}
        if path == f"/openapi/v3{self.root}":
            return 200, {"openapi": "3.0.0", "info": {"title": "sample", "version": "1"}, "paths": {}}
        if path == "/openapi/v2":
            return 200, {"swagger": "2.0", "info": {"title": "sample", "version": "1"}, "paths": {f"{self.root}/": {}}}
        if not path.endswith("/flunders"):
            return 404, {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}
        if "as=Table" in accept and "application/json" not in accept.split(","):
            text = "only the following media types are accepted: application/json"
            return 406, {"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": text, "code": 406}
        items = [{"apiVersion": api_version, **FLUNDER}]
        return 200, {"kind": "FlunderList", "apiVersion": api_version, "metadata": {}, "items": items}

    def _watch(self, handler: BaseHTTPRequestHandler) -> None:
        """Send one watch event at once, and a second when the test allows it."""
        handler.send_response(200)
        handler.send_header("Content-Type", "application/json")
        handler.send_header("Transfer-Encoding", "chunked")
        handler.end_headers()
        for kind in ("ADDED", "DELETED"):
            event = json.dumps({"type": kind, "object": FLUNDER}).encode() + b"\n"
            handler.wfile.write(b"%x\r\n%b\r\n" % (len(event), event))
            self.more.wait(30)
        handler.wfile.write(b"0\r\n\r\n")

    def _echo(self, handler: BaseHTTPRequestHandler) -> None:
        key = handler.headers["Sec-WebSocket-Key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        accept = base64.b64encode(hashlib.sha1(key.encode()).digest()).decode()
        handler.send_response(101)
        for name, value in (("Upgrade", "websocket"), ("Connection", "Upgrade"), ("Sec-WebSocket-Accept", accept)):
            handler.send_header(name, value)
        handler.end_headers()
        handler.close_connection = True
        handler.wfile.write(handler.rfile.read(5).upper())


def reply(handler: BaseHTTPRequestHandler, status: int, document: Any) -> None:
    body = json.dumps(document).encode()
    handler.send_response(status)
    handler.send_header("Content-Type", "application/json")
    handler.send_header("Content-Length", str(len(body)))
    handler.end_headers()
    handler.wfile.write(body)
