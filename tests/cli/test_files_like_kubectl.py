"""``cp`` and ``config`` leave the same files as kubectl.

Each case runs once with each program, on the same tree. The pod is a directory, in which a small server runs the
commands of ``exec``.
"""

import base64
import hashlib
import itertools
import json
import os
import shutil
import stat
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

import pytest
import yaml

from minik8s.cli.__main__ import main
from minik8s.util.host import userfile
from tests.cli.conftest import KUBECTL, NEEDS_KNOWN_KUBECTL
from tests.cli.pairs.running import RunningServer
from tests.cli.pairs.server import without_empty

pytestmark = [NEEDS_KNOWN_KUBECTL, pytest.mark.binary("kubectl")]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self):
        path, _, query = self.path.partition("?")
        if path.endswith("/exec"):
            self.execute(parse_qs(query))
            return
        code, body = RunningServer().handle("GET", path, {}, "", b"")
        self.send_response_only(code)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def execute(self, query):
        key = self.headers["sec-websocket-key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        self.send_response_only(101)
        self.send_header("connection", "upgrade")
        self.send_header("upgrade", "websocket")
        self.send_header("sec-websocket-accept", base64.b64encode(hashlib.sha1(key.encode()).digest()).decode())
        self.send_header("sec-websocket-protocol", "v5.channel.k8s.io")
        self.end_headers()
        self.wfile.flush()
        messages = iter(self.receive, b"\xff\x00") if "stdin" in query else ()
        stdin = b"".join(message[1:] for message in messages)
        done = subprocess.run(query["command"], input=stdin, capture_output=True, cwd="../pod")
        causes = [{"reason": "ExitCode", "message": str(done.returncode)}]
        failure = {"status": "Failure", "reason": "NonZeroExitCode", "details": {"causes": causes}}
        status = json.dumps(failure if done.returncode else {"status": "Success"}).encode()
        self.send_and_close(((1, done.stdout), (2, done.stderr), (3, status)))

    def send_and_close(self, messages):
        for channel, data in messages:
            length = len(data) + 1
            head = bytes([length]) if length < 126 else b"\x7e" + length.to_bytes(2)
            self.wfile.write(b"\x82" + head + bytes([channel]) + data if data else b"")
        self.wfile.write(b"\x88\x02\x03\xe8")
        self.close_connection = True

    def receive(self):
        """Return the next WebSocket message; empty for a ping."""
        first, second = self.rfile.read(2)
        length = second & 0x7F
        if length >= 126:
            length = int.from_bytes(self.rfile.read(2 if length == 126 else 8))
        mask = itertools.cycle(self.rfile.read(4))
        data = bytes(byte ^ key for byte, key in zip(self.rfile.read(length), mask, strict=False))
        if first & 0x08:
            return b""
        return data if first & 0x80 else data + self.receive()


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """Yield the flags that lead to the server."""
    folder = tmp_path_factory.mktemp("client")
    (folder / "config").touch()
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.01,), daemon=True).start()
        yield [
            f"--server=http://127.0.0.1:{listener.server_port}",
            f"--kubeconfig={folder}/config",
            f"--cache-dir={folder}",
        ]
        listener.shutdown()


def describe(path):
    status = path.lstat()
    if path.is_symlink():
        return f"-> {os.readlink(path)}"
    content = path.read_text() if path.is_file() and status.st_size else ""
    if "apiVersion" in content:
        content = without_empty(yaml.safe_load(content))
    return stat.filemode(status.st_mode), status.st_uid, status.st_gid, path.is_file() and status.st_nlink, content


@pytest.fixture
def outcome(tmp_path, monkeypatch):
    """Return a function that builds the tree, runs a program in ``local``, and returns its success and the tree."""
    root = tmp_path / "tree"

    def run(program, build, words):
        monkeypatch.chdir(tmp_path)
        shutil.rmtree(root, ignore_errors=True)
        for side in ("local", "pod"):
            (root / side).mkdir(parents=True)
            build(root / side)
        monkeypatch.chdir(root / "local")
        words = [word.replace("POD", str(root / "pod")) for word in words]
        if program == "kubectl":
            code = subprocess.run([KUBECTL, *words], capture_output=True).returncode
        else:
            code = main(words) if program == "mk8s" else 1
        return code == 0, {str(path.relative_to(root)): describe(path) for path in root.rglob("*")}

    umask = os.umask(0o022)
    yield run
    os.umask(umask)


# -- cp --


def files(side):
    for name in ("src/empty", "src/sub", "dir/sub", "void"):
        (side / name).mkdir(parents=True)
    for name in ("file", "old", "src/index", "src/sub/deep", "dir/index", "dir/other"):
        (side / name).write_text(f"{name} of {side.name}")
    for name, mode in (("old", 0o600), ("dir", 0o750), ("dir/sub", 0o700), ("dir/index", 0o640)):
        (side / name).chmod(mode)
    for name, target in (("link", "file"), ("src/link", "index"), ("to-dir", "dir")):
        (side / name).symlink_to(target)


DESTINATIONS = ("new", "old", "dir")
PAIRS = [
    *itertools.product(("file", "src", "src/.", "src/", "void", "link", "absent"), DESTINATIONS),
    *itertools.product(("file", "src", "src/."), ("new/", "absent/new", "dir/", "dir/.", "to-dir")),
]
COPIES = [
    *(f"{source} web:{destination}" for source, destination in PAIRS),
    *(f"web:{source} {destination}" for source, destination in PAIRS),
    *("file web:POD/dir", "src/. web:POD/dir", "web:POD/src dir", "web:POD/file old", "web:../pod/src new"),
]
#: Our line -> the line with which kubectl gives the same result; None if we fail and change nothing.
INTENDED = {
    # kubectl fails to download a file into a directory.
    **{f"web:file {directory}": "web:file dir/file" for directory in ("dir", "dir/", "dir/.", "to-dir")},
    # kubectl replaces the file by an empty directory.
    "void web:old": None,
    # kubectl reports success although the source is missing.
    **{f"web:absent {destination}": None for destination in DESTINATIONS},
}


@pytest.mark.long
@pytest.mark.parametrize("line", COPIES)
def test_cp_leaves_the_same_files(outcome, server, line):
    theirs = INTENDED.get(line, line)
    expected = outcome("kubectl", files, ["cp", *server, *theirs.split()]) if theirs else outcome(None, files, [])
    assert outcome("mk8s", files, ["cp", *server, *line.split()]) == expected


def test_download_keeps_a_new_files_mode_and_the_content_of_hard_links(outcome, server):
    def build(side):
        (side / "bin").mkdir()
        (side / "bin/a").write_text("program")
        (side / "bin/a").chmod(0o755)
        os.link(side / "bin/a", side / "bin/b")

    succeeded, tree = outcome("mk8s", build, ["cp", *server, "web:bin", "new"])
    assert succeeded
    assert tree["local/new/a"] == tree["local/new/b"] == ("-rwxr-xr-x", os.getuid(), os.getgid(), 1, "program")


# -- config --


def kubeconfigs(side):
    for name, context in (("shared", "a"), ("linked", "b"), ("locked", "c")):
        contexts = [{"name": context, "context": {"cluster": context}}]
        (side / name).write_text(json.dumps({"apiVersion": "v1", "kind": "Config", "contexts": contexts}))
    (side / "shared").chmod(0o660)
    if os.geteuid() == 0:
        os.chown(side / "shared", 4321, 4321)
    os.link(side / "linked", side / "hard")
    (side / "soft").symlink_to("linked")
    (side / "dangling").symlink_to("created")
    (side / "locked.lock").touch()


@pytest.mark.parametrize(
    ("paths", "line"),
    [
        *((paths, "set-context new --cluster=c") for paths in ("shared", "hard", "soft", "dangling", "locked")),
        *(
            (paths, "set-context new --cluster=c")
            for paths in ("absent", "new/config", "absent:shared", "shared:locked")
        ),
        ("shared:soft", "use-context b"),
        ("shared:soft", "rename-context b c"),
        ("shared:soft", "delete-context b"),
        ("shared:soft", "unset contexts"),
        ("shared:soft", "set contexts.b.namespace shop"),
        ("soft:shared", "set-cluster new --server=https://new.test"),
        ("shared:soft", "set-credentials new --token=t"),
        ("shared:soft", "use-context absent"),
    ],
)
def test_config_leaves_the_same_files(outcome, monkeypatch, paths, line):
    monkeypatch.setenv("KUBECONFIG", paths)
    monkeypatch.setattr(userfile, "_LOCK_TIMEOUT", 0)
    words = ["config", *line.split()]
    assert outcome("mk8s", kubeconfigs, words) == outcome("kubectl", kubeconfigs, words)
