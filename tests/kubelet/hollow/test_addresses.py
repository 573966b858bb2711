"""No component sends to the address of a hollow node or pod."""

import pytest

from minik8s.addons.ingress.backends import _endpoints
from minik8s.apiserver.kubelet import Kubelets
from minik8s.apiserver.options import Options as ApiOptions
from minik8s.kubelet.hollow import identity
from minik8s.kubelet.hollow.options import Options
from minik8s.net import httpstream
from minik8s.net.hollowaddress import is_hollow_address
from minik8s.proxy.endpoint import slice_endpoints
from minik8s.util.world import World


def location(name, address):
    status = {
        "addresses": [{"type": "InternalIP", "address": address}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": 10300}},
    }
    found = Kubelets(ApiOptions()).location({"metadata": {"name": name}, "status": status})
    return found.host, found.port, found.headers


def test_api_server_reaches_a_hollow_kubelet_on_loopback():
    assert location("hollow-7", "241.0.0.7") == ("127.0.0.1", 10300, (("X-Hollow-Node", "hollow-7"),))
    assert location("hollow-7", "10.64.0.11") == ("10.64.0.11", 10300, ())


@pytest.mark.parametrize("number", [1, 256, 65_535])
def test_every_planned_address_is_recognized_and_no_other(number):
    options = identity.kubelet_options(Options(dual_stack=True), number)
    assert all(
        map(is_hollow_address, [*options.node_ips, *(cidr.partition("/")[0] for cidr in options.pod_cidr.split(","))])
    )
    assert not any(
        map(is_hollow_address, ["10.240.0.1", "241.1.0.1", "240.example.com", "fd00:10:64::1", "fd00:2400::1"])
    )


async def test_proxies_webhooks_aggregation_and_probes_refuse_before_connecting(monkeypatch):
    dialled = []

    async def connect(self, protocol, host, port, **options):
        dialled.append(host)
        raise ConnectionRefusedError

    monkeypatch.setattr(World, "connect", connect)
    for host, message in (
        ("240.0.1.2", "hollow node or pod"),
        ("fd00:241::1", "hollow node or pod"),
        ("127.0.0.1", "connect: "),
    ):
        with pytest.raises(httpstream.HttpError, match=message):
            await httpstream.connect(httpstream.Location(host, 80))
    assert dialled == ["127.0.0.1"]


def test_services_and_ingresses_leave_out_hollow_pods_and_no_other_endpoint():
    nodes = {"240.0.1.2": "hollow-1", "10.64.128.2": "node-1", "241.0.0.1": "hollow-1", "240.9.9.9": None}
    endpoints = [{"addresses": [address], "nodeName": node} for address, node in nodes.items()]
    mixed = {"addressType": "IPv4", "ports": [{"port": 80}], "endpoints": endpoints}
    assert [endpoint.ip for endpoint in slice_endpoints(mixed, "node-1")["", "tcp"]] == ["10.64.128.2", "240.9.9.9"]
    assert _endpoints([mixed], "", lambda address: True) == (("10.64.128.2", 80), ("240.9.9.9", 80))
