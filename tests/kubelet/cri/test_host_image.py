"""``mk8s.local/host`` and images built on it, on Docker and containerd."""

import asyncio
import io
import os
import sys

import pytest

from minik8s.componentbase.host import programs
from minik8s.kubelet.cri.imagecommand import main as images
from minik8s.kubelet.cri.remote.images import RemoteImages
from minik8s.kubelet.criapi import ImageNotFound, Mount
from minik8s.kubelet.images import folder, host
from tests.kubelet.cri.conftest import BUSYBOX, IMAGE, RUNTIMES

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


async def test_a_new_container_of_the_host_image_has_the_machines_present_files(node, monkeypatch):
    sandbox = await node.sandbox()
    assert await node.output(sandbox, "cat /etc/mk8s-new 2>&- || echo none", image=IMAGE) == "none"
    monkeypatch.setitem(host._FILES, "etc/mk8s-new", "installed")
    monkeypatch.setattr(host, "fingerprint", lambda: "changed")
    assert await node.output(sandbox, "cat /etc/mk8s-new", image=IMAGE) == "installed"


@pytest.mark.parametrize("base", [IMAGE, BUSYBOX], ids=["host", "busybox"])
async def test_an_image_builds_on_one_that_the_engine_has(node, tmp_path, monkeypatch, base):
    monkeypatch.delattr(RemoteImages, "export")  # containerd's layers stay where they are
    names = [f"tests.example/step{step}:{os.getpid()}" for step in range(2)]
    try:
        for step, (name, parent) in enumerate(zip(names, [base, names[0]], strict=True)):
            (tmp_path / f"app{step}").mkdir()
            (tmp_path / f"app{step}/{step}").write_text(f"file{step}")
            flags = [f"--tag={name}", f"--from={parent}", "--to=/usr/local/app", f"--env=STEP{step}=set"]
            assert await asyncio.to_thread(images, [node.engine.place, "build", f"{tmp_path}/app{step}", *flags]) == 0
        script = "cat /usr/local/app/*; echo $STEP0$STEP1"
        assert await node.output(await node.sandbox(), script, image=names[1]) == "file0file1setset"
    finally:
        for name in reversed(names):
            await node.images.remove_image(name)


async def test_an_engine_loads_an_archive_from_a_pipe(node, tmp_path):
    name = f"tests.example/piped:{os.getpid()}"
    (tmp_path / "root").mkdir()
    (tmp_path / "root/file").write_text(name)
    archive = io.BytesIO()
    folder.write(tmp_path / "root", name, folder.Settings(), archive)
    command = [sys.executable, "-m", "minik8s.kubelet.cri.imagecommand", node.engine.place, "load", "/dev/stdin"]
    result = await programs.run_async(command, stdin=archive.getvalue())
    assert result.output == f"loaded {name}\n", result.errors
    await node.images.remove_image(name)
