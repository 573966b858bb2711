"""A pytest plugin that gives the whole suite a stand-in home, whose current context is a recording server.

The server stands for a developer's production cluster. The run fails if it gets a request.
"""

import contextlib
import json
import os
import tempfile
import threading
from collections.abc import Generator, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from minik8s.kubeclient.config.environment import OTHER_CLUSTER_VARIABLES
from minik8s.util.host import roots

_server: pytest.StashKey[RecordingServer] = pytest.StashKey()


class RecordingServer(ThreadingHTTPServer):
    """Answers every request with 403, and lists it in ``requests``."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.requests: list[str] = []
        self.url = f"http://127.0.0.1:{self.server_port}"

    def write_kubeconfig(self, path: Path, name: str = "production") -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(self.kubeconfig(name)))

    def kubeconfig(self, name: str = "production") -> dict:
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": name,
            "clusters": [{"name": name, "cluster": {"server": self.url}}],
            "users": [{"name": name, "user": {}}],
            "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
        }


class _Handler(BaseHTTPRequestHandler):
    server: RecordingServer

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append(f"{self.command} {self.path} by {self.headers.get('User-Agent')}")
        self.send_error(403)

    do_DELETE = do_PATCH = do_POST = do_PUT = do_GET

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def recording_server() -> Iterator[RecordingServer]:
    with RecordingServer() as server:
        threading.Thread(target=server.serve_forever, args=(0.2,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def pytest_configure(config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):  # it has inherited the home
        return
    stack = contextlib.ExitStack()
    config.add_cleanup(stack.close)
    # The path is short, for those of sockets.
    home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="h", dir="/tmp", ignore_cleanup_errors=True)))
    with contextlib.suppress(OSError):
        for entry in Path.home().glob(".*"):  # caches, and the settings of pip, git and Docker
            if entry.name not in (".kube", ".mk8s"):
                (home / entry.name).symlink_to(entry)
    config.stash[_server] = stack.enter_context(recording_server())
    config.stash[_server].write_kubeconfig(home / ".kube/config")
    patch = stack.enter_context(pytest.MonkeyPatch.context())
    patch.setenv("HOME", str(home))
    for name in ("KUBECONFIG", "MK8S_HOME", "SUDO_UID", *OTHER_CLUSTER_VARIABLES):
        patch.delenv(name, raising=False)
    roots.record(str(home / ".mk8s"))  # as the first test that starts a cluster would


@pytest.hookimpl(wrapper=True)
def pytest_collection_finish() -> Generator[None]:
    """Take the protection of our own plugin from the tests without a cluster, which must be safe when run alone."""
    before = {name: os.environ.get(name) for name in ("KUBECONFIG", "MK8S_HOME", "KUBECACHEDIR")}
    yield
    for name, value in before.items():
        os.environ.pop(name, None)
        os.environ.update({name: value} if value else {})


def pytest_sessionfinish(session: pytest.Session) -> None:
    server = session.config.stash.get(_server, None)
    if server and server.requests:
        print("\nThe developer's own cluster would have received:", *server.requests[:50], sep="\n  ")
        session.exitstatus = pytest.ExitCode.TESTS_FAILED
