"""The addresses on which the plan has the API and NodePorts listen. security/sockets.py checks running clusters."""

import pytest

from minik8s.cluster.planning.fullplan import full_plan
from tests.cluster.planning.upstream.flags import HOME, flags
from tests.cluster.specs import stored_spec

BOTH = "127.0.0.1,10.64.0.1"


def planned(settings=(), **fields):
    spec = stored_spec("demo", settings=dict(settings), **fields)
    spec.ports = spec.preferred_ports()
    return {process.name: flags(process) for process in full_plan(spec, HOME).processes}


@pytest.mark.parametrize(
    ("settings", "address"),
    [
        ({}, BOTH),
        ({"hosts": ["192.0.2.7"]}, "0.0.0.0"),
        ({"flags": {"apiserver": ["--bind-address=0.0.0.0"]}}, "0.0.0.0"),
    ],
)
def test_api_listens_on_all_addresses_only_if_the_user_asks(settings, address):
    processes = planned(settings, apiservers=2)
    assert {processes[name]["bind-address"] for name in ("apiserver-0", "apiserver-1", "apiserver-lb")} == {address}


def test_upstreams_api_server_listens_on_loopback_and_is_relayed_from_the_bridge():
    published = [["tcp", "127.0.0.1", 8080, "node-1", 30080]]
    processes = planned({"upstream": {"apiserver": "/k/kube-apiserver"}, "published": published})
    assert processes["apiserver-0"]["bind-address"] == "127.0.0.1"
    forwards = ["tcp:127.0.0.1:8080:10.64.0.11:30080", "tcp:10.64.0.1:6443:127.0.0.1:6443"]
    assert processes["published"]["publish"].split(",") == forwards


@pytest.mark.parametrize(
    ("address", "port", "expected"),
    [
        ("127.0.0.1", 30080, "127.0.0.1"),
        ("0.0.0.0", 80, "127.0.0.1"),
        ("0.0.0.0", 30080, "0.0.0.0"),
        ("192.0.2.7", 30080, "127.0.0.1,192.0.2.7"),
    ],
)
def test_node_ports_in_the_machines_network_open_only_where_one_is_published(address, port, expected):
    processes = planned({"published": [["tcp", address, port, "node-1", port]]}, bridged=False)
    assert processes["proxy-node-1"]["nodeport-addresses"] == expected
