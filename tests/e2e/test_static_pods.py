"""Static pods, from a node's manifest directory."""

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.testing import Cluster

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root, pytest.mark.binary("kubectl")]

SLEEPER = """
apiVersion: v1
kind: Pod
metadata: {name: sleeper, namespace: NAMESPACE}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: c
    image: mk8s.local/host
    command: [sleep, "600"]
"""


def test_static_pod_runs_until_its_manifest_is_removed(cluster: Cluster, namespace: str) -> None:
    mirror = "pod/sleeper-node-2"
    manifest = cluster.home.manifests("node-2") / "sleeper.yaml"
    manifest.write_text(SLEEPER.replace("NAMESPACE", namespace))
    first = cluster.wait_for(mirror, "Ready", timeout=60)
    assert cluster.kubectl("exec", mirror, "--", "echo", "hello") == "hello\n"
    cluster.delete(mirror)

    def made_anew(pod: Object) -> bool:
        return pod["metadata"]["uid"] != first["metadata"]["uid"] and pod["status"]["containerStatuses"][0]["ready"]

    again = cluster.wait_for(mirror, made_anew, timeout=60)
    ids = [pod["status"]["containerStatuses"][0]["containerID"] for pod in (first, again)]
    assert ids[0] == ids[1], "the container has not noticed"
    manifest.unlink()
    cluster.wait_for(mirror, "delete", timeout=60)
