"""``mk8s.local/host`` and images built on it, on Docker and containerd."""

import asyncio
import os

import pytest

from minik8s.kubelet.cri.imagecommand import main as images
from minik8s.kubelet.criapi import ImageNotFound, Mount
from minik8s.kubelet.images import folder
from tests.kubelet.cri.conftest import IMAGE, RUNTIMES

pytestmark = [
    pytest.mark.root,
    pytest.mark.binary("busybox"),
    pytest.mark.parametrize("engine", RUNTIMES[1:], indirect=True),
]


async def test_the_host_image_runs_the_machines_programs_with_a_volume_below_usr(node, tmp_path):
    (tmp_path / "note").write_text("mounted")
    assert await node.images.pull_image(IMAGE) == (await node.images.image_status(IMAGE)).id
    script = "cat /usr/src/mk8s-test/note; echo; touch /usr/bin/mk8s-test 2>&- || echo read-only; [ -e /etc/shadow ] || echo private"
    mounts = [Mount("/usr/src/mk8s-test/note", str(tmp_path / "note"))]
    assert await node.output(await node.sandbox(), script, image=IMAGE, mounts=mounts) == "mounted\nread-only\nprivate"
    assert not os.path.exists("/usr/src/mk8s-test")
    with pytest.raises(ImageNotFound, match="in no registry"):
        await node.images.pull_image("mk8s.local/other")


async def test_an_image_built_on_the_host_image_adds_its_files_to_the_machines(node, tmp_path, capsys):
    (tmp_path / "app").mkdir()
    (tmp_path / "app" / "mk8s-tool").write_text("#!/bin/sh\necho tool\n")
    (tmp_path / "app" / "mk8s-tool").chmod(0o755)
    name = f"tests.example/tool:{os.getpid()}"
    build = ["build", str(tmp_path / "app"), f"--tag={name}", f"--from={IMAGE}", "--to=/usr/local/sbin"]
    assert await asyncio.to_thread(images, [node.engine.place, *build]) == 0
    id = (await node.images.image_status(name)).id
    try:
        assert capsys.readouterr().out.splitlines()[-1:] == [f"loaded {name}"]
        assert await node.output(await node.sandbox(), "mk8s-tool | tr a-z A-Z", image=name) == "TOOL"
    finally:
        await node.images.remove_image(name)
    assert await node.images.image_status(id) is None


async def test_image_label_alone_does_not_mount_host_programs(node, tmp_path):
    (tmp_path / "root").mkdir()
    (tmp_path / "root" / "file").touch()
    name = f"tests.example/labelled:{os.getpid()}"
    with open(tmp_path / "image.tar", "wb") as archive:
        folder.write(tmp_path / "root", name, folder.Settings(on_host=True), archive)
    assert await asyncio.to_thread(images, [node.engine.place, "load", archive.name]) == 0
    container = await node.create(await node.sandbox(), "true", image=name)
    try:
        mounts = (await node.runtime.container_status(container)).mounts
        assert [mount for mount in mounts if mount.container_path.startswith("/usr")] == []
    finally:
        await node.runtime.remove_container(container)
        await node.images.remove_image(name)
