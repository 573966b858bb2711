"""Adding and removing nodes of a running cluster."""

from pathlib import Path

import pytest

from tests.e2e.running import Running, deployment, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root]


def test_node_is_added_and_another_is_removed_completely(mine: Running) -> None:
    mine.up()
    mine.apply(deployment("web", replicas=2))
    mine.kubectl("rollout", "status", "deployment/web", timeout=90)
    namespace, folder = mine.spec.namespace("node-1"), mine.home.node("node-1")
    assert "node/node-2 added" in mine.mk8s("node", "add", "--name", mine.name).stdout

    assert "node/node-1 removed" in mine.mk8s("node", "remove", "node-1", "--name", mine.name).stdout
    assert {n["metadata"]["name"] for n in mine.get("nodes")["items"]} == {"node-2"}
    assert {row["name"] for row in mine.status()["processes"] if row["name"].startswith(("kubelet", "proxy"))} == {
        "kubelet-node-2",
        "proxy-node-2",
    }
    assert not Path("/run/netns", namespace).exists()
    assert not folder.exists()
    assert not list(mine.home.pki.glob("kubelet-node-1*"))
    mine.kubectl("rollout", "status", "deployment/web", timeout=90)
    assert {pod["spec"]["nodeName"] for pod in mine.get("pods")["items"]} == {"node-2"}

    mine.down()
    mine.up()
    assert mine.spec.node_names == ["node-2"]
    assert "adding 1 node" in mine.up("--nodes", "2").stdout
    assert mine.spec.node_names == ["node-1", "node-2"]
    mine.assert_healthy()
    mine.kubectl("delete", "deployment/web")
    mine.mk8s("node", "remove", "node-2", "--name", mine.name)
    assert_node_with_local_volume_data_is_removed_only_on_request(mine)


def assert_node_with_local_volume_data_is_removed_only_on_request(mine: Running) -> None:
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "diary"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
    }
    user = deployment("writer", replicas=1)
    user["spec"]["template"]["spec"]["volumes"] = [{"name": "d", "persistentVolumeClaim": {"claimName": "diary"}}]
    mine.apply(claim, user)
    eventually(lambda: mine.get("pvc", "diary")["status"]["phase"] == "Bound", "the claim is bound")
    refused = mine.mk8s("node", "remove", "node-1", "--name", mine.name, check=False)
    assert refused.returncode == 1
    assert refused.stderr.startswith("error: removing node-1 would delete:\n  the data of default/diary\n")
    assert not mine.get("node", "node-1")["spec"].get("unschedulable")
    assert "node/node-1 removed" in mine.mk8s("node", "remove", "node-1", "--force", "--name", mine.name).stdout
    assert mine.get("nodes")["items"] == []
    unknown = mine.mk8s("node", "remove", "node-1", "--name", mine.name, check=False)
    assert unknown.stderr.startswith(f"error: cluster {mine.name} has no node node-1, but none at all")
