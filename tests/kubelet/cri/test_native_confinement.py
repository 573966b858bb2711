"""Root's containers are denied what containerd's default AppArmor profile denies."""

import pytest

from minik8s.kubelet.cri import apparmor, keyrings
from minik8s.kubelet.criapi import SecurityContext

pytestmark = [pytest.mark.root, pytest.mark.binary("unshare")]

MOUNT = "unshare -Urm --propagation unchanged mount -t tmpfs none /mnt 2>&- && echo mounted || echo refused"
#: Prints the directories and writable files of /proc that are on a writable mount and belong to no process.
WRITABLE = """
import os
for each in os.scandir("/proc"):
    is_candidate = each.is_dir() or (os.path.isfile(each) and each.stat().st_mode & 0o222)
    if is_candidate and not each.is_symlink() and not each.name.isdigit():
        if not os.statvfs(each).f_flag & os.ST_RDONLY:
            print(each.name)
"""


@pytest.fixture(autouse=True)
def machine_with_apparmor(monkeypatch):
    monkeypatch.setattr(apparmor, "is_enabled", lambda: True)


async def test_without_apparmor_a_container_may_mount_as_under_containerd(native, monkeypatch):
    monkeypatch.setattr(apparmor, "is_enabled", lambda: False)
    security = SecurityContext(seccomp_profile=keyrings.NAME)
    assert await native.output(await native.sandbox(), MOUNT, security=security) == "mounted"


async def test_a_default_container_cannot_mount_even_in_a_user_namespace_of_its_own(native):
    sandbox = await native.sandbox()
    said = []
    for fields in ({}, {"apparmor_profile": "unconfined"}, {"add_capabilities": ["SYS_ADMIN"]}):
        security = SecurityContext(seccomp_profile=keyrings.NAME, **fields)
        said.append(await native.output(sandbox, MOUNT, security=security))
    assert said == ["refused", "mounted", "mounted"]


async def test_only_the_processes_own_files_in_proc_are_writable(native):
    sandbox = await native.sandbox()
    command = ["python3", "-c", WRITABLE]
    assert await native.output(sandbox, "", command=command) == ""
    unconfined = SecurityContext(apparmor_profile="unconfined")
    assert "driver" in (await native.output(sandbox, "", command=command, security=unconfined)).split()
    assert await native.output(sandbox, "echo 900 >/proc/self/oom_score_adj && echo written") == "written"
