"""Eviction of pods that exceed their ephemeral storage limits."""

from typing import Any

import pytest

from minik8s.testing import Cluster

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root]


def writer(name: str, target: str, container: dict[str, Any], **spec: Any) -> dict[str, Any]:
    command = ["/bin/sh", "-c", f"head -c 3000000 /dev/zero > {target}; exec sleep 600"]
    body = {"name": "c", "image": "mk8s.local/host", "command": command, **container}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {"containers": [body], **spec}}


def test_pod_over_its_storage_limit_is_evicted_with_the_reason(cluster: Cluster, namespace: str) -> None:
    limit = {"resources": {"limits": {"ephemeral-storage": "1Mi"}}}
    mount = {"volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}]}
    volumes = [{"name": "scratch", "emptyDir": {"sizeLimit": "1Mi"}}]
    cluster.apply(writer("own-root", "/tmp/file", limit), writer("volume", "/scratch/file", mount, volumes=volumes))

    def why(name: str) -> str:
        gone = cluster.wait_for(f"pod/{name}", lambda pod: pod["status"]["reason"] == "Evicted", timeout=60)
        assert gone["status"]["phase"] == "Failed"
        return str(gone["status"]["message"])

    assert why("own-root") == "Pod ephemeral local storage usage exceeds the total limit of containers 1Mi. "
    assert why("volume") == 'Usage of EmptyDir volume "scratch" exceeds the limit "1Mi". '
