#!/usr/bin/env python3
"""``web VERSION``: the application of the course, a web server on port 8080. It runs in pods, on the node's Python.

Variables:
  GREETING        what the page says (default: Hello)
  PASSWORD_FILE   a file with a password, whose fingerprint the page shows
  DATA            a folder in which it counts its visits
  BACKEND         a URL whose answer it adds to its own

Paths, each of which answers in JSON after ?json:
  /               the page
  /healthz        fails after a visit to /hang, until the program is restarted
  /ready          fails after a visit to /busy, until one to /idle
  /work           the page, after 20 ms of computing
  /pods           the number of pods in its namespace, which it asks the API server for
"""

import json
import os
import signal
import socket
import socketserver
import sys
import time
import zlib

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


def read(path: str) -> str:
    with open(path) as file:
        return file.read().strip()


def fetch(url: str, *, as_pod: bool = False) -> str:
    """Return the body at a URL, with the pod's credentials if ``as_pod``. Raises OSError."""
    import ssl  # noqa: PLC0415
    import urllib.request  # noqa: PLC0415

    context = ssl.create_default_context(cafile=f"{ACCOUNT}/ca.crt") if as_pod else None
    headers = {"Authorization": f"Bearer {read(f'{ACCOUNT}/token')}"} if as_pod else {}
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with opener.open(urllib.request.Request(url, headers=headers), timeout=3) as response:
        return str(response.read().decode().strip())


def count_visit(folder: str) -> int:
    os.makedirs(folder, exist_ok=True)
    with open(f"{folder}/visits", "a") as file:
        file.write(".")
        return file.tell()


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    version = ""
    password = ""
    is_hung = False
    is_busy = False

    def page(self) -> "dict[str, object]":
        facts: dict[str, object] = {"greeting": os.environ.get("GREETING", "Hello"), "pod": socket.gethostname()}
        facts["version"] = self.version
        if self.password:
            facts["password"] = f"{zlib.crc32(self.password.encode()):08x}"
        if folder := os.environ.get("DATA"):
            facts["visits"] = count_visit(folder)
        if backend := os.environ.get("BACKEND"):
            facts["backend"] = fetch(backend if "://" in backend else f"http://{backend}")
        return facts

    def answer(self, path: str) -> "tuple[int, dict[str, object]]":
        if path in ("/hang", "/busy", "/idle"):
            self.is_hung = self.is_hung or path == "/hang"
            self.is_busy = path == "/busy"
            return 200, {"greeting": "As you wish"}
        if self.is_hung or (self.is_busy and path != "/healthz"):
            return 503, {"greeting": "I hang" if self.is_hung else "I am busy"}
        if path in ("/healthz", "/ready"):
            return 200, {"greeting": "ok"}
        if path == "/pods":
            url = f"https://kubernetes.default.svc/api/v1/namespaces/{read(f'{ACCOUNT}/namespace')}/pods"
            return 200, {"greeting": "Today's report", "pods": len(json.loads(fetch(url, as_pod=True))["items"])}
        if path == "/work":
            end = time.thread_time() + 0.02
            while time.thread_time() < end:
                pass
        return (200, self.page()) if path in ("/", "/work") else (404, {"greeting": "There is no such page"})


class Handler(socketserver.StreamRequestHandler):
    server: Server

    def handle(self) -> None:
        words = self.rfile.readline().decode(errors="replace").split()
        while self.rfile.readline().strip():
            pass
        if len(words) < 2:  # a TCP probe
            return
        path, _, query = words[1].partition("?")
        try:
            status, facts = self.server.answer(path)
        except OSError as error:
            print(f"cannot serve {path}: {error}", flush=True)
            status = 500
            facts = {"greeting": "Sorry, something went wrong"}
        details = ", ".join(f"{name} {value}" for name, value in facts.items() if name not in ("greeting", "backend"))
        text = f"{facts['greeting']} ({details})" if details else str(facts["greeting"])
        text += f"\n<- {facts['backend']}" if "backend" in facts else ""
        body = json.dumps(facts) if query == "json" else text
        self.wfile.write(f"HTTP/1.0 {status} \r\nContent-Type: text/plain; charset=utf-8\r\n\r\n{body}\n".encode())


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    Server.version = sys.argv[1] if sys.argv[1:] else "1"
    if Server.version == "3":
        sys.exit("version 3 cannot start: it was released on a Friday")
    if password_file := os.environ.get("PASSWORD_FILE"):
        try:
            Server.password = read(password_file)
        except OSError as error:
            sys.exit(f"cannot read the password from {password_file}: {error.strerror}")
    with Server(("", 8080), Handler) as server:
        print(
            f"version {Server.version} is listening on port 8080, for /, /healthz, /ready, /work and /pods", flush=True
        )
        server.serve_forever(poll_interval=3600)


if __name__ == "__main__":
    main()
