"""Which cgroup controllers pods can use."""

import pytest

from minik8s.util.linux import cgroups, mounts
from minik8s.util.linux.cgroups import Hierarchies

MANAGER = "/user.slice/user-1000.slice/user@1000.service"


def test_missing_controllers_come_from_the_kernel_for_root_and_from_systemd_for_a_user(tmp_path, monkeypatch):
    monkeypatch.setattr(cgroups, "mounted", lambda: Hierarchies(2, {"": str(tmp_path)}))
    monkeypatch.setattr(cgroups, "outer_user", lambda: 1000)
    (tmp_path / "cgroup.controllers").write_text("cpuset cpu io pids\n")
    assert cgroups.missing_controllers(root=True) == ["memory"]
    assert cgroups.missing_controllers(root=False) == ["cpu", "memory", "pids"]
    (tmp_path / MANAGER[1:]).mkdir(parents=True)
    (tmp_path / MANAGER[1:] / "cgroup.controllers").write_text("pids\n")
    assert cgroups.missing_controllers(root=False) == ["cpu", "memory"]


def test_a_hybrid_machine_without_the_memory_controller_uses_v1():
    found = cgroups.hierarchies_in(
        mounts.parse(
            "1 0 0:1 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
            "2 0 0:2 / /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n"
        )
    )
    assert (found.version, found.missing()) == (1, ["memory", "pids"])


@pytest.mark.parametrize(
    ("own", "unit"),
    [
        ("mk8s-default-1.scope", "mk8s-default-1.scope"),
        ("mk8s-default.service/daemons", "mk8s-default.service"),
        ("terminal.scope", ""),
    ],
)
def test_only_the_clusters_own_unit_counts_as_delegated(tmp_path, own, unit):
    (tmp_path / MANAGER[1:] / own).mkdir(parents=True)
    found = cgroups.delegated(Hierarchies(2, {"": str(tmp_path)}), f"0::{MANAGER}/{own}\n")
    assert found.mounts == ({"": f"{tmp_path}{MANAGER}/{unit}"} if unit else {})
