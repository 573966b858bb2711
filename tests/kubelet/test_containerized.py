"""A kubelet in a mount namespace of its own, started from a "host" whose mounts are all private."""

import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.root

#: ``kubelet CODE`` runs Python in a new "container", which has its own ``machine`` directory.
HOST = """
kubelet() {
    unshare --mount "$0" -c "
import os, sys
from pathlib import Path
from minik8s.kubelet.containerized import on_host, rootdir
from minik8s.kubelet.volumes import mounting
root = Path('$PWD/root')
machine = Path('$PWD/machine')
mounting.mount_tmpfs(machine)
$1"
}
mkdir -p root/volume machine
"""


def run_on_host(folder, script):
    command = ["unshare", "--mount", "sh", "-c", f"{HOST}{script}\nexit", sys.executable]
    environment = os.environ | {"MK8S_CONTAINERIZED": "1"}
    result = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, timeout=120)
    return result.stdout + result.stderr


def test_tmpfs_reaches_the_host_and_the_next_kubelet_until_it_is_released(tmp_path):
    script = """
    kubelet "rootdir.share(root); mounting.mount_tmpfs(root / 'volume')"
    stat --file-system --format=%T root/volume
    touch root/volume/token
    kubelet "rootdir.share(root); print(*os.listdir(root / 'volume')); rootdir.release(root)"
    grep -c "$PWD" /proc/self/mountinfo
    """
    assert run_on_host(tmp_path, script).split() == ["tmpfs", "token", "0"]
    assert not (tmp_path / "root/volume/token").exists()


def test_paths_and_absolute_links_resolve_on_the_host_only_inside_the_block(tmp_path):
    script = """
    mkdir machine/target && ln -s "$PWD/machine/target" machine/link
    kubelet "with on_host(): (machine / 'link/created').mkdir()\nprint(os.listdir('machine'))"
    """
    assert run_on_host(tmp_path, script) == "[]\n"
    assert (tmp_path / "machine/target/created").is_dir()


def test_root_directory_that_differs_on_the_host_is_refused(tmp_path):
    assert "is not the directory that the engine's host has" in run_on_host(
        tmp_path, 'kubelet "rootdir.share(machine)"'
    )


def test_directories_that_docker_desktop_shares_keep_their_names(tmp_path):
    script = """
    mkdir machine/Users machine/var
    kubelet "from minik8s.kubelet.containerized import desktop
desktop._SHARES = machine
for mount in desktop.shared_directories(): print(mount.inside, mount.outside)"
    """
    assert run_on_host(tmp_path, script) == f"/Users {tmp_path}/machine/Users\n"
