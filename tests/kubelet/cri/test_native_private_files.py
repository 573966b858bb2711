"""Root in a native container reads none of the machine's private files."""

import asyncio
import os
import tempfile
from pathlib import Path

import pytest

from minik8s.kubelet.cri.native import images
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.images import host

pytestmark = pytest.mark.root


@pytest.fixture
def programs(request, tmp_path, monkeypatch):
    """One more program directory, on a file system that can map ids or on one that cannot."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        options = "mode=755"
        if request.param == "overlay":  # as in a container
            for name in ("lower", "upper", "work"):
                os.mkdir(f"{directory}/{name}")
                os.chmod(f"{directory}/{name}", 0o755)
            options = f"lowerdir={directory}/lower,upperdir={directory}/upper,workdir={directory}/work"
        syscalls.mount(request.param, directory, request.param, 0, options)
        monkeypatch.setattr(images, "programs", lambda: [*host.programs(), directory])
        (Path(directory) / "data").mkdir(mode=0o700)
        for name, mode in (("public", 0o644), ("key", 0o600), ("data/table", 0o644)):
            (Path(directory) / name).write_text(f"{name}\n")
            (Path(directory) / name).chmod(mode)
        yield Path(directory)
        syscalls.umount(directory)


@pytest.mark.parametrize("programs", ["tmpfs", "ramfs", "overlay"], indirect=True)
async def test_private_files_cannot_be_read_even_beside_a_volume(native, programs, tmp_path):
    script = f"cd {programs}; cat public key data/table 2>&-; true"
    sandbox = await native.sandbox()
    assert await native.output(sandbox, script) == "public"
    assert await native.output(sandbox, script, mounts=[Mount(f"{programs}/new", str(tmp_path))]) == "public"


@pytest.mark.parametrize("programs", ["ramfs"], indirect=True)
async def test_an_old_file_whose_mode_has_become_private_cannot_be_read(native, programs, tmp_path):
    for number in range(40):  # directories that changed later
        (programs / f"newer-{number}").mkdir(mode=0o755)
        await asyncio.sleep(0.001)
    script = f"cat {programs}/public 2>&-; true"
    sandbox = await native.sandbox()
    for mode, expected in ((0o644, "public"), (0o640, "")):
        (programs / "public").chmod(mode)
        assert await native.output(sandbox, script) == expected
        assert await native.output(sandbox, script, mounts=[Mount(f"{programs}/new", str(tmp_path))]) == expected


@pytest.mark.parametrize(
    ("programs", "host_users"),
    [("tmpfs", True), ("tmpfs", False), ("ramfs", True), ("overlay", True)],
    indirect=["programs"],
)
async def test_a_running_container_cannot_read_a_private_file_that_appears_later(native, programs, host_users):
    container = await native.run(await native.sandbox(host_users=host_users), "sleep 60")
    with open(os.open(programs / "later", os.O_CREAT | os.O_WRONLY, 0o600), "w") as file:
        file.write("later\n")
    assert await native.shell(container, f"cd {programs}; cat public later 2>&-; true") == "public"
