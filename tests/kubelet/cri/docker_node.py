"""A node on the Docker runtime, and its test image."""

import asyncio
import os
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from minik8s.kubelet.cri import connect
from minik8s.kubelet.cri.docker.purge import purge
from tests.kubelet.cri.conftest import Node

IMAGE = "mk8s.local/busybox:latest"
ENDPOINT = os.environ.get("DOCKER_HOST", "unix:///var/run/docker.sock")
REPOSITORY = Path(__file__).parents[3]


@pytest.fixture(scope="session")
def busybox() -> str:
    if subprocess.run(["docker", "image", "inspect", IMAGE], capture_output=True).returncode:
        subprocess.run([str(REPOSITORY / "tests" / "images" / "build.sh"), IMAGE], check=True)
    return IMAGE


class DockerNode(Node):
    async def create(self, sandbox: str, script: str, name: str = "main", **fields: object) -> str:
        fields.setdefault("image", IMAGE)
        return await super().create(sandbox, script, name, **fields)


@pytest.fixture
async def node(own_network: None, busybox: str, tmp_path: Path) -> AsyncIterator[DockerNode]:
    root_dir = str(tmp_path / "node")
    runtime, images = connect(ENDPOINT, node_name="docker-test", root_dir=root_dir, pod_cidr="10.98.3.0/24")
    await runtime.start()
    found = DockerNode(runtime, images, root_dir, tmp_path / "logs")
    try:
        yield found
    finally:
        await found.runtime.close()
        assert await asyncio.to_thread(purge, ENDPOINT, root_dir) == []
