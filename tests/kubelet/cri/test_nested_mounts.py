"""The mounts that the kubelet plans for nested volumes and for parents of the node's directories, on each runtime."""

from pathlib import Path

import pytest

from minik8s.kubelet.volumes.hostpath import NodeMount
from tests.kubelet.cri.conftest import AnyNode
from tests.kubelet.volumes.nested import mounting, mounts_of, set_up
from tests.kubelet.volumes.nodefiles import mounted as host_mount
from tests.kubelet.volumes.nodefiles import node as node_with

pytestmark = [pytest.mark.root, pytest.mark.binary("busybox")]


async def test_nested_mounts_start_and_survive_updates(node: AnyNode, tmp_path: Path) -> None:
    (tmp_path / "var/lib/other").mkdir(parents=True)
    (tmp_path / "var/lib/other/file").write_text("machine")
    harness = node_with(tmp_path, NodeMount("/var", str(tmp_path / "var")))
    (harness.layout.logs / "file").write_text("log")
    of = mounting(("cache", "/shop/tls/cache/today"), ("keys", "/shop/tls"), ("main", "/shop"))
    await set_up(harness, of, conf="old")
    parent = await host_mount(harness, "/var", readOnly=True)
    container = await node.run(await node.sandbox(), "sleep 600", mounts=[*mounts_of(harness, of), *parent.values()])
    script = "cd /shop; touch tls/cache/today/file && echo $(cat conf) $(cat tls/key)"
    assert await node.shell(container, script) == "old secret"
    await set_up(harness, of, conf="new", tls="hidden")
    assert await node.shell(container, script) == "new secret"
    script = "cd /host/var; cat lib/other/file log/pods/file lib/kubelet/logs/pods/file"
    assert await node.shell(container, script) == "machineloglog"
