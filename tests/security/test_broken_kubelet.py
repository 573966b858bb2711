"""Tests that a compromised kubelet's certificate gives no control over other nodes."""

import json
import subprocess
from pathlib import Path

import pytest

from minik8s.cluster.state.spec import Spec
from minik8s.testing import Cluster
from tests.e2e.running import LAUNCHER

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root, pytest.mark.binary("kubectl")]


def test_kubelet_reported_address_cannot_inject_host_commands(cluster: Cluster, tmp_path: Path) -> None:
    """Adding a node and resuming a cluster both run as root."""
    proof = tmp_path / "proof"
    node = cluster.get("node/node-2")
    del node["metadata"]["resourceVersion"]  # whatever the kubelet itself writes meanwhile
    [address] = [a for a in node["status"]["addresses"] if a["type"] == "InternalIP"]
    honest = address["address"]
    command = f"netns exec {Spec.load(cluster.home).namespace('node-2')} touch {proof}"

    def report(text: str) -> None:
        address["address"] = text
        kubeconfig = str(cluster.home.kubeconfigs / "kubelet-node-2")
        path = "/api/v1/nodes/node-2/status"
        cluster.kubectl("--kubeconfig", kubeconfig, "replace", "--raw", path, "-f", "-", input=json.dumps(node))

    report(f"{honest} dev {Spec.load(cluster.home).bridge}\n{command}\nroute show via {honest}")
    try:
        subprocess.run([LAUNCHER, "up", "--name", cluster.home.name], env=cluster.environment, check=True)
        assert not proof.exists()
    finally:
        report(honest)
    assert cluster.status().healthy
