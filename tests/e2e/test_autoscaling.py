"""Pod metrics, in-place resize and horizontal autoscaling."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.testing import Cluster
from tests.e2e.running import LAUNCHER, ROOT, deployment, run

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root, pytest.mark.binary("kubectl")]


def pod(name: str, *command: str, **resources: Any) -> dict[str, Any]:
    container = {"name": "c", "image": "mk8s.local/host", "command": list(command), "resources": resources}
    spec = {"terminationGracePeriodSeconds": 0, "containers": [container]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def top(kubectl: Callable[..., str]) -> dict[str, tuple[int, int]]:
    """Return each pod's millicores and MiB from ``kubectl top``."""
    rows = [line.split() for line in kubectl("top", "pods", "--no-headers").splitlines()]
    return {row[0]: (int(row[-2].removesuffix("m")), int(row[-1].removesuffix("Mi"))) for row in rows}


def test_top_reports_cpu_and_memory_of_busy_pods(cluster: Cluster, kubectl: Callable[..., str]) -> None:
    """The bounds are wide, because a busy machine gives pods less than their limit."""
    limits = {"cpu": "500m", "memory": "256Mi"}
    hold = "import time; held = b'x' * (64 << 20); time.sleep(1e6)"
    cluster.apply(
        pod("burner", "sh", "-c", "while :; do :; done", limits=limits),
        pod("holder", "python3", "-c", hold, limits=limits),
    )

    def told() -> tuple[int, int] | None:
        """Return the burner's CPU and the holder's memory, once both are past their costly start-up."""
        (burner, _), (holder, memory) = (top(kubectl)[name] for name in ("burner", "holder"))
        return (burner, memory) if holder < burner and memory >= 64 else None

    millicores, mebibytes = cluster.wait_until(told, timeout=60)
    assert 10 <= millicores <= 600
    assert 64 <= mebibytes <= 128
    nodes = kubectl("top", "nodes", "--no-headers").splitlines()
    assert [line.split()[0] for line in nodes] == ["node-1", "node-2"]
    ours = run(cluster, str(LAUNCHER), "top", "pod", "holder", "--containers")
    assert ours.stdout.split()[:6] == ["POD", "NAME", "CPU(cores)", "MEMORY(bytes)", "holder", "c"]


def test_running_pod_is_resized_without_a_restart(cluster: Cluster, kubectl: Callable[..., str]) -> None:
    resources = {"requests": {"cpu": "50m"}, "limits": {"cpu": "100m", "memory": "64Mi"}}
    cluster.apply(pod("grower", "sleep", "infinity", **resources))
    cluster.wait_for("pod/grower", "Ready", timeout=60)
    show = "cat /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null || cat /sys/fs/cgroup/memory.max"

    def limit() -> int:
        return int(kubectl("exec", "grower", "--", "sh", "-c", show))

    assert limit() == 64 << 20
    patch = '{"spec": {"containers": [{"name": "c", "resources": {"limits": {"memory": "128Mi"}}}]}}'
    assert run(cluster, str(LAUNCHER), "patch", "pod", "grower", "--subresource=resize", "-p", patch).returncode == 0
    cluster.wait_until(lambda: limit() == 128 << 20, timeout=60)
    (status,) = cluster.get("pod/grower")["status"]["containerStatuses"]
    assert status["restartCount"] == 0


@pytest.fixture
def quick_autoscaler(cluster: Cluster, tmp_path: Path) -> Iterator[None]:
    """Run a second autoscaler with a short sync period; the cluster's own takes 15 seconds."""
    flags = [
        f"--kubeconfig={cluster.kubeconfig}",
        "--controllers=horizontalpodautoscaling",
        "--leader-elect=false",
        "--secure-port=0",
        "--horizontal-pod-autoscaler-sync-period=1s",
    ]
    with (tmp_path / "controllers.log").open("w") as log:
        started = subprocess.Popen([sys.executable, "-m", "minik8s.controllers", *flags], cwd=ROOT, stderr=log)
        try:
            yield
        finally:
            started.terminate()
            started.wait(30)


@pytest.mark.usefixtures("quick_autoscaler")
def test_hpa_scales_up_under_load_and_down_after_it(cluster: Cluster, kubectl: Callable[..., str]) -> None:
    """Idle pods use no CPU, so even on a busy machine usage is far above the target under load and far below without."""
    web = deployment("front", 1)
    container = web["spec"]["template"]["spec"]["containers"][0]
    container["startupProbe"] = {**container.pop("readinessProbe"), "failureThreshold": 60}
    container["resources"] = {"requests": {"cpu": "10m"}}
    service = {"selector": {"app": "front"}, "ports": [{"port": 80, "targetPort": 8080}]}
    metadata = {"name": "front"}
    target = {"type": "Utilization", "averageUtilization": 50}
    autoscaler = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "front"},
        "minReplicas": 1,
        "maxReplicas": 3,
        "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
        "behavior": {"scaleDown": {"stabilizationWindowSeconds": 3}},
    }
    cluster.apply(
        web,
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": service},
        {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": metadata, "spec": autoscaler},
    )

    def shown() -> tuple[int, int]:
        """Return the ready replicas and their average CPU utilization in percent."""
        (metric,) = cluster.get("hpa/front")["status"]["currentMetrics"]
        ready = cluster.get("deployment/front")["status"].get("readyReplicas", 0)
        return ready, metric["resource"]["current"]["averageUtilization"]

    cluster.wait_until(lambda: shown()[0] == 1 and shown()[1] < 50, timeout=60)
    visit = "import urllib.request as u\nwhile True:\n try: u.urlopen('http://front', timeout=5).read()\n except OSError: pass"
    cluster.apply(pod("visitors", "python3", "-c", visit))
    cluster.wait_until(lambda: shown()[0] > 1, timeout=60)
    cluster.delete("pod/visitors")
    cluster.wait_until(lambda: shown()[0] == 1, timeout=60)
    reasons = ("cpu resource utilization (percentage of request) above target", "All metrics below target")

    def explained() -> bool:
        events = kubectl("get", "events", "--field-selector=involvedObject.kind=HorizontalPodAutoscaler")
        return all(f"reason: {reason}" in events for reason in reasons)

    cluster.wait_until(explained)
