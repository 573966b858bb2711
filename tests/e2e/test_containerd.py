"""A cluster whose containers run in a containerd of its own."""

from collections.abc import Callable
from typing import Any

import pytest

from minik8s.testing import Cluster

pytestmark = [
    pytest.mark.root,
    pytest.mark.binary("containerd", "runc", "kubectl"),
    pytest.mark.cluster(runtime="containerd"),
]


def container(name: str, script: str, **fields: Any) -> dict[str, Any]:
    mounts = [{"name": "shared", "mountPath": "/shared"}]
    command = ["/bin/sh", "-c", script]
    return {"name": name, "image": "mk8s.local/host", "command": command, "volumeMounts": mounts, **fields}


def test_containerd_supports_sidecars_probe_grace_resize_and_ephemeral_containers(
    cluster: Cluster, namespace: str, kubectl: Callable[..., str]
) -> None:
    """These newer pod features all need support from the runtime."""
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
    cluster.wait_until(
        lambda: int(kubectl("exec", "modern", "-c", "main", "--", "sh", "-c", show)) == 96 << 20,
        what="the new limit to hold",
    )
    kubectl(
        "debug", "modern", "--image=mk8s.local/host", "--target=main", "-c", "visitor", "--", "cat", "/proc/1/cmdline"
    )
    cluster.wait_until(
        lambda: kubectl("logs", "modern", "-c", "visitor") == "sleep\x00600\x00", what="the visitor's words"
    )
    found = restarts(cluster.get("pod/modern"))
    assert (found["side"], found["main"]) == (0, 0)
