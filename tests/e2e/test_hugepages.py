"""Pods with huge pages, on a machine that has some while the test runs."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.running import Running, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("kubectl", "fallocate")]

PAGES = Path("/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages")


@pytest.fixture
def running(tmp_path: Path) -> Iterator[Running]:
    """Yield a cluster on a host with ten extra 2 MiB huge pages."""
    before = int(PAGES.read_text())
    made = Running(tmp_path, "huge")
    try:
        PAGES.write_text(str(before + 10))
        made.up()
        yield made
    finally:
        made.down("--purge")
        PAGES.write_text(str(before))


def pod(name: str, amount: str, script: str) -> dict[str, Any]:
    resources = {"limits": {"hugepages-2Mi": amount, "memory": "50Mi"}}
    mounts = [{"name": "huge", "mountPath": "/huge"}]
    about: dict[str, Any] = {"resources": resources, "volumeMounts": mounts}
    container = {"name": "main", "image": "mk8s.local/host", "command": ["sh", "-c", script], **about}
    volumes = [{"name": "huge", "emptyDir": {"medium": "HugePages"}}]
    spec = {"restartPolicy": "Never", "containers": [container], "volumes": volumes}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def test_a_pod_gets_as_many_huge_pages_as_it_asks_for(running: Running) -> None:
    [node] = running.get("nodes")["items"]
    there = node["status"]["allocatable"]["hugepages-2Mi"]
    assert there == node["status"]["capacity"]["hugepages-2Mi"] != "0"
    script = "fallocate -l 4M /huge/right && ! fallocate -l 2M /huge/more 2>&1 && stat -fc %s /huge"
    running.apply(pod("modest", "4Mi", script), pod("greedy", f"{int(there.removesuffix('Mi')) + 2}Mi", "true"))

    def ended() -> Any:
        return running.get("pod", "modest")["status"]["phase"] in ("Succeeded", "Failed")

    eventually(ended, "the pod has ended", 30)
    assert "No space left on device" in running.kubectl("logs", "modest")
    assert running.kubectl("logs", "modest").splitlines()[-1] == str(2 << 20)
    [scheduled] = eventually(lambda: running.get("pod", "greedy")["status"].get("conditions"), "an attempt", 30)
    assert "1 Insufficient hugepages-2Mi" in scheduled["message"]
