"""Features of pods that need support from the container runtime."""

import shlex
from collections.abc import Callable
from typing import Any

import pytest

from minik8s.cluster.state.spec import Spec
from minik8s.testing import Cluster
from tests.behaviour.deployments import home_of
from tests.behaviour.differences import MACHINE_NETWORK, NO_LIMITS
from tests.behaviour.pods import http_get, node_address, output_of
from tests.clients.pods import pod
from tests.ports import free_port


def container(name: str, script: str, **fields: Any) -> dict[str, Any]:
    mounts = [{"name": "shared", "mountPath": "/shared"}]
    command = ["/bin/sh", "-c", script]
    return {"name": name, "image": "mk8s.local/host", "command": command, "volumeMounts": mounts, **fields}


def test_sidecars_probe_grace_resize_and_ephemeral_containers(
    cluster: Cluster, namespace: str, kubectl: Callable[..., str], differs
) -> None:
    started = {"exec": {"command": ["cat", "/shared/ready"]}, "periodSeconds": 1}
    hopeless = {"exec": {"command": ["false"]}, "failureThreshold": 1, "terminationGracePeriodSeconds": 1}
    spec = {
        "terminationGracePeriodSeconds": 300,
        "volumes": [{"name": "shared", "emptyDir": {}}],
        "initContainers": [
            container("side", "touch /shared/ready; exec sleep 600", restartPolicy="Always", startupProbe=started)
        ],
        "containers": [
            container("main", "ls /shared; exec sleep 600", resources={"limits": {"memory": "64Mi"}}),
            container("deaf", "trap '' TERM; while :; do sleep 1; done", livenessProbe=hopeless),
        ],
    }
    cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "modern"}, "spec": spec})

    def restarts(pod: dict[str, Any]) -> dict[str, int]:
        status = pod["status"]
        return {c["name"]: c["restartCount"] for c in (*status["initContainerStatuses"], *status["containerStatuses"])}

    # Within the probe's second and not the pod's five minutes.
    cluster.wait_for("pod/modern", lambda pod: restarts(pod)["deaf"] > 0, timeout=90)
    assert kubectl("logs", "modern", "-c", "main").split() == ["ready"]

    patch = '{"spec": {"containers": [{"name": "main", "resources": {"limits": {"memory": "96Mi"}}}]}}'
    kubectl("patch", "pod", "modern", "--subresource=resize", "-p", patch)
    show = "cat /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null || cat /sys/fs/cgroup/memory.max"
    if not differs(NO_LIMITS):
        limit = ("exec", "modern", "-c", "main", "--", "sh", "-c", show)
        cluster.wait_until(lambda: int(kubectl(*limit)) == 96 << 20, what="the new limit to hold")
    kubectl(
        "debug", "modern", "--image=mk8s.local/host", "--target=main", "-c", "visitor", "--", "cat", "/proc/1/cmdline"
    )
    cluster.wait_until(
        lambda: kubectl("logs", "modern", "-c", "visitor") == "sleep\x00600\x00", what="the visitor's words"
    )
    found = restarts(cluster.get("pod/modern"))
    assert (found["side"], found["main"]) == (0, 0)
    kubectl("delete", "pod", "modern", "--grace-period=1", "--wait=false")


@pytest.mark.binary("busybox")
def test_host_network_pod_answers_on_its_nodes_address(cluster: Cluster, namespace: str, differs) -> None:
    node = node_address(cluster, "node-1")
    address = Spec.load(home_of(cluster)).host_address if differs(MACHINE_NETWORK) else node
    port = free_port()
    server = pod("host", f"cd /tmp; echo page >index.html; exec busybox httpd -f -p {address}:{port}")
    server["spec"] |= {"hostNetwork": True, "nodeName": "node-1"}
    cluster.apply(server)
    assert cluster.wait_for("pod/host", "Ready", timeout=120)["status"]["podIP"] == node
    fetch = f"until {shlex.join(http_get(address, port))} 2>/dev/null; do sleep 0.2; done"
    assert output_of(cluster, "client", fetch)[-1] == "page"


def test_pod_level_memory_limit_applies_to_the_sum_of_the_containers(cluster: Cluster, namespace: str, differs) -> None:
    """Each container fits into the limit alone."""
    allocate = "exec python3 -S -c 'import time; data = b\"x\" * (60 << 20); print(1, flush=True); time.sleep(600)'"
    spec = {
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 0,
        "resources": {"limits": {"memory": "100Mi"}},
        "containers": [container(name, allocate, volumeMounts=[]) for name in ("first", "second")],
    }
    cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pair"}, "spec": spec})

    def one_was_killed() -> bool:
        statuses = cluster.get("pod/pair")["status"]["containerStatuses"]
        return any(status["state"].get("terminated", {}).get("exitCode") == 137 for status in statuses)

    def both_have_allocated() -> bool:
        return cluster.logs("pod/pair").split() == ["1", "1"]

    cluster.wait_until(lambda: one_was_killed() or (differs(NO_LIMITS) and both_have_allocated()), timeout=120)
