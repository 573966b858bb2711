"""The choice of a subnet among the machine's routes."""

import io
import subprocess
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.operations.lifecycle.up import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.supervisor import allocation
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.kubelet.cri.conftest import own_network

__all__ = ["own_network"]


def add_routes(*networks: str) -> None:
    for cidr in networks:
        subprocess.run(["ip", "route", "add", cidr, "dev", "tun0"], check=True)


@pytest.mark.root
@pytest.mark.binary("ip", "iptables")
def test_the_subnet_avoids_a_vpns_networks_but_not_its_default_routes(own_network, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(network, "_RESERVATIONS", tmp_path / "reservations")
    subprocess.run(["ip", "link", "add", "tun0", "up", "type", "bridge"], check=True)
    output = io.StringIO()

    def allocate(name: str, subnet: str | None = None) -> str:
        home = Home(name, tmp_path)
        spec = Spec.load(home) if home.exists() else Spec(name)
        allocation._allocate_subnet(spec, home, [], set(), UpOptions(subnet=subnet), Progress(output))
        home.create()
        spec.save(home)
        return spec.subnet

    add_routes("0.0.0.0/1", "128.0.0.0/1")
    assert allocate("behind-vpn") == "10.64.0.0/16"
    add_routes("10.64.3.0/24")
    assert allocate("behind-vpn") == "10.65.0.0/16"
    assert "the route to 10.64.3.0/24 on tun0" in output.getvalue()
    add_routes("10.0.0.0/8")
    with pytest.raises(ClusterError, match=r"10\.0\.0\.0/8 on tun0 leaves no subnet.*--subnet"):
        allocate("new")
    with pytest.raises(ClusterError, match="overlaps the route"):
        allocate("new", "10.200.0.0/16")
    assert allocate("behind-vpn", "172.30.0.0/16") == allocate("behind-vpn") == "172.30.0.0/16"


@pytest.mark.parametrize("subnet", ["", "x.0.0/16", "172.30.0.0/24", "172.30.0.1/16", "127.1.0.0/16", "10.96.0.0/16"])
def test_an_unusable_subnet_is_refused(subnet: str) -> None:
    with pytest.raises(ClusterError, match="use a private /16"):
        allocation.check_subnet(subnet, Spec("demo"))
