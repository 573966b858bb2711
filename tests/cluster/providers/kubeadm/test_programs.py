"""The user's tools on a node."""

from minik8s.cluster.providers.kubeadm import programs


def test_scripts_and_shims_are_reported_as_wrappers(tmp_path, monkeypatch):
    for name, content in {"etcdctl": b"#!/bin/sh", "kubectl": b"\x7fELF", "manager": b"\x7fELF"}.items():
        (tmp_path / name).write_bytes(content)
        (tmp_path / name).chmod(0o755)
    (tmp_path / "crictl").symlink_to("manager")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert programs.wrappers() == [f"{tmp_path}/crictl", f"{tmp_path}/etcdctl"]
