"""A third-party CSI driver in a running cluster."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.kubelet.volumes import mounting
from minik8s.testing import Cluster
from tests.e2e.running import ROOT
from tests.kubelet.volumes.csi.driver import NAME

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root, pytest.mark.binary("kubectl")]

CLASS = f"""
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {{name: folders}}
provisioner: {NAME}
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
"""
CLAIM = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: disk}
spec:
  storageClassName: folders
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
"""


def pod(name: str, node: str, command: str) -> str:
    return f"""
apiVersion: v1
kind: Pod
metadata: {{name: {name}}}
spec:
  nodeSelector: {{kubernetes.io/hostname: {node}}}
  terminationGracePeriodSeconds: 0
  containers:
  - name: c
    image: mk8s.local/host
    command: [sh, -c, "{command}"]
    volumeMounts: [{{name: v, mountPath: /disk}}]
  volumes: [{{name: v, persistentVolumeClaim: {{claimName: disk}}}}]
"""


@pytest.fixture
def disks(cluster: Cluster, namespace: str, tmp_path: Path) -> Iterator[Path]:
    """Run the CSI driver next to the kubelets, and yield the directory that holds its volumes."""
    folder = tmp_path / "disks"
    roots = [str(cluster.home.node(name)) for name in cluster.nodes]
    command = [sys.executable, "-m", "tests.e2e.csi_driver", str(cluster.kubeconfig), str(folder), *roots]
    driver = subprocess.Popen(command, cwd=ROOT)
    try:
        yield folder
        cluster.delete("pod/second")
        cluster.delete("pvc/disk")
        cluster.wait_until(lambda: not cluster.list("volumeattachments"), 60, "it is detached")
        cluster.wait_until(lambda: not list(folder.iterdir()), 60, "the volume is gone")
    finally:
        driver.kill()
        driver.wait()
        cluster.delete("storageclass/folders")
        for path in reversed(mounting.below(cluster.home.path)):
            if "kubernetes.io" in str(path) and NAME in str(path):
                mounting.unmount(path)


def told(cluster: Cluster, name: str) -> dict[str, str]:
    """Return an object's event messages by reason."""
    return {e["reason"]: e["message"] for e in cluster.list("events") if e["involvedObject"]["name"] == name}


def attached_to(cluster: Cluster) -> list[str]:
    return [found["spec"]["nodeName"] for found in cluster.list("volumeattachments")]


def test_volume_follows_its_pod_and_is_never_attached_to_two_nodes(cluster: Cluster, disks: Path) -> None:
    cluster.apply(CLASS, CLAIM, pod("first", "node-1", "echo kept > /disk/file; sleep 1000"))
    cluster.wait_for("pod/first", "Ready", timeout=60)
    assert attached_to(cluster) == ["node-1"]

    cluster.apply(pod("second", "node-2", "cat /disk/file; sleep 1000"))
    message = cluster.wait_until(lambda: told(cluster, "second")["FailedAttachVolume"])
    assert message.startswith("Multi-Attach error for volume")
    assert message.endswith("Volume is already used by pod(s) first")
    cluster.delete("pod/first")
    cluster.wait_for("pod/second", "Ready", timeout=60)
    cluster.wait_until(lambda: cluster.logs("pod/second") == "kept\n")

    cluster.kubectl("patch", "pvc", "disk", "-p", '{"spec": {"resources": {"requests": {"storage": "2Gi"}}}}')
    grown = cluster.wait_for("pvc/disk", lambda claim: claim["status"]["capacity"]["storage"] == "2Gi")
    assert {each["type"] for each in grown["status"].get("conditions", ())} <= {"Unused"}
    cluster.wait_until(lambda: {"ExternalExpanding", "FileSystemResizeSuccessful"} <= told(cluster, "disk").keys())


def test_volume_stays_attached_to_an_unresponsive_node_until_unmounted(cluster: Cluster, disks: Path) -> None:
    """Force-deleting a pod does not stop its containers, so no other node may write to the volume yet."""
    cluster.apply(CLASS, CLAIM, pod("held", "node-1", "sleep 1000"))
    cluster.wait_for("pod/held", "Ready", timeout=60)
    cluster.kill("kubelet-node-1", signal.SIGSTOP)
    try:
        cluster.kubectl("delete", "pod", "held", "--force", "--grace-period=0")
        cluster.apply(pod("second", "node-2", "sleep 1000"))
        cluster.wait_until(lambda: told(cluster, "second")["FailedAttachVolume"])
        assert attached_to(cluster) == ["node-1"]
    finally:
        cluster.kill("kubelet-node-1", signal.SIGCONT)
    cluster.wait_for("pod/second", "Ready", timeout=60)
    assert attached_to(cluster) == ["node-2"]
