import hashlib
import json
import socket
import socketserver
import threading

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubelet.cri import is_docker


@pytest.fixture(autouse=True)
def contexts(tmp_path, monkeypatch):
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.delenv("DOCKER_CONTEXT", raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    for name in ("rootless", "colima"):
        folder = tmp_path / "contexts" / "meta" / hashlib.sha256(name.encode()).hexdigest()
        folder.mkdir(parents=True)
        (folder / "meta.json").write_text(json.dumps({"Endpoints": {"docker": {"Host": f"unix:///{name}"}}}))


def test_the_engine_is_chosen_in_the_order_of_the_docker_command(tmp_path, monkeypatch):
    assert dockerhost.configured() == (dockerhost.DEFAULT, "")
    (tmp_path / "config.json").write_text('{"currentContext": "rootless"}')
    assert dockerhost.configured()[0] == "unix:///rootless"
    monkeypatch.setenv("DOCKER_CONTEXT", "default")
    assert dockerhost.configured()[0] == dockerhost.DEFAULT
    monkeypatch.setenv("DOCKER_CONTEXT", "colima")
    assert dockerhost.configured()[0] == "unix:///colima"
    monkeypatch.setenv("DOCKER_HOST", "unix:///host")
    assert dockerhost.configured() == ("unix:///host", "DOCKER_HOST")


@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("DOCKER_CONTEXT", "gone", "context 'gone' does not exist"),
        ("DOCKER_HOST", "ssh://me@engine.invalid", "must be a local engine"),
        ("DOCKER_HOST", "unix:///nonexistent/docker.sock", r"no Docker engine answers at .* \(from DOCKER_HOST\)"),
    ],
)
def test_an_unusable_engine_is_refused_at_once(monkeypatch, variable, value, message):
    monkeypatch.setenv(variable, value)
    with pytest.raises(ClusterError, match=message):
        dockerhost.resolve()


def test_corrupt_docker_config_is_named_in_the_error(tmp_path):
    (tmp_path / "config.json").write_text("{")
    with pytest.raises(ClusterError, match=r"config\.json"):
        dockerhost.resolve()


def test_docker_socket_may_have_any_name(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", "unix:///proc/self/cwd/engine.sock")
    with socket.socket(socket.AF_UNIX) as engine:
        engine.bind("engine.sock")
        engine.listen()
        endpoint = Spec("test", runtime="docker", endpoint=dockerhost.resolve()).runtime_endpoint(Home("test"))
    assert is_docker(endpoint)
    assert endpoint.endswith("unix:///proc/self/cwd/engine.sock")


@pytest.fixture
def engine_with(tmp_path, monkeypatch):
    """Return a function that serves the given JSON documents, by path, on the socket in DOCKER_HOST."""
    documents = {}

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            if request := self.rfile.readline().split():
                self.rfile.readline()
                body = documents.get(request[1].decode())
                self.wfile.write(f"HTTP/1.0 {200 if body else 404} -\r\n\r\n{json.dumps(body)}".encode())

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", "unix:///proc/self/cwd/engine.sock")
    with socketserver.UnixStreamServer("engine.sock", Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield documents.update
        server.shutdown()
        thread.join()


def podman(version, *, rootless):
    return {
        "/version": {"Version": version, "Components": [{"Name": "Podman Engine"}]},
        "/info": {"Rootless": rootless},
    }


@pytest.mark.parametrize(
    ("documents", "message"),
    [
        ({}, "does not answer as a Docker engine"),
        (podman("3.4.4", rootless=False), "Podman 3.4.4 .* is not supported: install 4.3"),
        (podman("5.4.2", rootless=True), "rootless Podman .* is not supported.*systemctl start podman.socket"),
    ],
)
def test_an_engine_that_cannot_run_pods_is_refused_by_name(engine_with, documents, message):
    engine_with(documents)
    with pytest.raises(ClusterError, match=message):
        dockerhost.check()
