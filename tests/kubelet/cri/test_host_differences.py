"""Containers get runc's CPU weight, and none of the host's AppArmor profiles."""

import pytest

from minik8s.kubelet.cri.native.cgroups import settings
from minik8s.kubelet.cri.shim import apparmor
from minik8s.kubelet.criapi import LinuxResources


@pytest.mark.parametrize(
    ("shares", "container", "pod"), [(2, 1, 1), (102, 17, 4), (1024, 100, 39), (1 << 20, 10000, 10000)]
)
def test_a_container_has_the_weight_that_runc_gives_and_a_pod_the_kubelets(shares, container, pod):
    resources = LinuxResources(cpu_shares=shares)
    assert settings(resources, 2, is_container=True) == [("", "cpu.weight", str(container))]
    assert settings(resources, 2) == [("", "cpu.weight", str(pod))]


@pytest.mark.parametrize(
    ("label", "leaves"),
    [("unconfined", True), ("minik8s (unconfined)", True), ("docker-default (enforce)", False), (None, False)],
)
def test_only_an_unconfined_process_leaves_the_hosts_policy(tmp_path, monkeypatch, label, leaves):
    monkeypatch.setattr(apparmor, "_ATTRIBUTES", str(tmp_path))
    monkeypatch.setattr(apparmor, "NAMESPACE", str(tmp_path / "minik8s"))
    (tmp_path / "exec").touch()
    if label:
        (tmp_path / "current").write_text(f"{label}\n")
    apparmor.leave_host_policy()
    assert (tmp_path / "minik8s").is_dir() == leaves
    assert (tmp_path / "exec").read_text() == ("exec :minik8s:unconfined" if leaves else "")
