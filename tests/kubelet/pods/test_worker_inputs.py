"""What a pod's start takes from its node, and what a deletion waits for."""

import asyncio
import re
from pathlib import Path

import pytest

from tests.kubelet.conftest import Node

pytestmark = pytest.mark.linux


async def test_no_sandbox_while_a_nameserver_has_no_address(node: Node, tmp_path: Path) -> None:
    resolv_conf = tmp_path / "resolv.conf"
    resolv_conf.write_text("nameserver 192.0.2.1\nnameserver\n")
    await node.start(f"--resolv-conf={resolv_conf}")
    await node.create("web")
    events = await node.until("a refusal", lambda: node.events("FailedCreatePodSandBox"))
    assert f"remove the nameserver line without an address in {resolv_conf}" in events[0]["message"]
    resolv_conf.write_text("nameserver 192.0.2.1\n")
    await node.running("web")


async def test_downward_api_has_the_kubelets_annotations(node: Node) -> None:
    paths = {name: f"metadata.annotations['kubernetes.io/config.{name}']" for name in ("source", "seen")}
    env = [{"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}} for name, path in paths.items()]
    await node.start()
    await node.create("web", {"env": env})
    assert "annotations" not in (await node.running("web"))["metadata"]
    variables = dict(node.runtime.configs[node.runtime.find("c").id].envs)
    assert variables["source"] == "api"
    assert re.fullmatch(r"[\d-]+T[\d:]+\.\d{9}Z", variables["seen"])


async def test_deletion_waits_for_the_post_start_hook(node: Node) -> None:
    released = asyncio.Event()
    steps = []

    async def answer(container_id: str, command: list[str]) -> tuple[bytes, bytes, int]:
        steps.append(command[0])
        if command == ["postStart"]:
            await released.wait()
            steps.append("its end")
        return b"", b"", 0

    node.runtime.exec_answer = answer
    kubelet = await node.start()
    await node.create("web", {"lifecycle": {hook: {"exec": {"command": [hook]}} for hook in ("postStart", "preStop")}})
    await node.until("the hook runs", lambda: steps)
    await node.delete("web")
    await node.until("the kubelet knows", lambda: kubelet.workers.pods()[0]["metadata"].get("deletionTimestamp"))
    released.set()
    await node.gone("web")
    assert steps == ["postStart", "its end", "preStop"]
