"""What a cluster file needs of the machine is checked before anything starts."""

import shutil

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import proxymode
from minik8s.cluster.operations.lifecycle.up import configfile
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress


def test_nftables_needs_the_kernel_and_no_program(tmp_path, monkeypatch):
    (tmp_path / "cluster.yaml").write_text("networking: {kubeProxyMode: nftables}")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(proxymode.nfttrial, "error", lambda: "the kernel says no")

    def up():
        options = UpOptions("demo", parent=tmp_path, dry_run=True)
        return configfile.ClusterConfigFile(str(tmp_path / "cluster.yaml")).fill_in(options, None, Progress(quiet=True))

    with pytest.raises(ClusterError, match="nftables cannot work here, because the kernel says no"):
        up()
    monkeypatch.setattr(proxymode.nfttrial, "error", lambda: "")
    assert up().config.proxy_mode == "nftables"


@pytest.mark.parametrize(
    ("is_root", "commands", "error"),
    [
        (False, ["modprobe", "ipvsadm"], "ipvs needs root"),
        (True, ["ipvsadm"], "ipvs needs the kernel module ip_vs, which this kernel lacks: choose nftables"),
        (True, ["modprobe"], r"ipvs needs the command ipvsadm on PATH \(Debian package ipvsadm\)"),
    ],
)
def test_up_stops_where_ipvs_cannot_work(tmp_path, monkeypatch, is_root, commands, error):
    for command in commands:
        (tmp_path / command).symlink_to(shutil.which("true"))
    (tmp_path / "cluster.yaml").write_text("networking: {kubeProxyMode: ipvs}")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(proxymode, "has_root", lambda: is_root)
    monkeypatch.setattr(proxymode, "_MODULES", tmp_path)
    file = configfile.ClusterConfigFile(str(tmp_path / "cluster.yaml"))
    with pytest.raises(ClusterError, match=error):
        file.fill_in(UpOptions("demo", parent=tmp_path), None, Progress(quiet=True))
