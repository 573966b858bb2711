"""An image that another replaces under its tag is freed once no container uses it, on each runtime."""

import asyncio
import os
import shutil
from pathlib import Path

import pytest

from tests.imagecommand import main
from tests.kubelet.cri.conftest import AnyNode

pytestmark = [pytest.mark.root, pytest.mark.binary("busybox")]

NAME = f"tests.example/rebuilt:{os.getpid()}"  # Docker's engine is everybody's


async def build(node: AnyNode, folder: Path, version: str, known: list[str]) -> str:
    """Build the next image under :data:`NAME`, and return its id."""
    (folder / "version").write_text(f"{version} {os.getpid()}")
    assert await asyncio.to_thread(main, [node.engine.place, "build", str(folder), "--tag", NAME]) == 0

    async def listed() -> str | None:
        image = await node.images.image_status(NAME)
        return image.id if image and image.id not in known else None

    return await node.until(listed, "the new image")


async def freed(node: AnyNode, id: str) -> None:
    async def gone() -> bool:
        return await node.images.image_status(id) is None

    await node.until(gone, f"image {id} to be freed")


async def test_replaced_image_is_freed_after_its_last_container(node: AnyNode, tmp_path: Path) -> None:
    folder = tmp_path / "image"
    folder.mkdir()
    shutil.copy(shutil.which("busybox") or "", folder)
    used = await build(node, folder, "used", [])
    try:
        container = await node.run(await node.sandbox(), "", image=NAME, command=["/busybox", "sleep", "600"])
        unused = await build(node, folder, "unused", [used])
        await build(node, folder, "latest", [used, unused])
        await freed(node, unused)
        output, _, _ = await node.runtime.exec_sync(container, ["/busybox", "cat", "/version"], 20)
        assert output.startswith(b"used ")
        await node.runtime.stop_container(container, 0)
        await node.runtime.remove_container(container)
        await freed(node, used)
    finally:
        await node.images.remove_image(NAME)
