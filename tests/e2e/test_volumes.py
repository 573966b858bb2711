"""Persistent volumes in a running cluster."""

import json
import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.testing import Cluster
from tests.disks import loop_device
from tests.e2e.running import ROOT, Running, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("kubectl")]
EXAMPLE = str(ROOT / "examples" / "04-visits.yaml")


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[str]:
    with loop_device(tmp_path) as device:
        yield device


def visit(cluster: Running) -> tuple[int, str]:
    """Request the example's page; return the visit count and the time of the first visit."""
    page = "/api/v1/namespaces/default/services/visits/proxy/"
    said = eventually(lambda: cluster.kubectl("get", "--raw", page), "the page answers")
    _, count, _, since = said.split(maxsplit=3)
    return int(count), since


def test_volume_data_survives_restarts_and_is_deleted_with_its_claim(mine: Running) -> None:
    mine.up("-f", EXAMPLE)
    visits = [visit(mine)]
    os.kill(mine.record("kubelet-node-1").pid, signal.SIGKILL)
    mine.kubectl("delete", "pod", "visits-0")
    visits.append(visit(mine))

    mine.down()
    mine.up()
    visits.append(visit(mine))
    counts, since = zip(*visits, strict=True)
    assert sorted(set(counts)) == list(counts), "every visit counts on"
    assert len(set(since)) == 1

    more = {"spec": {"resources": {"requests": {"storage": "2Gi"}}}}
    mine.kubectl("patch", "pvc", "data-visits-0", "-p", json.dumps(more))
    eventually(
        lambda: mine.get("pvc", "data-visits-0")["status"]["capacity"]["storage"] == "2Gi", "the claim has grown"
    )

    volumes = mine.home.node("node-1") / "local-volumes"
    (kept,) = volumes.iterdir()
    mine.kubectl("delete", "statefulset/visits", "pvc/data-visits-0")
    eventually(lambda: not kept.exists(), "the data are gone")
    eventually(lambda: not mine.get("pv")["items"], "the volume is gone")


@pytest.mark.cluster(nodes=2)
def test_pod_gets_its_raw_block_volume_and_no_other_device(cluster: Cluster, namespace: str, disk: str) -> None:
    shared = {"storageClassName": namespace, "volumeMode": "Block", "accessModes": ["ReadWriteOnce"]}
    here = {"key": "kubernetes.io/hostname", "operator": "In", "values": ["node-2"]}
    where = {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}}
    volume = {**shared, "capacity": {"storage": "1Mi"}, "local": {"path": disk}, "nodeAffinity": where}
    claim = {**shared, "resources": {"requests": {"storage": "1Mi"}}}
    write = (
        "echo written | dd of=/dev/own conv=notrunc; head -c 8 /dev/own; mknod /dev/other b 254 0; head -c 1 /dev/other"
    )
    container = {
        "name": "c",
        "image": "mk8s.local/host",
        "command": ["sh", "-c", f"({write}) 2>&1"],
        "volumeDevices": [{"name": "v", "devicePath": "/dev/own"}],
    }
    volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": "raw"}}]
    pod = {"restartPolicy": "Never", "containers": [container], "volumes": volumes}
    cluster.apply(
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": namespace}, "spec": volume},
        {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "raw"}, "spec": claim},
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "raw"}, "spec": pod},
    )
    cluster.wait_for("pod/raw", lambda found: found["status"]["phase"] in ("Succeeded", "Failed"), timeout=60)
    said = cluster.logs("pod/raw")
    assert "written" in said
    assert "Operation not permitted" in said.splitlines()[-1]
    assert Path(disk).read_bytes()[:8] == b"written\n"
    cluster.delete(f"pv/{namespace}")
