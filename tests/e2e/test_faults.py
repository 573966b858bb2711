"""``mk8s kill``, ``pause``, ``resume`` and ``partition``, as root and as a plain user."""

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations import faults
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.variants import Rootless
from tests.e2e.plain_user import prefix  # noqa: F401
from tests.e2e.running import Running, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("unshare")]


@pytest.fixture(params=["root", "rootless"])
def local(request, tmp_path):
    made = Running(
        tmp_path / "home", "faults", request.getfixturevalue("prefix") if request.param == "rootless" else ()
    )
    yield made
    made.mk8s("down", "--name", made.name, "--purge", check=False)


def health(status):
    return {row["name"]: row["health"] for row in status["processes"]}


def kubelet_answers(local, timeout):
    path = "/api/v1/nodes/node-1/proxy/healthz"
    return local.mk8s("get", "--raw", path, f"--request-timeout={timeout}", check=False).stdout.strip() == "ok"


def test_faults_take_effect_show_in_status_and_end_with_up_or_down(local):
    local.up()
    assert isinstance(local.spec.network, Rootless) == bool(local.prefix)
    before = local.record("scheduler")
    assert "there is no component 'sheduler'" in local.mk8s("kill", "scheduler", "sheduler", check=False).stderr
    assert before.alive
    assert f"scheduler killed (pid {before.pid})" in local.mk8s("kill", "scheduler").stdout
    assert not before.alive
    eventually(lambda: local.record("scheduler").alive, "the scheduler is restarted")

    local.mk8s("partition", "node-1")
    assert not kubelet_answers(local, 1)
    assert local.mk8s("partition", "--heal").stdout == "node-1 reconnected\n"
    eventually(lambda: kubelet_answers(local, 30), "the kubelet answers again")

    assert faults.pause(local.home, "proxy")  # it has no lease to lose
    assert local.mk8s("resume").stdout == "proxy-node-1 resumed\n"
    local.mk8s("pause", "proxy")
    local.mk8s("partition", "node/node-1")
    status = local.status()
    assert (status["healthy"], status["paused"], status["partitioned"]) == (False, ["proxy-node-1"], ["node-1"])
    assert (health(status)["proxy-node-1"], health(status)["kubelet-node-1"]) == ("paused", "partitioned")
    said = local.up().stdout
    assert "resumed proxy-node-1" in said
    assert "reconnected node-1" in said
    assert faults.paused(local.home) == []

    local.mk8s("pause", "apiserver", "etcd")
    assert "apiserver" in local.mk8s("logs", "apiserver").stdout
    records = [local.record(name) for name in faults.components(local.home)]
    local.down()
    assert not any(record.alive for record in records)
    with pytest.raises(ClusterError, match="is not running; start it with"):
        faults.kill(local.home, "scheduler")


def test_without_a_local_cluster_the_error_points_to_compose(tmp_path):
    with pytest.raises(ClusterError, match="there is no cluster"):
        faults.partition(Home("default", tmp_path), "node-1")
