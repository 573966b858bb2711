import os
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.kubelet.cri.native import devices
from minik8s.kubelet.criapi import Device

pytestmark = pytest.mark.root


@pytest.fixture
def unified() -> Iterator[str]:
    """A directory of our own in the cgroup v2 hierarchy, which needs no controller for this."""
    mounts = [line.split(" - ") for line in Path("/proc/self/mountinfo").read_text().splitlines()]
    place = next(left.split()[4] for left, right in mounts if right.startswith("cgroup2 "))
    directory = f"{place}/mk8s-test-{os.getpid()}"
    os.mkdir(directory)
    yield directory
    os.rmdir(directory)


def test_cgroup_v2_bpf_filter_allows_only_listed_devices(unified: str) -> None:
    program = devices.load()
    devices.attach(program, unified)
    os.close(program)
    child = os.fork()
    if child == 0:
        refused = []
        Path(unified, "cgroup.procs").write_text("0")
        for name in ("null", "zero", "full", "random", "urandom", "ptmx", "loop-control"):
            try:
                os.close(os.open(f"/dev/{name}", os.O_RDWR | os.O_NOCTTY))
            except PermissionError:
                refused.append(name)
        os._exit(0 if refused == ["loop-control"] else 1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0


def test_cgroup_v1_allow_list_matches_the_default_devices() -> None:
    lines = devices.lines()
    assert lines[:3] == ["c *:* m", "b *:* m", "c 1:3 rwm"]
    assert "c 136:* rwm" in lines
    assert len(lines) == len(devices.ALLOWED)


def test_a_directory_allows_the_devices_in_it(tmp_path: Path) -> None:
    os.mknod(tmp_path / "null", stat.S_IFCHR, os.makedev(1, 3))
    (tmp_path / "link").symlink_to("/dev/zero")
    assert devices.rules([Device("/dev/snd", str(tmp_path), "rw")]) == [("c", 1, 3, "rw")]
