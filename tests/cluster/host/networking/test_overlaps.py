"""A cluster's ranges among a machine's networks, VPNs' tables and nameservers. The machine is a network namespace."""

import io
import os
import re
import socket
from unittest.mock import MagicMock

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.host.firewall import openings
from minik8s.cluster.host.networking import network, overlaps
from minik8s.cluster.operations.phases import serviceranges
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import ownership
from minik8s.cluster.providers.compose import provision
from minik8s.cluster.providers.supervisor import allocation
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.variants import Rootless
from minik8s.net import resolvconf
from minik8s.util.host import system
from tests.cluster.specs import stored_spec
from tests.kubelet.cri.conftest import own_network
from tests.security.wires import run

__all__ = ["own_network"]
pytestmark = [pytest.mark.root, pytest.mark.binary("ip", "iptables-restore", "ip6tables-restore")]

VPN_RULE = "ip rule add priority 5270 lookup 52"


@pytest.fixture(autouse=True)
def home(own_network, tmp_path, monkeypatch):
    monkeypatch.setattr(network, "_RESERVATIONS", tmp_path / "reservations")
    monkeypatch.setattr(resolvconf, "PATH", tmp_path / "resolv.conf")
    monkeypatch.setattr(openings, "_PROBE_SECONDS", 1.5)
    shell("ip link set lo up && ip link add tun0 up type bridge")
    return Home(f"ranges{os.getpid()}", tmp_path)


def shell(command):
    run("sh", "-c", command.replace("sudo ", ""))


def create(home, settings=None, **options):
    """Choose a new cluster's ranges as ``up`` does. Return its spec, and what was said."""
    output = io.StringIO()
    spec = stored_spec(home.name, settings=settings or {}, ports={"apiserver-0": 6443})
    serviceranges.choose(spec, home, UpOptions(**options), Progress(output))
    allocation._allocate_subnet(spec, home, [], set(), UpOptions(**options), Progress(output))
    return spec, output.getvalue()


@pytest.mark.parametrize(
    ("use", "user"),
    [
        ("ip route add {}.4.0/22 dev tun0", ".4.0/22 on tun0"),
        (f"ip route add {{}}.0.0/16 dev tun0 table 52 && {VPN_RULE}", ".0.0/16 on tun0 in table 52"),
        ("ip route add default dev tun0 table 999 && ip rule add to {}.8.0/24 lookup 999", ".8.0/24 in table 999"),
        ("ip address add {}.4.20/32 dev tun0", ".4.20/32 on tun0"),
        ("echo nameserver {}.0.53 >RESOLV", "the nameserver"),
    ],
    ids=["route", "table", "rule", "address", "nameserver"],
)
@pytest.mark.parametrize(
    ("prefix", "subnet", "services"),
    [("10.64", "10.65.0.0/16", "10.96.0.0/16"), ("10.96", "10.64.0.0/16", "10.112.0.0/16")],
)
def test_new_cluster_avoids_what_the_machine_uses_and_says_so(home, use, user, prefix, subnet, services):
    shell(use.format(prefix).replace("RESOLV", str(resolvconf.PATH)))
    spec, output = create(home)
    assert (spec.subnet, spec.service_cidr) == (subnet, services)
    assert user in output
    assert output.count("this cluster gets") == 1
    assert overlaps.problems(spec) == []


def test_unused_tables_and_throw_routes_are_no_overlap(home):
    shell(f"ip route add 10.0.0.0/8 dev tun0 table 53 && ip route add throw 10.0.0.0/8 table 52 && {VPN_RULE}")
    spec, output = create(home)
    assert (spec.subnet, spec.service_cidr, output) == ("10.64.0.0/16", "10.96.0.0/16", "")


def test_dual_stack_cluster_avoids_ipv6_networks(home):
    shell("ip route add fd00:10:64:5::/64 dev tun0 && ip route add fd00:10:96::/64 dev tun0")
    spec, output = create(home, {"dual": True})
    assert (spec.cluster_cidr6, spec.service_cidr6) == ("fd00:10:65::/56", "fd00:10:112::/112")
    assert output.count("this cluster gets") == 2
    assert len(overlaps.problems(stored_spec("earlier", settings={"dual": True}))) == 2


def test_subnet_gives_way_to_a_chosen_service_range(home):
    assert create(home, service_cidr="10.64.0.0/15")[0].subnet == "10.66.0.0/16"


def test_rootless_cluster_hides_neither_a_network_nor_its_service_range(home):
    shell("ip route add 10.65.4.0/22 dev tun0")
    output = io.StringIO()
    spec = stored_spec(home.name, rootless=True, settings={"service-subnet": "10.64.0.0/20"})
    allocation._choose_private_subnet(spec, Progress(output))
    assert "10.65.4.0/22 on tun0: this cluster gets 10.66.0.0/16" in output.getvalue()
    assert overlaps.problems(spec) == []


def test_when_a_vpn_has_all_subnets_the_suggested_one_is_free(home):
    shell("ip route add 10.0.0.0/8 dev tun0 && ip route add 172.30.1.0/24 dev tun0")
    with pytest.raises(ClusterError) as raised:
        create(home)
    spec, _ = create(home, subnet=re.search(r"--subnet (\S+)", str(raised.value))[1])
    assert overlaps.problems(spec) == []


def test_later_overlap_of_each_range_is_named(home):
    spec, _ = create(home, {"pod-subnet": "10.200.0.0/16"})
    shell(f"{VPN_RULE}; for net in 64 96 200; do ip route add 10.$net.9.0/24 dev tun0 table 52; done")
    services, pods, subnet = overlaps.problems(spec)
    assert "the Service range 10.96.0.0/16 overlaps the route to 10.96.9.0/24 on tun0 in table 52" in services
    assert "the pod range 10.200.0.0/16" in pods
    assert subnet.endswith(f"mk8s up --name {home.name}")
    spec.network = Rootless()
    assert "fix:" not in overlaps.problems(spec)[2]


def test_composes_admin_names_overlaps_on_the_engines_host_until_the_variables_are_set(monkeypatch):
    shell("ip link add br-own up type bridge && ip address add 10.99.0.1/24 dev br-own")
    shell(f"{VPN_RULE}; for net in 96 98; do ip route add 10.$net.0.0/20 dev tun0 table 52; done")
    with open("/proc/thread-self/ns/net") as host:
        monkeypatch.setattr(overlaps, "_HOST_NETWORK", f"/proc/self/fd/{host.fileno()}")
        monkeypatch.setenv("SERVICE_CIDR", "10.96.0.0/16")
        monkeypatch.setenv("CONTAINER_CIDR", "10.98.0.0/24")
        services, containers = overlaps.from_admin("10.244.0.0/16")
        assert re.search("10.96.0.0/20 on tun0 in table 52.*set MK8S_SERVICE_CIDR in .env", services)
        assert "set MK8S_SUBNET_PREFIX in .env" in containers
        monkeypatch.setenv("SERVICE_CIDR", "10.112.0.0/16")
        monkeypatch.setenv("CONTAINER_CIDR", "10.99.0.0/24")
        assert overlaps.from_admin("10.244.0.0/16") == []
    monkeypatch.setattr(overlaps, "_HOST_NETWORK", os.devnull)
    assert "were not compared" in overlaps.from_admin("10.244.0.0/16")[0]


def test_when_no_subnet_is_free_for_compose_the_suggested_prefix_is_taken(home, monkeypatch):
    monkeypatch.setattr(provision, "Project", MagicMock())  # an engine without networks
    shell("ip route add 10.98.0.0/17 dev tun0 && ip route add 10.98.128.0/17 dev tun0")
    options = UpOptions(endpoint=f"unix://{home.path}/engine.sock")
    with pytest.raises(ClusterError) as raised:
        provision.desired_spec(options, home, None)
    variable, prefix = re.search(r"set (\w+), such as to (\S+)", str(raised.value)).groups()
    monkeypatch.setenv(variable, prefix)
    assert provision.desired_spec(options, home, None).config.compose[variable] == prefix
    assert not network.clash(f"{prefix}.0/24", overlaps.machine_routes(4))


def test_vpn_that_takes_all_traffic_is_named_with_a_rule_that_mends_it(home):
    shell(f"ip route add default dev tun0 table 52 && {VPN_RULE}")
    spec, _ = create(home)
    try:
        with pytest.raises(ClusterError, match=r"route to 10\.64\.0\.11 on tun0 in table 52") as raised:
            network.ensure(spec, str(home.path))
        assert "firewall" not in str(raised.value)
        assert "on tun0" in ownership.stranger_at(spec, home, "10.64.0.11", 30080)
        shell(str(raised.value).partition("fix: ")[2])
        assert network.firewall_error(spec) == ""
        assert ownership.stranger_at(spec, home, "10.64.0.11", 30080) == ""
        assert overlaps.problems(spec) == []
    finally:
        network.remove(spec, str(home.path))


def test_firewall_is_blamed_only_if_it_denies_something(home):
    spec, _ = create(home)
    try:
        network.ensure(spec, str(home.path))
        shell(f"ip link set {spec.link('node-1')} nomaster")
        assert "the cause is unknown" in network.firewall_error(spec)
        shell(f"ip link set {spec.link('node-1')} master {spec.bridge} && iptables -I INPUT -p tcp -j REJECT")
        error = network.firewall_error(spec)
        assert "the host's firewall" in error
        shell(error.partition("fix: ")[2])
        assert network.firewall_error(spec) == ""
    finally:
        network.remove(spec, str(home.path))


def test_loopback_port_is_the_clusters_only_if_one_of_its_processes_listens_at_that_address(home):
    spec = stored_spec(home.name, rootless=True)
    home.create()
    with socket.create_server(("127.0.0.1", 30080)):
        assert f"(pid {os.getpid()})" in ownership.stranger_at(spec, home, "127.0.0.1", 30080)
        pidfile.save(home.run / "published.pid", pidfile.Record(os.getpid(), system.start_time(os.getpid())))
        assert ownership.stranger_at(spec, home, "127.0.0.1", 30080) == ""
        assert ownership.stranger_at(spec, home, "127.0.0.2", 30080) != ""
