"""An operation in which the previous release was killed is reported, and then finished by today's code."""

import json
import signal
import subprocess
import sys
from functools import partial

import pytest

from tests.cluster.machines.lan import Lan
from tests.e2e.clone import PREVIOUS_RELEASE, require_previous_release
from tests.e2e.machines import OnLan, join_command, kill
from tests.e2e.running import ROOT, Running, deployment, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.long, pytest.mark.timeout(900)]


@pytest.fixture
def previous_release(tmp_path):
    require_previous_release()
    folder = tmp_path / "previous"
    folder.mkdir()
    archive = subprocess.check_output(["git", "archive", PREVIOUS_RELEASE], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder


@pytest.fixture
def cluster(tmp_path):
    cluster = Running(tmp_path / "home", "halfway")
    yield cluster
    cluster.down("--purge")


def kill_and_finish_on(machine, previous_release, phase, *arguments):
    def unfinished():
        return [problem for problem in machine.status()["problems"] if "repeat it" in problem]

    arguments += ("--name", machine.name)
    faulty = [*machine.prefix, sys.executable, "-m", "tests.e2e.faultyphase", "kill", phase, "", *arguments]
    killed = subprocess.run(faulty, cwd=previous_release, env=machine.environment, capture_output=True, text=True)
    assert killed.returncode == -signal.SIGKILL, killed.stdout + killed.stderr
    [problem] = unfinished()
    assert f"phase {phase}; unless it still runs, " in problem
    assert f"repeat it: mk8s {arguments[0]}" in problem
    machine.mk8s(*arguments, timeout=600)
    assert not unfinished()


@pytest.mark.parametrize("phase", ["register", "start"])
@pytest.mark.parametrize("token_flags", [(), ("--control-plane",)], ids=["worker", "control-plane"])
def test_a_join_of_the_previous_release_is_finished(previous_release, tmp_path, token_flags, phase):
    with Lan("halfway", "second") as lan:
        first = OnLan(lan, "halfway", tmp_path / "first")
        second = OnLan(lan, "second", tmp_path / "second")
        try:
            first.up("--listen", first.address)
            join = [*join_command(first, *token_flags), "--node-name=second"]
            kill_and_finish_on(second, previous_release, phase, *join)
            eventually(second.healthy, "the machine that joined is healthy", 120, interval=1)
            kill(second)
            second.up()
            eventually(second.healthy, "it has resumed", 120, interval=1)
        finally:
            second.down("--purge")
            first.down("--purge")


def test_each_journal_of_the_previous_release_is_finished(previous_release, cluster, tmp_path):
    kill_and_finish = partial(kill_and_finish_on, cluster, previous_release)
    kill_and_finish("wait", "up")
    cluster.apply(deployment("web", replicas=1))
    cluster.kubectl("rollout", "status", "deployment/web", timeout=300)

    config = tmp_path / "cluster.yaml"
    config.write_text(json.dumps({"flags": {"scheduler": {"v": 2}}}))
    kill_and_finish("wait", "up", "--config", str(config))
    assert cluster.spec.config.flags == {"scheduler": ["--v=2"]}

    kill_and_finish("supervisor", "upgrade")
    kill_and_finish("keys", "rotate-ca")

    kill_and_finish("add", "node", "add")
    assert cluster.spec.node_names == ["node-1", "node-2"]
    kill_and_finish("drain", "node", "remove", "node-2")
    assert cluster.spec.node_names == ["node-1"]

    cluster.mk8s("snapshot", "save", "saved", "--name", cluster.name)
    kill_and_finish("write", "snapshot", "restore", "saved")

    backup = str(tmp_path / "saved.tgz")
    cluster.mk8s("backup", "save", backup, "--name", cluster.name)
    kill_and_finish("stop", "backup", "restore", backup, "--replace")
    assert "the restored workloads are ready" in cluster.up().stdout

    assert eventually(lambda: cluster.kubectl("exec", "deployment/web", "--", "echo", "up"), "web runs") == "up\n"
    eventually(cluster.healthy, "the cluster is healthy", 120)
