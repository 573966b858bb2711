"""A mock Docker Hub: a registry that wants a token, the token service, and a CDN to which blobs are redirected.

Usage: ``hub.py DIRECTORY``. It runs in the guest, on the standard library alone, and tells the three by ``Host``.
"""

import hashlib
import json
import re
import ssl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

AUTH, CDN = "auth.docker.io", "production.cloudflare.docker.com"
SERVICE = "registry.docker.io"
ROUTE = re.compile(r"/v2/(?P<repository>[a-z0-9/]+)/(?P<kind>manifests|blobs)/(?P<reference>\w[\w.:-]*)")


class Hub(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    directory: Path

    def do_GET(self):
        url, host = urlsplit(self.path), self.headers["Host"].removesuffix(":443")
        if host == AUTH:
            self.token(parse_qs(url.query))
        elif host == CDN and "Authorization" in self.headers:
            self.error(400, "UNSUPPORTED", "a signed URL takes no Authorization header")
        elif host == CDN:
            self.reply(200, (self.directory / "blobs" / Path(url.path).name).read_bytes())
        else:
            self.registry(ROUTE.fullmatch(url.path))

    do_HEAD = do_GET

    def token(self, query):
        if query.get("service") != [SERVICE]:
            return self.error(400, "UNSUPPORTED", "unknown service")
        token = "+".join(query.get("scope", ["none"]))
        return self.reply(200, json.dumps({"token": token, "access_token": token, "expires_in": 300}).encode())

    def registry(self, route):
        scope = f"repository:{route['repository']}:pull" if route else ""
        if not route or scope not in self.headers.get("Authorization", "").removeprefix("Bearer ").split("+"):
            challenge = f'Bearer realm="https://{AUTH}/token",service="{SERVICE}"' + (scope and f',scope="{scope}"')
            return self.error(401, "UNAUTHORIZED", "authentication required", {"WWW-Authenticate": challenge})
        reference = route["reference"]
        path = self.directory / ("blobs" if ":" in reference else f"tags/{route['repository']}") / reference
        if not path.is_file():
            return self.error(404, "MANIFEST_UNKNOWN", "manifest unknown")
        if route["kind"] == "blobs":
            return self.reply(307, b"", {"Location": f"https://{CDN}/registry-v2/{reference}?signature=mock"})
        body = path.read_bytes()
        digest = f"sha256:{hashlib.sha256(body).hexdigest()}"
        return self.reply(200, body, {"Content-Type": json.loads(body)["mediaType"], "Docker-Content-Digest": digest})

    def error(self, status, code, message, headers=None):
        body = json.dumps({"errors": [{"code": code, "message": message}]}).encode()
        self.reply(status, body, {"Content-Type": "application/json", **(headers or {})})

    def reply(self, status, body, headers=None):
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)


if __name__ == "__main__":
    Hub.directory = Path(sys.argv[1])
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("/etc/hub/hub.crt", "/etc/hub/hub.key")
    server = ThreadingHTTPServer(("", 443), Hub)
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.serve_forever()
