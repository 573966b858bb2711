"""What kubectl streams through the API server, with every version of it and with ``mk8s``: attach, exec, cp, port-forward, proxy.

1.27 speaks SPDY, 1.30 WebSockets for some of it, 1.33 for all.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.testing import Cluster
from tests import kubectls
from tests.e2e.running import deployment, eventually, run
from tests.waiting import stretched

ECHO = "while read line; do echo got $line; done"


def pod(name: str, script: str, **container: Any) -> dict[str, Any]:
    made = {"name": "c", "image": "mk8s.local/host", "command": ["/bin/sh", "-c", script], "stdin": True, **container}
    spec = {"terminationGracePeriodSeconds": 0, "containers": [made]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


@pytest.fixture(scope="module", autouse=True)
def services(cluster: Cluster) -> Iterator[str]:
    """Deploy the test workloads, and yield the API path of their namespace's Services."""
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web"},
        "spec": {"selector": {"app": "web"}, "ports": [{"name": "http", "port": 80, "targetPort": 8080}]},
    }
    with cluster.fresh_namespace("streams") as namespace:
        cluster.apply(pod("echo", ECHO), pod("terminal", ECHO, tty=True), deployment("web", 1), service)
        for reference, condition in (("pod/echo", "Ready"), ("pod/terminal", "Ready"), ("deployment/web", "Available")):
            cluster.wait_for(reference, condition, timeout=60)
        yield f"/api/v1/namespaces/{namespace}/services"


@pytest.fixture(params=[*kubectls.binaries("1.27", "1.30"), "mk8s"])
def binary(request: pytest.FixtureRequest) -> str:
    if request.param == "mk8s":
        return str(Path(sys.executable).with_name("mk8s"))
    return request.param


class Talk:
    """A running kubectl process, with methods to write to it and to wait for its output."""

    def __init__(self, cluster: Cluster, binary: str, *arguments: str) -> None:
        self._process = subprocess.Popen(
            [binary, f"--namespace={cluster.namespace}", *arguments],
            env=cluster.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
        )
        assert self._process.stdout is not None
        os.set_blocking(self._process.stdout.fileno(), False)
        self.output = ""

    def say(self, text: str) -> None:
        assert self._process.stdin is not None
        self._process.stdin.write(text.encode())

    def hears(self, pattern: str) -> str:
        def found() -> str:
            assert self._process.stdout is not None
            self.output += (self._process.stdout.read() or b"").decode(errors="replace")
            match = re.search(pattern, self.output)
            return match[0] if match else ""

        try:
            return str(eventually(found, f"{pattern} of kubectl", 20.0, interval=0.05))
        except AssertionError as error:
            raise AssertionError(f"{error}; it said {self.output!r}") from None

    def end(self) -> None:
        for stream in (self._process.stdin, self._process.stdout):
            if stream is not None:
                stream.close()
        self._process.send_signal(signal.SIGTERM)
        self._process.wait(stretched(10))


@contextlib.contextmanager
def talking(cluster: Cluster, binary: str, *arguments: str) -> Iterator[Talk]:
    talk = Talk(cluster, binary, *arguments)
    try:
        yield talk
    finally:
        talk.end()


@pytest.mark.parametrize("name", ["echo", "terminal"])
def test_attach_connects_to_a_running_container(cluster: Cluster, binary: str, name: str) -> None:
    flags = ("-i",) if name == "echo" else ("-i", "--tty")
    with talking(cluster, binary, "attach", *flags, name) as talk:
        talk.say("one\n")
        talk.hears("got one")
        talk.say("two\n")
        talk.hears("got two")
    with talking(cluster, binary, "attach", *flags, name) as talk:
        talk.say("three\n")
        talk.hears("got three")  # the earlier detach did not affect the container


def test_exec_passes_streams_and_the_exit_code(cluster: Cluster, binary: str) -> None:
    done = run(cluster, binary, "exec", "echo", "--", "sh", "-c", "echo out; echo err >&2; exit 3")
    assert (done.returncode, done.stdout) == (3, "out\n")
    assert "err\n" in done.stderr
    done = run(cluster, binary, "exec", "-i", "echo", "--", "cat", input="x" * 300_000)
    assert (done.returncode, len(done.stdout)) == (0, 300_000)


def test_cp_copies_a_file_to_a_pod_and_back(cluster: Cluster, binary: str, tmp_path: Path) -> None:
    sent, back = tmp_path / "sent", tmp_path / "back"
    sent.write_bytes(os.urandom(2 << 20))
    for source, target in ((str(sent), "echo:/tmp/file"), ("echo:/tmp/file", str(back))):
        done = run(cluster, binary, "cp", source, target)
        assert done.returncode == 0, done.stderr
    assert back.read_bytes() == sent.read_bytes()


def test_port_forward_serves_several_connections(cluster: Cluster, binary: str) -> None:
    with talking(cluster, binary, "port-forward", "service/web", "0:80") as talk:
        address = talk.hears(r"127\.0\.0\.1:\d+")
        for _ in range(3):
            with urllib.request.urlopen(f"http://{address}/", timeout=stretched(10)) as page:
                assert page.read().startswith(b"web-")


def test_kubectl_proxy_and_raw_requests_reach_workloads(cluster: Cluster, services: str, binary: str) -> None:
    [web] = cluster.list("pods", "app=web")
    of_pod = f"/api/v1/namespaces/{cluster.namespace}/pods/{web['metadata']['name']}:8080/proxy/"
    for path in (of_pod, f"{services}/web:http/proxy/", f"{services}/http:web:80/proxy/"):
        done = run(cluster, binary, "get", "--raw", path)
        assert done.stdout.startswith("web-"), done.stderr
    done = run(cluster, binary, "get", "--raw", f"{services}/none:http/proxy/")
    assert done.stderr == 'Error from server (NotFound): services "none" not found\n'
    assert run(cluster, binary, "get", "--raw", "/api/v1/nodes/node-2/proxy/healthz").stdout == "ok"
    with talking(cluster, binary, "proxy", "--port=0") as talk:
        address = talk.hears(r"127\.0\.0\.1:\d+")
        with urllib.request.urlopen(f"http://{address}{services}/web:http/proxy", timeout=stretched(10)) as page:
            assert page.url.endswith("/services/web:http/proxy/")
            assert page.read().startswith(b"web-")
