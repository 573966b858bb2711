"""Our programs and the user's tools on a node."""

from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.cluster.providers.kubeadm import addons, programs
from minik8s.kubeclient import ApiError


def test_scripts_and_shims_are_reported_as_wrappers(tmp_path, monkeypatch):
    for name, content in {"etcdctl": b"#!/bin/sh", "kubectl": b"\x7fELF", "manager": b"\x7fELF"}.items():
        (tmp_path / name).write_bytes(content)
        (tmp_path / name).chmod(0o755)
    (tmp_path / "crictl").symlink_to("manager")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert programs.wrappers() == [f"{tmp_path}/crictl", f"{tmp_path}/etcdctl"]


@pytest.mark.parametrize(
    ("module", "is_stale"),
    [
        ("minik8s.cluster.providers._kubeadm.etcd", True),
        ("minik8s.cluster.providers._kubeadm.afterapi", True),
        ("minik8s.cluster.providers.kubeadm.etcd", False),
        ("minik8s.cluster.providers.kubeadm.afterapi", False),
    ],
)
def test_a_script_with_a_modules_former_name_is_stale(tmp_path, monkeypatch, module, is_stale):
    monkeypatch.setattr(programs, "DIRECTORY", str(tmp_path))
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/etcd").write_text(f'#!/bin/sh\nexec python -P -S -m {module} "$@"\n')
    assert programs.are_stale() == is_stale


async def test_a_dns_deployment_that_the_administrator_changed_follows_its_renamed_module():
    script = 'exec python -P -S -m minik8s.proxy._clusterdns "$@"'
    container = {"name": "coredns", "command": ["sh", "-c", script, "cluster-dns", "--own-flag"]}
    stored = {"spec": {"template": {"spec": {"containers": [{"name": "sidecar"}, container]}}}}
    conflict = ApiError(409, {"reason": "Conflict", "message": "Apply failed with 1 conflict"})
    resource = Mock(get=AsyncMock(return_value=stored), patch=AsyncMock(side_effect=[conflict, None]))
    ours = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "coredns", "namespace": "kube-system"}}

    await addons.install([ours], Mock(resource=lambda *_: resource), Mock())

    [patched] = resource.patch.call_args.args[1]["spec"]["template"]["spec"]["containers"]
    assert patched["command"] == ["sh", "-c", script.replace("._cluster", ".cluster"), "cluster-dns", "--own-flag"]
