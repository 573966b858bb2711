"""A node with files of its own, for hostPath volumes."""

import os
from pathlib import Path
from typing import Any

from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.volumes.hostpath import NodeMount
from minik8s.kubelet.volumes.nodefiles import NodeFiles
from tests.kubelet.making import container, pod
from tests.kubelet.volumes.harness import Harness


def node(root: Path, *mounts: NodeMount) -> Harness:
    harness = Harness(root / "node")
    harness.layout.make()
    harness.volumes.claims.host = NodeFiles(mounts, harness.layout)
    return harness


async def mounted(harness: Harness, *paths: str, kind: str = "", **fields: Any) -> dict[str, Mount]:
    """Mount each hostPath below /host, and return the runtime's mounts by target."""
    volumes = [{"name": f"v{n}", "hostPath": {"path": path, "type": kind}} for n, path in enumerate(paths)]
    mounts = [{"name": f"v{n}", "mountPath": f"/host{path}", **fields} for n, path in enumerate(paths)]
    of = pod(container(volumeMounts=mounts), volumes=volumes)
    await harness.volumes.set_up(of)
    found = harness.volumes.mounts(of, of["spec"]["containers"][0], {})
    by_target = {os.path.normpath(mount.container_path): mount for mount in found}
    assert len(by_target) == len(found), "Docker refuses two mounts at one path"
    return by_target
