"""What a life's user has besides today's minik8s: Docker, an etcd, a registry, and the previous release."""

import fcntl
import http.server
import shutil
import socket
import subprocess
import threading

from minik8s.checkout import ROOT
from tests.e2e import clone
from tests.kubelet.images.registry_server import FakeRegistry, build, tar_of
from tests.lives.features import EXTERNAL_ETCD
from tests.lives.machines import FOLDER
from tests.waiting import eventually

PREVIOUS = ROOT / "build" / f"release-{clone.PREVIOUS_RELEASE[:9]}"


def provide_previous_release():
    """Check it out once, for all lives. Call this outside a sandbox."""
    PREVIOUS.parent.mkdir(exist_ok=True)
    with PREVIOUS.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (PREVIOUS / ".venv/.mk8s-root").exists():
            clone.require_previous_release()
            shutil.rmtree(PREVIOUS, ignore_errors=True)
            PREVIOUS.mkdir()
            clone.Clone(PREVIOUS).check_out_previous_release()
            shutil.rmtree(PREVIOUS / "tests")
            subprocess.run([PREVIOUS / "mk8s", "--help"], capture_output=True, check=True)


def _start(machine, name, *arguments):
    with (FOLDER / f"{name}.log").open("w") as log:
        subprocess.Popen([*machine.enter, name, *arguments], env=machine.environment, stdout=log, stderr=log)


def start_docker(machine):
    (FOLDER / "daemon.json").write_text("{}")
    _start(machine, "dockerd", f"--data-root={FOLDER}/docker", f"--config-file={FOLDER}/daemon.json")
    ping = [*machine.enter, "curl", "--fail", "--unix-socket", "/run/docker.sock", "localhost/_ping"]
    eventually(lambda: not subprocess.run(ping, capture_output=True).returncode, "dockerd answers", 120, interval=0.2)


def start_etcd(machine):
    urls = [f"--{kind}-client-urls={EXTERNAL_ETCD}" for kind in ("listen", "advertise")]
    _start(machine, "etcd", f"--data-dir={FOLDER}/etcd", "--listen-peer-urls=http://127.0.0.1:12380", *urls)
    eventually(lambda: socket.create_connection((machine.address, 12379)), "etcd listens", ignoring=OSError).close()


class Registry(http.server.ThreadingHTTPServer):
    """Serves the images that are added to it, on the first machine's loopback, until the life ends."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.content = FakeRegistry()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def add(self, name):
        self.content.add(name, "1", build([tar_of(("note", name.encode()))], {"Cmd": ["/note"]}))
        return f"localhost:{self.server_port}/{name}:1"


class _Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        status, headers, body, length = self.server.content._answer(self.path, {})
        self.send_response(status)
        for name, value in {**headers, "Content-Length": length}.items():
            self.send_header(name, str(value))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    do_HEAD = do_GET

    def log_message(self, *_):
        pass
