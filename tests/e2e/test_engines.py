"""The first example on the engines: Docker and Podman as root, and Docker and containerd as a plain user."""

import re
import shutil
import sys
import tempfile
import urllib.request
from pathlib import Path

import pytest

from tests import host
from tests.e2e.plain_user import SOMEBODY
from tests.e2e.running import ROOT, Running, plain_user
from tests.podman import podman_service
from tests.security import sockets

pytestmark = [pytest.mark.cluster, pytest.mark.root]


def run_hello(cluster, runtime, folder):
    manifest = folder / "hello.yaml"  # without the fixed node port, which a neighbouring test may hold
    manifest.write_text(re.sub(r" *nodePort: .*\n", "", (ROOT / "examples/01-hello.yaml").read_text()))
    output = cluster.up("--runtime", runtime, "-f", str(manifest)).stdout
    url = re.search(r"service hello answers at (\S+)", output)[1]
    with urllib.request.urlopen(url, timeout=30) as page:
        assert b"Hello from hello-" in page.read()
    sockets.check(sockets.of_cluster(cluster.home))


@pytest.mark.docker
def test_the_first_example_runs_on_docker(tmp_path):
    cluster = Running(tmp_path / "home", "on-docker")
    try:
        run_hello(cluster, "docker", tmp_path)
    finally:
        cluster.down("--purge")


@pytest.mark.docker
@pytest.mark.binary("unshare")
def test_a_plain_user_runs_the_first_example_on_docker(tmp_path):
    with plain_user() as become:
        cluster = Running(tmp_path / "home", "users-docker", (*become, "env", "MK8S_ALLOW_UNSUPPORTED=1"))
        try:
            run_hello(cluster, "docker", tmp_path)
        finally:
            cluster.down("--purge")


@pytest.mark.binary("podman", "runc")
def test_the_first_example_runs_on_podman(tmp_path):
    with podman_service() as endpoint:
        cluster = Running(tmp_path / "home", "on-podman", ("env", f"DOCKER_HOST={endpoint}"))
        assert "ok       container engine" in cluster.mk8s("doctor", "--runtime", "docker").stdout
        try:
            run_hello(cluster, "docker", tmp_path)
            kubeconfig = f"--kubeconfig={cluster.home.kubeconfig}"
            ends = (
                "run",
                "ends",
                "--image=mk8s.local/host",
                "--restart=Never",
                "--rm",
                "-i",
                "--pod-running-timeout=3m",
            )
            assert "hello.default.svc" in cluster.mk8s(kubeconfig, *ends, "--", "getent", "hosts", "hello").stdout
        finally:
            cluster.down("--purge")


@pytest.mark.binary("containerd", "ctr", "runc", "newuidmap", "unshare")
def test_a_plain_user_runs_the_first_example_on_containerd():
    with tempfile.TemporaryDirectory(prefix="mk8s-nobody-", dir="/var/tmp") as home:
        shutil.chown(home, "nobody")
        become = (
            "env",
            f"BASE={sys.base_prefix}",
            f"CODE={ROOT}",
            "unshare",
            "--mount",
            "sh",
            "-c",
            SOMEBODY,
            "sh",
            home,
        )
        cluster = Running(Path(home, "home"), "rootless", become)
        try:
            run_hello(cluster, "containerd", Path(home))
            script = "touch /tmp/f && chown 999 /tmp/f && getent hosts hello >/dev/null && readlink /proc/self/ns/pid"
            namespace = cluster.mk8s("exec", "deployment/hello", "--", "sh", "-c", script).stdout.strip()
            held = pid_namespaces()[namespace].open()  # or another test's new namespace could get its number
        finally:
            cluster.down("--purge")
        with held:
            assert namespace not in pid_namespaces()
        assert not cluster.home.path.exists()


def pid_namespaces():
    """Map each PID namespace that has a process to the link of the first one found."""
    found = {}
    for pid in host.pids():
        link = Path(f"/proc/{pid}/ns/pid")
        try:
            found.setdefault(str(link.readlink()), link)
        except OSError:  # the process has ended
            continue
    return found
