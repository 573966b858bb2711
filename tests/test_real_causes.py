"""A failed system call is reported by its own cause, and not by the one that is most common there."""

import os
import socket
import subprocess
import sys
import threading

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.providers.compose.project import Project
from minik8s.cluster.state import failure
from minik8s.cluster.state.home import Home
from tests.production import recording_server


def test_a_log_that_cannot_be_read_is_not_said_to_be_empty(tmp_path):
    home = Home("demo", tmp_path)
    assert failure.log_tail(home, "kubelet") == "  (nothing)"
    home.log("kubelet").mkdir(parents=True)
    assert failure.log_tail(home, "kubelet").endswith("cannot be read: Is a directory)")


def test_only_an_engine_that_does_not_run_is_to_be_started(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    project = Project(f"unix:///proc/{os.getpid()}/cwd/engine.sock", tmp_path, {})  # short enough for a socket
    with pytest.raises(ClusterError, match="does not answer: start it"), project.engine():
        pass
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("engine.sock")
        server.listen()

        def fail():
            with server.accept()[0] as connection:
                connection.recv(4096)
                connection.sendall(b"HTTP/1.1 500 Broken\r\nContent-Length: 0\r\n\r\n")

        threading.Thread(target=fail, daemon=True).start()
        with pytest.raises(ClusterError, match=r"does not answer as it should \(500 "), project.engine():
            pass


def test_a_home_that_the_user_may_not_read_does_not_lead_to_another_cluster(tmp_path):
    (tmp_path / "closed").mkdir(mode=0)
    without_rights = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
    environment = {"HOME": str(tmp_path), "MK8S_HOME": str(tmp_path / "closed"), "PATH": os.defpath}
    command = [*without_rights, sys.executable, "-m", "minik8s.cli", "get", "pods"]
    with recording_server() as production:
        production.write_kubeconfig(tmp_path / ".kube/config")
        done = subprocess.run(command, env=environment, cwd=tmp_path, capture_output=True, text=True, check=False)
    (tmp_path / "closed").chmod(0o700)
    assert not production.requests
    assert done.stderr.startswith(f"error: you may not read {tmp_path}/closed: run this as its owner")
