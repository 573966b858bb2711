"""``mk8s scenario run``, and the other commands, on a cluster with hollow nodes beside a real one."""

import json
import signal
import subprocess
import sys

import pytest

from minik8s.api import hollow
from minik8s.apimachinery import meta
from minik8s.testing import Cluster
from tests.security import markers
from tests.waiting import eventually

MK8S = [sys.executable, "-m", "minik8s"]
EVERY_STEP = """
- create: {name: web, count: 2, replicas: 3, services: 1, maxUnavailable: 3}
- create: {name: db, kind: StatefulSet, replicas: 2}
- create: {name: agent, kind: DaemonSet}
- create: {name: batch, kind: Job, replicas: 2, behavior: {run-time: 10ms}}
- createObjects: {copies: 2, objects: [{apiVersion: v1, kind: Secret, metadata: {name: key}}]}
- scale: {name: web, replicas: 4}
- churn: {name: web, rate: 5, duration: 1s}
- roll: {name: web}
- drain: {zone: zone-1}
- fail: {zone: zone-2, duration: 100ms}
- wait: 10ms
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(hollow_nodes=6) as made:
        yield made


def mk8s(cluster, *arguments):
    return subprocess.run(
        [*MK8S, *arguments], env=cluster.environment, capture_output=True, text=True, timeout=300, check=False
    )


def scenario(tmp_path, name, steps, head=""):
    (tmp_path / "s.yaml").write_text(f"kind: Scenario\nname: {name}\n{head}\nsteps:\n{steps}")
    return "scenario", "run", str(tmp_path / "s.yaml"), f"--report={tmp_path / 'r.html'}"


def namespaces(cluster, name):
    return [meta.name(one) for one in cluster.list("namespaces", f"scenario.minik8s.io/name={name}")]


def disturbed(cluster):
    return [
        meta.name(n)
        for n in cluster.list("nodes")
        if n["spec"].get("unschedulable") or hollow.FAILED in meta.annotations(n)
    ]


def test_every_kind_of_step_has_its_effect(cluster, tmp_path):
    done = mk8s(cluster, *scenario(tmp_path, "all", EVERY_STEP), "--keep")
    assert done.returncode == 0, done.stderr
    assert "to clean up: mk8s delete namespaces -l scenario.minik8s.io/name=all" in done.stdout
    [namespace] = namespaces(cluster, "all")
    web = cluster.list("pods", "scenario.minik8s.io/workload=web", namespace)
    assert [pod["spec"]["containers"][0]["image"] for pod in web] == ["mk8s.local/scenario:1"] * 8
    assert {pod["spec"]["nodeName"] for pod in web} <= {"hollow-2", "hollow-3", "hollow-5", "hollow-6"}
    assert len(cluster.list("pods", "scenario.minik8s.io/workload=agent", namespace)) == 6
    assert [pod["status"]["phase"] for pod in cluster.list("pods", "job-name=batch-1", namespace)] == ["Succeeded"] * 2
    assert [meta.name(one) for one in cluster.list("secrets", "", namespace)] == ["key-1", "key-2"]
    assert disturbed(cluster) == []
    page = (tmp_path / "r.html").read_text()
    assert "The run completed" in page
    assert page.count("<svg") == 5


def test_interrupt_recovers_the_nodes_removes_the_objects_and_still_reports(cluster, tmp_path):
    steps = """
- create: {name: web, replicas: 2}
- createObjects: {objects: [{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: mine}, value: 1}]}
- fail: {nodes: 2, duration: 1h}
"""
    with subprocess.Popen(
        [*MK8S, *scenario(tmp_path, "stop", steps)], env=cluster.environment, stdout=subprocess.DEVNULL
    ) as process:
        try:
            eventually(lambda: disturbed(cluster) == ["hollow-1", "hollow-2"], "two nodes failed", 120)
            process.send_signal(signal.SIGTERM)  # as SIGINT, which a background job of a shell ignores
            assert process.wait(300) == 130
        finally:
            process.kill()
    assert disturbed(cluster) == namespaces(cluster, "stop") == []
    assert "mine" not in map(meta.name, cluster.list("priorityclasses"))
    assert "stopped in step 3" in (tmp_path / "r.html").read_text()


def test_step_without_progress_fails(cluster, tmp_path):
    done = mk8s(cluster, *scenario(tmp_path, "stuck", "- create: {name: big, cpu: 1000}", "timeout: 1s"), "--keep")
    assert done.returncode == 1
    assert "step 1 (create big: 1 Deployment of 1 pod): 0 of 1 pods ready, and no progress for 1s" in done.stderr


@pytest.mark.parametrize(
    ("head", "steps", "message"),
    [
        ("hollowNodes: 7", "- wait: 1s", "mk8s up --hollow-nodes 7"),
        ("", "- drain: {zone: mars}", "the zones are zone-1, zone-2, zone-3"),
    ],
)
def test_unfit_cluster_is_refused_before_anything_is_created(cluster, tmp_path, head, steps, message):
    done = mk8s(cluster, *scenario(tmp_path, "unfit", steps, head), "--keep")
    assert (done.returncode, namespaces(cluster, "unfit")) == (1, [])
    assert message in done.stderr


def test_only_a_tolerating_pod_lands_on_a_hollow_node_where_logs_exec_and_top_answer(cluster):
    spec = {"nodeSelector": {hollow.LABEL: "true"}, "containers": [{"name": "c", "image": "nowhere.invalid/app"}]}
    with cluster.fresh_namespace() as namespace:
        for name, more in (("plain", {}), ("web", {"tolerations": [{"key": hollow.LABEL, "operator": "Exists"}]})):
            cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {**spec, **more}})
        cluster.wait_for(
            "pod/plain", lambda pod: "untolerated taint" in meta.get_condition(pod, "PodScheduled")["message"], 120
        )
        cluster.wait_for("pod/web", "Ready", 120)
        assert "no log: the pod is on a hollow node" in mk8s(cluster, "logs", "-n", namespace, "web").stdout
        assert "containers run no process" in mk8s(cluster, "exec", "-n", namespace, "web", "--", "true").stderr
        eventually(
            lambda: "32Mi" in mk8s(cluster, "top", "pod", "-n", namespace, "web").stdout, "top", 60, interval=0.5
        )


def test_claim_of_a_hollow_pod_is_provisioned(cluster):
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    spec = {
        "nodeSelector": {hollow.LABEL: "true"},
        "tolerations": [{"key": hollow.LABEL, "operator": "Exists"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
        "containers": [{"name": "c", "image": "nowhere.invalid/app"}],
    }
    with cluster.fresh_namespace():
        cluster.apply(
            {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": claim}
        )
        cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"}, "spec": spec})
        cluster.wait_for("pod/db", "Ready", 120)
        assert cluster.get("persistentvolumeclaim/data")["status"]["phase"] == "Bound"


def test_status_counts_hollow_nodes_and_node_remove_refers_to_up(cluster):
    def status():
        found = json.loads(mk8s(cluster, "status", "--name=test", "-o", "json").stdout)
        return found["healthy"] and found

    found = eventually(status, "healthy", 120, interval=0.5)
    assert ([node["name"] for node in found["nodes"]], found["hollow_nodes"], found["hollow_nodes_ready"]) == (
        ["node-1"],
        6,
        6,
    )
    assert "--hollow-nodes N" in mk8s(cluster, "node", "remove", "hollow-1", "--name=test").stderr


def test_report_holds_no_value_of_a_secret(cluster, tmp_path):
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key"}, "stringData": {"a": markers.MARKER}}
    refused = {**secret, "metadata": {"name": "refused"}, "data": {"b": markers.NUMBER}}
    steps = "".join(f"- createObjects: {json.dumps({'objects': [obj]})}\n" for obj in (secret, refused))
    done = mk8s(cluster, *scenario(tmp_path, "secrets", steps))
    report = (tmp_path / "r.html").read_text()
    assert "stopped in step 2" in report
    assert markers.leaks({"report": report, "output": done.stdout + done.stderr}) == {}
