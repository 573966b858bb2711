"""A package index on loopback, and a checkout that has the launcher and the installer but only a stub of the rest."""

import hashlib
import io
import json
import os
import shutil
import subprocess
import sys
import threading
import zipfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from minik8s.apiserver.openapi import descriptions
from minik8s.installer import lock
from tests.conftest import REPOSITORY
from tests.installer import renew

#: Records its call. It waits while the file ``hold`` exists, and can fetch a Python if ``python`` exists.
UV = """#!/bin/sh
[ "$1" != --version ] || { echo uv 0.99.0; exit; }
[ "$1" != python ] || { [ -e "$CALLS/python" ] && { [ "$2" = install ] || echo "$CALLS/python"; }; exit; }
names=
while read -r pin || [ -n "$pin" ]; do names="$names ${pin%%==*}"; done
echo "$*$names index=${UV_INDEX_URL-}" >> "$CALLS/uv"
while [ -e "$CALLS/hold" ]; do sleep 0.05; done
"""
_COPIED = (
    "mk8s", "minik8s/__init__.py", "minik8s/checkout.py", "minik8s/installer/*.py",
    "minik8s/util/optional.py", "apiserver/openapi/descriptions.py",
)  # fmt: skip
_WRITTEN = {
    "cli/__main__.py": """
import sys
from minik8s.util import optional
if sys.argv[1] == "needs" and (failure := optional.install_extra(sys.argv[2])):
    sys.exit(failure)
print("ran", *sys.argv[1:], "in", sys.prefix)
""",
    "pyproject.toml": """
[project]
version = "1.2"
dependencies = ["tiny"]
optional-dependencies = {docker = ["whale"], dashboard = ["page"], dev = ["whale", "tools"]}
scripts = {mk8s = "minik8s.cli.__main__:main"}
entry-points = {pytest11 = {minik8s = "minik8s.testing.plugin"}}
""",
}


def wheel(name, version, files):
    info = f"{name}-{version}.dist-info"
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for path, text in files.items():
            archive.writestr(path, text)
        archive.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
        archive.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        archive.writestr(f"{info}/LICENSE", "Apache")
        archive.writestr(f"{info}/RECORD", "")
    return content.getvalue()


class Index(ThreadingHTTPServer):
    """Serves ``pages`` by path, also when it is asked as a proxy, and records each target and Authorization header."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.requests = []
        self.pages = {}
        #: By ``name==version``.
        self.hashes = {}
        schemas = json.dumps({"$defs": {"Pod": {"description": "A pod."}}})
        self.add("uv", "0.9.0", {"uv-0.9.0.data/scripts/uv": UV})
        for name in ("tiny", "whale", "page", "tools", "pip"):
            self.add(name, "1.0", {f"{name}.py": ""})
        self.add("kubernetes_validate", descriptions.VERSION[1:], {descriptions._SCHEMAS: schemas})

    def add(self, name, version, files):
        file = f"{name}-{version}-py3-none-any.whl"
        content = self.pages[f"/files/{file}"] = wheel(name, version, files)
        link = f'<a href="../../files/{file}#sha256={hashlib.sha256(content).hexdigest()}">{file}</a>'
        self.hashes[f"{name.replace('_', '-')}=={version}"] = [f"sha256:{hashlib.sha256(content).hexdigest()}"]
        page = f"/simple/{name.replace('_', '-')}/"
        self.pages[page] = self.pages.get(page, b"") + link.encode()


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append((self.path, self.headers["Authorization"]))
        content = self.server.pages.get(urlsplit(self.path).path, b"")
        self.send_response(200 if content else 404)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        pass


@pytest.fixture
def index():
    with Index() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


class Clone:
    """The checkout in ``path``, with a PATH that holds Python and a few tools, and pip pointed at ``index``."""

    def __init__(self, root: Path, index: Index, python: str = sys._base_executable) -> None:
        self.root = root
        self.path = root / "my clone"
        self.bin = root / "bin"
        files = {path.relative_to(REPOSITORY): path.read_text() for name in _COPIED for path in REPOSITORY.glob(name)}
        for name, text in (files | _WRITTEN).items():
            (self.path / name).parent.mkdir(parents=True, exist_ok=True)
            (self.path / name).write_text(text)
        (self.path / "mk8s").chmod(0o755)
        ranges = lock.ranges(self.path)
        pins = {group: [f"{name}==1.0" for name in names] for group, names in ranges.items()} | {"uv": ["uv==0.9.0"]}
        pins["dev"].append(f"{descriptions.PACKAGE}=={descriptions.VERSION[1:]}")
        tables = {"ranges": ranges, "pins": pins, "hashes": index.hashes}
        (self.path / lock.FILE).write_text("".join(renew._table(name, rows) for name, rows in tables.items()))
        self.bin.mkdir()
        (self.bin / "python3").symlink_to(python)
        for name in ("sh", "readlink", "cmp", "rm", "sleep", "uname"):
            (self.bin / name).symlink_to(shutil.which(name))
        self.environment = {
            "PATH": str(self.bin),
            "HOME": str(root / "home"),
            "CALLS": str(root),
            "PIP_CONFIG_FILE": os.devnull,
            "PIP_INDEX_URL": f"http://{index.address}/simple",
            "PIP_TIMEOUT": "300",
        }

    def tool(self, name, text):
        (self.bin / name).unlink(missing_ok=True)
        (self.bin / name).write_text(text)
        (self.bin / name).chmod(0o755)

    def start(self, *arguments, launcher=None, **options):
        options = {"cwd": self.root, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True, **options}
        return subprocess.Popen([launcher or self.path / "mk8s", *arguments], env=self.environment, **options)

    def run(self, *arguments, code=0, **options):
        """Return stdout and stderr, after checking the exit code."""
        process = self.start(*arguments, **options)
        stdout, stderr = process.communicate()
        assert process.returncode == code, stderr
        return stdout, stderr

    def uv_calls(self):
        return (self.root / "uv").read_text().splitlines() if (self.root / "uv").exists() else []

    def installed(self):
        """Return the requirements of each call of uv."""
        return [call.rpartition(" pip ")[2].partition(" index=")[0] for call in self.uv_calls()]


@pytest.fixture
def clone(tmp_path, index):
    return Clone(tmp_path, index)
