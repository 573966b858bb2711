"""``up`` and ``down`` from every cluster state: their effects and their output."""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.kubelet.cri.native.places import cgroup_key
from tests import host
from tests.e2e.conftest import start_and_purge
from tests.e2e.running import LAUNCHER, ROOT, Running, eventually
from tests.ports import free_port
from tests.waiting import stretched

pytestmark = [pytest.mark.cluster, pytest.mark.root]


class HostResidue:
    """Finds what a cluster has left on the host, ignoring other clusters that start and stop meanwhile."""

    def __init__(self, cluster: Running) -> None:
        self._home = str(cluster.home.path)
        self._nodes = {cgroup_key(str(cluster.home.node(f"node-{number}"))) for number in (1, 2)}

    def traces(self, bridge: str) -> dict[str, list[str]]:
        def lines(*command: str) -> list[str]:
            return subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()

        slot = bridge.removeprefix("mk8s")
        prefix = f"10.{64 + int(slot)}."
        names = re.compile(rf"(mk8s|MK8S-){slot}(?!\d)")  # mk8s1, but not mk8s10
        # Match on arguments and open files: a process title does not identify the cluster.
        processes = [
            f"{pid} {command}"
            for pid, command in host.commands().items()
            if self._home in command or any(file.startswith(self._home) for file in host.open_files(pid))
        ]
        mounts = [line for line in Path("/proc/self/mountinfo").read_text().splitlines() if self._home in line]
        found = {
            "links": [line for line in lines("ip", "-br", "link") if names.match(line)],
            "network namespaces": [line for line in lines("ip", "netns", "list") if line.startswith(f"{bridge}-")],
            "routes": [line for line in lines("ip", "route") if line.removeprefix("unreachable ").startswith(prefix)],
            "iptables rules": [line for line in lines("iptables-save") if names.search(line)],
            "processes": processes,
            "mounts": mounts,
        }
        if _owner(bridge) not in ("", self._home):  # another cluster now owns the bridge and the names derived from it
            found = {"processes": processes, "mounts": mounts}
        return {kind: left for kind, left in found.items() if left}

    def cgroups(self) -> set[str]:
        """Return the cgroups of the cluster's nodes, in all hierarchies."""
        return host.cgroups(*self._nodes)


def _owner(bridge: str) -> str:
    """Return the directory of the cluster that owns a bridge (its alias); empty if the bridge does not exist."""
    try:
        return Path("/sys/class/net", bridge, "ifalias").read_text().strip()
    except OSError:  # also ENODEV and EINVAL, while its owner deletes it
        return ""


def bridge_of(cluster: Running) -> str:
    from minik8s.cluster.state.spec import Spec

    return Spec.load(cluster.home).bridge


def test_up_with_a_manifest_prints_a_working_url_and_down_leaves_nothing(mine: Running, tmp_path: Path) -> None:
    machine = HostResidue(mine)
    assert machine.cgroups() == set()
    nonroot = tmp_path / "nonroot.json"
    containers = [{"name": "c", "image": "mk8s.local/host", "command": ["ls", "/", "/var/run/secrets/kubernetes.io/"]}]
    spec = {"restartPolicy": "Never", "securityContext": {"runAsUser": 1000}, "containers": containers}
    nonroot.write_text(json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "nonroot"}, "spec": spec}))
    mine.prefix = ("sh", "-c", 'umask 077; exec "$@"', "sh")  # pods must not depend on it
    said = mine.up("-f", str(ROOT / "examples" / "01-hello.yaml"), "-f", str(nonroot)).stdout
    eventually(lambda: mine.get("pod", "nonroot")["status"]["phase"] == "Succeeded", "a non-root pod runs")
    found = re.search(r"answers at (http://\S+)", said)
    assert found, said
    with urllib.request.urlopen(found[1], timeout=stretched(10)) as page:
        assert b"Hello from hello-" in page.read()
    assert f"export KUBECONFIG={mine.home.kubeconfig}" in said
    assert "mk8s down --name e2e" in said

    bridge = bridge_of(mine)
    traces = machine.traces(bridge)
    for kind in ("links", "network namespaces", "routes", "iptables rules", "processes"):
        assert traces.get(kind), f"a running cluster has {kind}; the test must be able to see them"
    assert machine.cgroups(), "a running cluster has cgroups; the test must be able to see them"

    assert "its data are kept" in mine.down().stdout
    # A neighbour may be taking the subnet at this very moment.
    eventually(lambda: machine.traces(bridge) == {}, f"nothing is left: {machine.traces(bridge)}", 5)
    assert machine.cgroups() == set()

    assert "was not running" in mine.down().stdout
    assert mine.home.exists()
    assert "its data too" in mine.down("--purge").stdout
    assert not mine.home.path.exists()
    assert "nothing to do" in mine.down().stdout


def test_second_up_adds_only_missing_nodes(mine: Running) -> None:
    assert "no nodes" in mine.up("--nodes", "0").stdout
    assert mine.get("nodes")["items"] == []
    mine.assert_healthy()
    assert "adding 1 node" in mine.up("--nodes", "1").stdout
    before = {row["name"]: row["pid"] for row in mine.status()["processes"]}
    assert "already running" in mine.up().stdout
    assert {row["name"]: row["pid"] for row in mine.status()["processes"]} == before

    said = mine.up("--nodes", "2").stdout
    assert "adding 1 node" in said
    after = {row["name"]: row["pid"] for row in mine.status()["processes"]}
    assert before.items() <= after.items(), "what ran goes on running"
    assert set(after) - set(before) == {"kubelet-node-2", "proxy-node-2"}
    assert len(mine.get("nodes")["items"]) == 2

    refused = mine.up("--nodes", "1", check=False)
    assert refused.returncode == 1
    assert refused.stderr.startswith("error: cluster e2e has 2 nodes; up cannot remove nodes")
    refused = mine.up("--etcd", "3", check=False)
    assert refused.returncode == 1
    assert "--purge" in refused.stderr


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    """Yield a running cluster, shared by tests that break and then restore it."""
    with contextlib.contextmanager(start_and_purge)(tmp_path_factory.mktemp("shared"), "shared") as made:
        made.up()
        yield made


def test_status_reports_a_dead_supervisor_and_up_adopts_the_processes(shared: Running) -> None:
    before = {row["name"]: row["pid"] for row in shared.status()["processes"]}
    shared.kill_supervision()
    eventually(lambda: not shared.record("supervisor").alive, "the supervisor is dead", 10)
    status = shared.mk8s("status", "--name", shared.name, check=False)
    assert status.returncode == 1
    assert "the supervisor is gone" in status.stderr
    assert "taking over" in shared.up().stdout
    after = {row["name"]: row["pid"] for row in shared.status()["processes"]}
    for name in before:
        if name not in ("supervisor", "guard"):
            assert after[name] == before[name], f"{name} was restarted though it lived"
    shared.record("scheduler").kill(signal.SIGKILL)
    eventually(shared.healthy, "the new supervisor restarts what falls")


def test_busy_api_port_is_an_error_if_explicit_and_otherwise_replaced(mine: Running) -> None:
    port = free_port()
    with socket.create_server(("127.0.0.1", port)):
        refused = mine.up("--api-port", str(port), check=False)
        assert refused.returncode == 1
        assert re.match(rf"error: port {port} is in use by \S+ \(pid {os.getpid()}\)", refused.stderr)
        assert not mine.home.path.exists(), "a refused up leaves nothing"
    mine.up("--api-port", str(port))
    assert mine.kubectl("config", "view", "--minify", "-o", "jsonpath={.clusters[0].cluster.server}").endswith(
        f":{port}"
    )
    mine.down()
    with socket.create_server(("127.0.0.1", port)):
        said = mine.up().stdout
        assert f"port {port} is in use by" in said
        mine.assert_healthy()


def test_two_clusters_run_side_by_side(mine: Running, another: Running) -> None:
    ups = [
        subprocess.Popen([str(LAUNCHER), "up", "--name", c.name], env=c.environment, stdout=subprocess.PIPE, text=True)
        for c in (mine, another)
    ]
    for up in ups:
        said, _ = up.communicate(timeout=180)
        assert up.returncode == 0, said
    assert bridge_of(mine) != bridge_of(another)
    mine.kubectl("create", "configmap", "only-here")
    assert another.kubectl_run("get", "configmap", "only-here", check=False).returncode == 1
    mine.down("--purge")
    another.assert_healthy()


def test_two_concurrent_ups_create_one_cluster(mine: Running) -> None:
    ups = [
        subprocess.Popen(
            [str(LAUNCHER), "up", "--name", mine.name], env=mine.environment, stdout=subprocess.PIPE, text=True
        )
        for _ in range(2)
    ]
    said = [up.communicate(timeout=180)[0] for up in ups]
    assert [up.returncode for up in ups] == [0, 0], said
    assert sum("already running" in text for text in said) == 1
    mine.assert_healthy()


def test_an_unwritable_home_is_reported_without_a_traceback(tmp_path: Path) -> None:
    blocked = tmp_path / "file"
    blocked.write_text("not a folder")
    cluster = Running(blocked / "home", "e2e")
    refused = cluster.up(check=False)
    assert refused.returncode == 1
    assert refused.stderr.startswith("error: cannot make")
    assert "MK8S_HOME" in refused.stderr


def test_status_exits_with_1_when_a_process_is_unhealthy(shared: Running) -> None:
    assert shared.mk8s("status", "--name", shared.name).returncode == 0
    os.kill(shared.record("scheduler").pid, signal.SIGSTOP)
    try:
        status = shared.mk8s("status", "--name", shared.name, check=False)
        assert status.returncode == 1
        row = next(line for line in status.stdout.splitlines() if line.startswith("scheduler"))
        assert "paused" in row
    finally:
        os.kill(shared.record("scheduler").pid, signal.SIGCONT)
    eventually(shared.healthy, "a process that goes on is well again", 30)


def test_up_merges_its_context_into_the_users_kubeconfig(shared: Running, tmp_path: Path, monkeypatch) -> None:
    config = tmp_path / "config"
    config.write_text("contexts: [{name: work, context: {cluster: work}}]")
    monkeypatch.setattr(shared, "prefix", ("env", f"KUBECONFIG={config}"))
    shared.up("--merge-kubeconfig")
    assert shared.mk8s("config", "get-contexts", "-oname").stdout.split() == ["mk8s-shared", "work"]
    assert shared.mk8s("get", "namespace/default", "-oname").stdout == "namespace/default\n"
