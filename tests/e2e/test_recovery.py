"""kill -9 of any one process: the cluster recovers by itself, and its pods never notice."""

import signal
import urllib.request

import pytest

from minik8s.cluster.state.spec import Spec
from minik8s.testing import Cluster
from tests.e2e.running import APPLY, Running, config_map, deployment, eventually, node_port_service, record

pytestmark = [pytest.mark.cluster, pytest.mark.root]

PROCESSES = (
    "etcd-0",
    "apiserver-0",
    "scheduler",
    "controllers",
    "kubelet-node-1",
    "proxy-node-1",
    "supervisor",
    "guard",
)


def page(url: str) -> str:
    with urllib.request.urlopen(url, timeout=3) as answer:
        return str(answer.read().decode().strip())


def restarts(cluster: Cluster) -> dict[str, tuple[str, int]]:
    """Return each pod's first container id and restart count, by pod name."""
    return {
        pod["metadata"]["name"]: (status["containerID"], status["restartCount"])
        for pod in cluster.list("pods", "app=web")
        for status in pod["status"]["containerStatuses"]
    }


def replicas(cluster: Cluster) -> tuple[int, int]:
    """Return the available replicas and the total number of pods."""
    return cluster.get("deployment/web")["status"]["availableReplicas"], len(cluster.list("pods", "app=web"))


@pytest.mark.cluster(nodes=2)
def test_the_cluster_recovers_after_any_one_process_is_killed(cluster: Cluster, namespace: str) -> None:
    _, service = cluster.apply(deployment("web", 2), node_port_service("web"))
    cluster.wait_until(lambda: replicas(cluster) == (2, 2), timeout=60)
    url = f"http://{Spec.load(cluster.home).node_address('node-1')}:{service['spec']['ports'][0]['nodePort']}/"
    cluster.wait_until(lambda: page(url), timeout=60)
    before = restarts(cluster)
    for round_number, name in enumerate(PROCESSES):
        killed = record(cluster.home, name)
        killed.kill(signal.SIGKILL)
        cluster.wait_until(lambda: record(cluster.home, name).pid != killed.pid, 20, f"{name} is started again")  # noqa: B023
        cluster.wait_until(lambda: cluster.status().healthy, 60, f"all is well after {name} was killed")
        # Every component takes part in a change: store, API server, controllers, scheduler, kubelet.
        wanted = 3 if round_number % 2 == 0 else 2
        cluster.kubectl("scale", "deployment/web", f"--replicas={wanted}")
        cluster.wait_until(lambda: replicas(cluster) == (wanted, wanted), 60, f"a change after {name} was killed")  # noqa: B023
        cluster.wait_until(lambda: page(url), 20, f"the Service answers after {name} was killed")
    survivors = {name: seen for name, seen in restarts(cluster).items() if name in before}
    assert survivors, "scaling down takes the youngest pods first"
    for name, seen in survivors.items():
        assert seen == before[name], f"the container of {name} was restarted"


def test_a_replicated_control_plane_outlives_any_one_replica(mine: Running) -> None:
    def write(name: str) -> None:
        eventually(lambda: mine.kubectl(*APPLY, stdin=config_map(name)), f"the write {name}", 60)

    def heartbeat() -> str:
        return mine.get("lease", "node-1", "--namespace=kube-node-lease")["spec"]["renewTime"]

    mine.up("--etcd", "3")
    port = mine.spec.port("apiserver-0")
    mine.up("--apiservers", "2")
    assert f":{port}" in mine.home.kubeconfig.read_text()
    members = mine.spec.members
    for name in members:  # each is killed once, so the leader is among them
        mine.record(name).kill(signal.SIGKILL)
        write(f"after-{name}")
        eventually(mine.healthy, f"{name} is back", 60)
    for name in ("etcd-0", "apiserver-0", "apiserver-1"):
        mine.record(name).kill(signal.SIGSTOP)  # a killed one would be restarted
        try:
            write(f"without-{name}")
            if name == "apiserver-0":
                before = eventually(heartbeat, "the node's lease")
                eventually(lambda before=before: heartbeat() != before, "the node renews its lease", 60)
        finally:
            mine.record(name).kill(signal.SIGCONT)
    eventually(mine.healthy, "all are back", 60)
    assert mine.get("endpointslice", "kubernetes")["ports"][0]["port"] == port
    assert {f"after-{name}" for name in members} <= {c["metadata"]["name"] for c in mine.get("configmaps")["items"]}
