"""The virtual servers of a port, and the commands that lead to them, without a kernel."""

import pytest

from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.ipvs import program, servers
from minik8s.proxy.ipvs.servers import Access, Place, Programmed, Server
from minik8s.proxy.rules import Settings
from minik8s.proxy.service import ServicePort

HERE = Endpoint("10.244.0.2", 8080, local=True, ready=True, serving=True, terminating=False)
THERE = Endpoint("10.244.1.2", 8080, local=False, ready=True, serving=True, terminating=False)
LISTING = """\
IP Virtual Server version 1.2.1 (size=4096)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port           Forward Weight ActiveConn InActConn
TCP  10.96.0.10:80 mh (mh-port) persistent 10800
  -> 10.244.0.2:8080              Masq    1      0          0
  -> 10.244.1.2:8080              Masq    0      0          3
FWM  7 rr
  -> 192.0.2.1:0                  Route   1      0          0
SCTP [fd00:96::a]:80 rr
  -> [fd00:244::2]:8080           Masq    1      2          0
"""


@pytest.mark.parametrize(
    ("is_local", "endpoints", "access", "used"),
    [
        (False, [HERE, THERE], Access.EXTERNAL, [HERE, THERE]),
        (True, [HERE, THERE], Access.EXTERNAL_LOCAL, [HERE]),
        (True, [THERE], Access.INSIDERS_ONLY, [THERE]),
        (True, [], Access.EXTERNAL_LOCAL, []),
    ],
)
def test_the_external_policy_decides_the_endpoints_of_a_node_port(is_local, endpoints, access, used):
    port = ServicePort("default/web", "", "tcp", "10.96.0.10", 80, node_port=30080, external_local=is_local)
    assert servers.port_servers(port, endpoints, Settings(), ["192.0.2.1"]) == {
        Place("192.0.2.1", "tcp", 30080): Server(access, used, 0),
        Place("10.96.0.10", "tcp", 80): Server(Access.CLUSTER_IP, endpoints, 0),
    }


@pytest.mark.parametrize(
    ("node_port", "endpoints", "used"), [(0, [THERE], []), (30080, [THERE], []), (30080, [HERE, THERE], [HERE])]
)
def test_the_internal_policy_never_uses_the_endpoints_of_other_nodes(node_port, endpoints, used):
    port = ServicePort("default/web", "", "tcp", "10.96.0.10", 80, node_port=node_port, internal_local=True)
    assert servers.port_servers(port, endpoints, Settings(), [])[Place("10.96.0.10", "tcp", 80)].endpoints == used


def test_an_external_ip_does_not_take_another_services_cluster_ip():
    place = Place("10.96.0.10", "tcp", 80)
    owner = {place: Server(Access.CLUSTER_IP, [HERE], 0)}
    rival = {place: Server(Access.EXTERNAL, [THERE], 0)}
    assert servers.merged([owner, rival]) == servers.merged([rival, owner]) == owner


@pytest.mark.parametrize(
    ("protocol", "before", "changes"),
    [
        ("tcp", Programmed("rr", 0, {HERE.address}), []),
        ("tcp", None, ["--add-service --scheduler rr", "--add-server HERE 1"]),
        ("tcp", Programmed("lc", 60, {HERE.address}), ["--edit-service --scheduler rr"]),
        ("tcp", Programmed("rr", 0, {THERE.address}), ["--add-server HERE 1", "--edit-server THERE 0"]),
        ("udp", Programmed("rr", 0, {THERE.address}), ["--add-server HERE 1", "--delete-server THERE"]),
        ("tcp", Programmed("rr", 0, set(), {HERE.address, THERE.address}), ["--edit-server HERE 1"]),
        ("tcp", Programmed("rr", 0, {HERE.address}, {THERE.address}, {THERE.address}), ["--delete-server THERE"]),
    ],
)
def test_only_differences_are_written_and_tcp_endpoints_drain(protocol, before, changes):
    place = Place("10.96.0.10", protocol, 80)
    _, commands = servers.transition(place, before, Server(Access.CLUSTER_IP, [HERE], 0), "rr")
    text = "\n".join(commands).replace(HERE.address, "HERE").replace(THERE.address, "THERE")
    for words in (f" --{protocol}-service 10.96.0.10:80", " --real-server", " --masquerading --weight"):
        text = text.replace(words, "")
    assert text.splitlines() == changes


def test_a_listing_is_read_for_one_family():
    assert program.parse(LISTING, 4) == {
        Place("10.96.0.10", "tcp", 80): Programmed("mh", 10800, {HERE.address}, {THERE.address}, {HERE.address})
    }
    assert program.parse(LISTING, 6) == {Place("fd00:96::a", "sctp", 80): Programmed("rr", 0, {"[fd00:244::2]:8080"})}
