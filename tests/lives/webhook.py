"""The program of a pod that admits every request."""

import http.server
import json
import os
import signal
import ssl


class Allow(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": True}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("/tls/hook.crt", "/tls/hook.key")
    server = http.server.ThreadingHTTPServer(("", 8443), Allow)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()
