"""Tests of the pytest plugin's fixtures, used by name as in a user's project."""

import shutil
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import SharedNetwork
from minik8s.testing import Cluster
from minik8s.testing.clock import Clock
from minik8s.testing.cluster import KubectlError
from minik8s.testing.objects import NotInTime
from tests.kubelet.images.archives import docker_files, packed
from tests.kubelet.images.registry_server import build, tar_of

pytestmark = [pytest.mark.cluster, pytest.mark.root]

SERVE = "cd ${TMPDIR:-/tmp}; mkdir -p www; cd www; echo hello > index.html; exec python3 -m http.server 8080"


def pod(name: str, command: str = "echo said; exec sleep 1000") -> dict[str, Any]:
    container = {"name": "main", "image": "mk8s.local/host", "command": ["/bin/sh", "-c", command]}
    spec = {"terminationGracePeriodSeconds": 0, "containers": [container]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def configmap(name: str, **data: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def test_a_pod_runs_in_the_namespace_of_its_test(cluster: Cluster, namespace: str, kubectl: Callable[..., str]) -> None:
    cluster.apply(pod("web"))
    ready = cluster.wait_for("pod/web", "Ready")
    assert ready["metadata"]["namespace"] == namespace
    cluster.wait_until(lambda: cluster.logs("pod/web") == "said\n")
    assert "web" in kubectl("get", "pods")
    with pytest.raises(KubectlError, match='pods "nobody" not found'):
        kubectl("get", "pod", "nobody")


def test_apply_accepts_paths_yaml_text_and_dicts(cluster: Cluster, namespace: str, tmp_path: Any) -> None:
    (tmp_path / "one.yaml").write_text("{apiVersion: v1, kind: ConfigMap, metadata: {name: one}}")
    text = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: two\n---\n"
    applied = cluster.apply(tmp_path, text, [configmap("three")], {"kind": "List", "items": [configmap("four")]})
    assert [obj["metadata"]["name"] for obj in applied] == ["one", "two", "three", "four"]


def test_wait_timeout_shows_the_object_and_its_events(cluster: Cluster, namespace: str) -> None:
    stuck = pod("stuck")
    stuck["spec"]["nodeSelector"] = {"no": "where"}
    cluster.apply(stuck)
    cluster.wait_until(lambda: cluster.why("pod/stuck").findings[0].nodes)
    cluster.wait_until(lambda: "FailedScheduling" in [event["reason"] for event in cluster.list("events")])
    with pytest.raises(NotInTime) as caught:
        cluster.wait_for("pod/stuck", "Ready", timeout=0)
    said = str(caught.value)
    assert f"pod/stuck in namespace {namespace}: not Ready within 0 s" in said
    assert "phase: Pending" in said
    assert "node-1  node(s) didn't match Pod's node affinity/selector (has no label no)" in said
    assert "FailedScheduling" in said


def test_wait_checks_once_even_with_a_zero_timeout(cluster: Cluster) -> None:
    assert cluster.wait_for("namespace/default", timeout=0)["status"]["phase"] == "Active"
    assert cluster.wait_until(lambda: 7, timeout=0) == 7
    with pytest.raises(NotInTime, match="there was no such object"):
        cluster.wait_for("namespace/never-made", timeout=0)


def test_wait_until_timeout_includes_the_description(cluster: Cluster) -> None:
    with pytest.raises(NotInTime, match=r"^not within 0.1 s: the shop answers; the last result was 0$"):
        cluster.wait_until(lambda: 0, 0.1, "the shop answers")


def test_killed_component_is_restarted(cluster: Cluster) -> None:
    pid = cluster.kill("scheduler")
    cluster.wait_until(lambda: cluster.kill("scheduler", 0) != pid)
    cluster.wait_until(lambda: cluster.status().healthy)
    assert "scheduler" in cluster.logs("scheduler")


def test_failure_report_includes_component_errors(cluster: Cluster) -> None:
    since = type(cluster.since)(cluster)
    with cluster.log_file("scheduler").open("a") as log:
        log.write("I1217 00:00:00.000 1 scheduler] all is well\nE1217 00:00:00.000 1 scheduler] it broke\n")
    said = dict(since.sections())["warnings and errors of cluster components"]
    assert "--- scheduler\nE1217 00:00:00.000 1 scheduler] it broke" in said


def test_failure_report_includes_host_warnings(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    spec = Spec.load(cluster.home)
    spec.network = SharedNetwork()
    other = Home("other", cluster.home.path.parent)
    other.path.mkdir()
    spec.save(other)
    monkeypatch.setattr(cluster, "own", cluster.own._replace(folder=other.path))
    said = dict(cluster.since.sections())["cluster limitations on this machine"]
    shutil.rmtree(other.path)
    assert "there is no cluster DNS" in said
    assert "  fix: " in said


def test_port_forward_reaches_a_pod(cluster: Cluster, namespace: str) -> None:
    cluster.apply(pod("server", SERVE))
    cluster.wait_for("pod/server", "Ready")

    def page() -> bytes:
        with cluster.port_forward("pod/server", 8080) as port:
            return urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=60).read()

    assert cluster.wait_until(page) == b"hello\n"


def test_every_client_library_fixture_connects_to_the_cluster(
    cluster: Cluster, namespace: str, kubernetes_client: Any, kr8s_client: Any, lightkube_client: Any, httpx_client: Any
) -> None:
    import kubernetes
    from lightkube.resources.core_v1 import ConfigMap

    cluster.apply(configmap("one", a="b"))
    assert kubernetes.client.CoreV1Api(kubernetes_client).read_namespaced_config_map("one", namespace).data["a"] == "b"
    assert "one" in [found.name for found in kr8s_client.get("configmaps")]
    assert lightkube_client.get(ConfigMap, "one").data == {"a": "b"}
    assert httpx_client.get(f"/api/v1/namespaces/{namespace}/configmaps/one").json()["data"] == {"a": "b"}
    kubernetes.config.load_kube_config()  # as an operator without explicit configuration does
    assert kubernetes.client.CoreV1Api().read_namespaced_config_map("one", namespace).data["a"] == "b"


def test_restore_returns_objects_to_the_snapshot(cluster: Cluster, namespace: str, kubectl: Callable[..., str]) -> None:
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": pod("web")["spec"]}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}
    cluster.apply(pod("bare"), configmap("one", a="before"), deployment)
    first = cluster.wait_for("pod/bare", "Ready")["metadata"]["uid"]
    cluster.wait_for("deployment/web", "Available")
    taken = cluster.snapshot()

    kubectl("delete", "pod", "bare")
    kubectl("scale", "deployment/web", "--replicas=3")
    kubectl("create", "namespace", f"{namespace}-more")
    cluster.apply(configmap("one", a="after"), configmap("two"))
    cluster.wait_for("deployment/web", lambda found: found["status"]["readyReplicas"] == 3)

    assert cluster.restore(taken) > 5
    assert cluster.get("configmap/one")["data"] == {"a": "before"}
    assert "two" not in [found["metadata"]["name"] for found in cluster.list("configmaps")]
    assert f"{namespace}-more" not in [found["metadata"]["name"] for found in cluster.list("namespaces")]
    assert cluster.wait_for("pod/bare", "Ready")["metadata"]["uid"] != first
    cluster.wait_until(lambda: len(cluster.list("pods", "app=web")) == 1)
    cluster.wait_for("deployment/web", lambda found: found["status"]["readyReplicas"] == 1)


def test_restore_brings_back_an_owner_and_its_dependents(
    cluster: Cluster, namespace: str, kubectl: Callable[..., str]
) -> None:
    """The garbage collector saw the owner's deletion, and must not act on it after the restore."""
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}}
    [owner] = cluster.apply(service | {"spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}})
    note = configmap("a-note", text="kept")
    reference = {"apiVersion": "v1", "kind": "Service", "name": "web", "uid": owner["metadata"]["uid"]}
    note["metadata"]["ownerReferences"] = [reference]
    cluster.apply(note)

    of_it = "kubernetes.io/service-name=web"

    def slices() -> set[str]:
        return {piece["metadata"]["name"] for piece in cluster.list("endpointslices", of_it)}

    cluster.wait_until(slices)
    taken = cluster.snapshot()
    cluster.delete("service/web")
    cluster.wait_for("configmap/a-note", "delete")
    cluster.wait_until(lambda: not slices())
    cluster.restore(taken)
    old = cluster.wait_until(slices)
    kubectl("delete", "endpointslices", f"--selector={of_it}", "--ignore-not-found")
    cluster.wait_until(lambda: slices() - old)
    assert cluster.get("configmap/a-note")["data"] == {"text": "kept"}


def test_warnings_of_the_cluster_file_and_of_manifests_are_printed(tmp_path, capsys):
    (tmp_path / "cluster.yaml").write_text("{nodes: [], flags: {kubelet: {max-pods: 5}}}")
    with Cluster(config=tmp_path / "cluster.yaml") as made:
        made.apply({"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "old"}})
        assert made.nodes == []
    printed = capsys.readouterr().err
    assert "cluster.yaml: flags.kubelet has no effect" in printed
    assert "Warning: v1 Endpoints is deprecated" in printed


@pytest.mark.binary("busybox")
@pytest.mark.cluster(config=str(Path(__file__).with_name("two.yaml")))
def test_cluster_marker_applies_a_config_file_and_a_custom_image_runs(cluster: Cluster, tmp_path: Path) -> None:
    tiers = {node["metadata"]["name"]: node["metadata"]["labels"].get("tier") for node in cluster.list("nodes")}
    assert tiers == {"front": "web", "back": None}
    assert cluster.get("configmap/settings")["data"] == {"from": "two.yaml"}

    program = Path(shutil.which("busybox") or "").read_bytes()
    image = build([tar_of(("busybox", program))], {"Entrypoint": ["/busybox", "echo", "from my image"]})
    (tmp_path / "shop.tar").write_bytes(packed(docker_files((image, ["example.com/shop:1"]))))
    cluster.load_image(str(tmp_path / "shop.tar"))
    spec = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "example.com/shop:1"}]}
    cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "shop"}, "spec": spec})
    cluster.wait_for("pod/shop", lambda found: found["status"]["phase"] == "Succeeded")
    assert cluster.logs("pod/shop") == "from my image\n"
    with pytest.raises(ClusterError, match="there is no such file"):
        cluster.load_image("nowhere.tar")


def test_advancing_the_clock_triggers_cronjobs_and_job_ttl(cluster: Cluster, namespace: str, clock: Clock) -> None:
    job = {"ttlSecondsAfterFinished": 3600, "template": {"spec": pod("x", "true")["spec"] | {"restartPolicy": "Never"}}}
    cluster.apply({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "once"}, "spec": job})
    cronjob = {"schedule": "0 0 * * *", "timeZone": "Etc/UTC", "jobTemplate": {"spec": job}}
    cluster.apply({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "nightly"}, "spec": cronjob})
    done = cluster.wait_for("job/once", "Complete")
    limited = pod("limited")
    limited["spec"]["activeDeadlineSeconds"] = 7200
    cluster.apply(limited)
    cluster.wait_for("pod/limited", "Ready")
    now = clock.advance(days=1)
    cluster.wait_for("job/once", "delete")
    nightly = cluster.wait_for("cronjob/nightly", lambda found: found["status"]["lastScheduleTime"])
    assert nightly["status"]["lastScheduleTime"] == f"{now:%Y-%m-%d}T00:00:00Z"
    assert done["status"]["completionTime"] < nightly["status"]["lastScheduleTime"]
    failed = cluster.wait_for("pod/limited", lambda found: found["status"]["phase"] == "Failed")
    assert failed["status"]["reason"] == "DeadlineExceeded"
    with pytest.raises(ValueError, match="cannot move back"):
        clock.advance(seconds=-1)
