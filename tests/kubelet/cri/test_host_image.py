"""``mk8s.local/host`` and images built on it, on Docker and containerd."""

import asyncio
import io
import os

import pytest

from minik8s.images.errors import ImageNotFound
from minik8s.kubelet.cri.remote.images import RemoteImages
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.images import folder, host
from minik8s.kubelet.images.hostfollower import HostFollower
from minik8s.util.host import programs
from tests import imagecommand
from tests.imagecommand import main as images
from tests.kubelet.cri.conftest import BUSYBOX, IMAGE, RUNTIMES
from tests.kubelet.images.archives import docker_files, packed
from tests.kubelet.images.registry_server import build, tar_of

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


@pytest.mark.long
async def test_an_image_that_is_built_on_the_host_image_follows_the_machine(node, tmp_path, monkeypatch):
    (tmp_path / "app").mkdir()
    (tmp_path / "app/file").write_text("own")
    name = f"tests.example/following:{os.getpid()}"
    flags = [f"--tag={name}", f"--from={IMAGE}", "--to=/usr/local/app", "--env=SETTING=kept"]
    with monkeypatch.context() as earlier:
        earlier.setitem(host._FILES, "etc/mk8s-old", "removed since")
        assert await asyncio.to_thread(images, [node.engine.place, "build", str(tmp_path / "app"), *flags]) == 0
    try:
        old = await node.images.image_status(name)
        follower = HostFollower(node.images, node.engine.place.removeprefix("--engine="))
        new = await follower.image_status(name)
        assert new.id != old.id
        script = "cat /etc/mk8s-old /usr/local/app/file 2>&-; echo $SETTING"
        assert await node.output(await node.sandbox(), script, image=name) == "ownkept"
        assert await asyncio.to_thread(images, [node.engine.place, "rebase", name]) == 0
        assert await follower.image_status(name) == new
    finally:
        await node.images.remove_image(name)


async def test_an_engine_completes_a_thin_archive_with_its_own_layers(node, tmp_path):
    name = f"tests.example/thin:{os.getpid()}"
    base = tar_of(("base", name.encode()))
    old, new = (build([base, tar_of(("f", text))], compress=False) for text in (b"old", b"new"))
    (tmp_path / "archives").mkdir()
    (tmp_path / "archives/ab").write_bytes(packed(docker_files((old, [name]))))
    (tmp_path / "new").write_bytes(packed(docker_files((new, [name]))))

    async def run(*arguments):
        assert await asyncio.to_thread(images, [node.engine.place, *arguments]) == 0

    await run("load", f"{tmp_path}/archives/ab")
    try:
        old_id = (await node.images.image_status(name)).id
        await run("thin", f"{tmp_path}/new", f"--output={tmp_path}/thin", f"--kept={tmp_path}/archives")
        assert base not in (tmp_path / "thin").read_bytes()
        (tmp_path / "archives/ab").unlink()
        await run("load", f"--complete={tmp_path}/archives/cd", f"{tmp_path}/thin")
        assert (await node.images.image_status(name)).id != old_id
    finally:
        await node.images.remove_image(name)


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
    command = imagecommand.command(node.engine.place, "load", "/dev/stdin")
    result = await programs.run_async(command, stdin=archive.getvalue())
    assert result.output == f"loaded {name}\n", result.errors
    await node.images.remove_image(name)
