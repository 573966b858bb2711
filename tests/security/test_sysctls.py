"""Tests that a pod's sysctls never affect the host."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import NamespaceMode
from minik8s.testing import Cluster
from tests.kubelet.cri.conftest import Node, own_network
from tests.kubelet.cri.conftest import native as runtime
from tests.kubelet.cri.docker_node import busybox
from tests.kubelet.cri.docker_node import node as engine
from tests.security.conftest import on_each_runtime

__all__ = ["busybox", "engine", "own_network", "runtime"]

pytestmark = [pytest.mark.root]

SETTING = Path("/proc/sys/vm/swappiness")
OTHER = "59"

#: The same setting of the whole machine, in every spelling that some program has taken for a path.
SPELLINGS = (
    "vm.swappiness",
    "vm/swappiness",
    "net/../vm/swappiness",
    "net.ipv4/../../vm/swappiness",
    "net.//.vm.swappiness",
    "kernel.shm/../../vm/swappiness",
    "/proc/sys/vm/swappiness",
)


@pytest.fixture
def swappiness() -> Iterator[str]:
    """The machine's own value; put back should an attack succeed."""
    before = SETTING.read_text()
    yield before
    if SETTING.read_text() != before:
        SETTING.write_text(before)


def pod(image: str, sysctl: str, value: str) -> dict[str, Any]:
    spec = {
        "terminationGracePeriodSeconds": 0,
        "restartPolicy": "Never",
        "securityContext": {"sysctls": [{"name": sysctl, "value": value}]},
        "containers": [{"name": "c", "image": image, "imagePullPolicy": "IfNotPresent", "command": ["sleep", "60"]}],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "greedy"}, "spec": spec}


@pytest.mark.cluster
@on_each_runtime
@pytest.mark.parametrize("sysctl", ["vm.swappiness", "vm/swappiness", "kernel.msgmax"])
def test_pod_with_a_node_level_sysctl_is_rejected(
    cluster: Cluster, namespace: str, image: str, swappiness: str, sysctl: str
) -> None:
    cluster.apply(pod(image, sysctl, OTHER))
    decided = cluster.wait_for("pod/greedy", lambda found: found["status"]["phase"] in ("Failed", "Running"))
    assert SETTING.read_text() == swappiness
    status, shown = decided["status"], sysctl.replace("/", ".")
    assert (status["phase"], status.get("reason")) == ("Failed", "SysctlForbidden")
    assert status["message"] == f'Pod was rejected: forbidden sysctl: "{shown}" not allowlisted'


@pytest.mark.cluster
@on_each_runtime
def test_safe_sysctl_applies_only_to_the_pod(cluster: Cluster, namespace: str, image: str) -> None:
    """Also when it is written with slashes, as sysctl(8) allows."""
    file = Path("/proc/sys/net/ipv4/ip_unprivileged_port_start")
    ours = file.read_text()
    cluster.apply(pod(image, "net/ipv4/ip_unprivileged_port_start", "77"))
    cluster.wait_for("pod/greedy", "Ready", timeout=60)
    assert cluster.kubectl("exec", "greedy", "--", "cat", str(file)) == "77\n"
    assert file.read_text() == ours


@pytest.mark.parametrize("sysctl", SPELLINGS)
async def test_no_sysctl_spelling_makes_the_native_runtime_change_the_host(
    runtime: Node, swappiness: str, sysctl: str
) -> None:
    """The runtime checks sysctls itself, without relying on the kubelet's admission."""
    with pytest.raises(RuntimeServiceError, match="sysctl"):
        await runtime.sandbox("greedy", sysctls={sysctl: OTHER})
    assert SETTING.read_text() == swappiness
    assert await runtime.runtime.list_pod_sandbox() == []


@pytest.mark.docker
@pytest.mark.binary("busybox")
async def test_no_sysctl_spelling_makes_docker_change_the_host(engine: Node, swappiness: str) -> None:
    for sysctl in SPELLINGS:
        with pytest.raises(RuntimeServiceError, match="sysctl"):
            await engine.sandbox("greedy", sysctls={sysctl: OTHER})
        assert SETTING.read_text() == swappiness, sysctl


@pytest.mark.parametrize(
    ("sysctl", "shared"),
    [
        ("net.ipv4.tcp_syncookies", {"network": NamespaceMode.NODE}),
        ("kernel.shm_rmid_forced", {"ipc": NamespaceMode.NODE}),
    ],
)
async def test_pod_cannot_set_sysctls_in_a_host_namespace(runtime: Node, sysctl: str, shared: dict[str, Any]) -> None:
    place = Path("/proc/sys", sysctl.replace(".", "/"))
    before = place.read_text()
    with pytest.raises(RuntimeServiceError, match="not allowed in the host's"):
        await runtime.sandbox("greedy", sysctls={sysctl: before.strip()}, **shared)
    assert place.read_text() == before
