"""The kernel takes the table that is written over netlink, and filters by it.

No test here needs IPVS: listeners on the node stand in for it, and get the packets that it would get.
"""

import asyncio
import contextlib
import subprocess
from dataclasses import replace

import pytest

from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.ipvs import servers, table
from minik8s.proxy.ipvs.servers import Access, Place
from minik8s.proxy.rules import Settings
from minik8s.proxy.service import ServicePort
from tests.proxy.netns import CLIENT_IP, NODE_IP, POD_IPS, Network, ask_udp
from tests.waiting import stretched

pytestmark = [pytest.mark.root, pytest.mark.binary("nft")]

BALANCER = "203.0.113.9"
SETTINGS = Settings(cluster_cidr="10.244.0.0/16", node_ip=NODE_IP)
PORT = ServicePort("default/web", "", "tcp", "10.96.0.10", 80, load_balancer_ips=(BALANCER,))
HERE = Endpoint(POD_IPS["pod-b"], 8080, local=True, ready=True, serving=True, terminating=False)


@pytest.mark.parametrize(
    ("family", "ip", "address", "pods"), [(4, "ip", "10.96.0.1", "10.244.0.0/16"), (6, "ip6", "fd00::1", "fd01::/56")]
)
def test_thousands_of_servers_become_sets_and_a_few_rules(network, family, ip, address, pods):
    access = {Place(address, "sctp", port): Access.CLUSTER_IP for port in range(1, 2501)}
    restricted = {Place(address, "tcp", 80): (pods,)}
    with network.inside("node"):
        table.write(table.Content(Settings(family, pods), access, restricted, {address}, {address}))
    listing = subprocess.check_output([*network.command_prefix, "nft", "list", "ruleset", ip], text=True)
    assert listing.count(f"{address} . sctp . ") == 2 * len(access)
    assert f"{ip} daddr {address} tcp dport 80 {ip} saddr {pods} accept" in listing
    assert f"{ip} daddr @bound-ips reject" in listing
    assert f"@cluster-ips {ip} saddr != {pods} masquerade fully-random" in listing


@pytest.fixture(scope="module")
def bound():
    """A network whose node has the load balancer's address."""
    with Network("ipvs") as network:
        subprocess.run([*network.command_prefix, "ip", "address", "add", BALANCER, "dev", "lo"], check=True)
        yield network


def write(network, endpoint=HERE, settings=SETTINGS, **fields):
    wanted = servers.port_servers(replace(PORT, **fields), [endpoint], settings, [NODE_IP])
    with network.inside("node"):
        table.write(table.Content.of(wanted, {BALANCER}, settings))


async def admitted(network, port=80):
    """Return the callers that reach a listener at the load balancer's address."""
    callers = ("client", "pod-a", "node")
    async with network.tcp_server("node", port, {"node": BALANCER}):
        calls = (network.ask(caller, BALANCER, port, patience=stretched(0.3)) for caller in callers)
        answers = await asyncio.gather(*calls, return_exceptions=True)
    return {caller for caller, answer in zip(callers, answers, strict=True) if not isinstance(answer, OSError)}


async def test_only_health_checks_reach_the_node_at_a_services_address(bound):
    write(bound, external_local=True, health_check_node_port=30999)
    assert await admitted(bound, 30999) == {"client", "pod-a", "node"}
    assert not await admitted(bound, 30998)


@pytest.mark.parametrize(
    ("source_range", "node_ip", "callers"),
    [
        ("192.168.77.0/24", NODE_IP, {"client", "node"}),
        ("203.0.113.0/24", NODE_IP, set()),
        ("0.0.0.0/0", "", {"client", "pod-a", "node"}),
    ],
)
async def test_source_ranges_admit_the_node_by_its_own_address(bound, source_range, node_ip, callers):
    write(bound, settings=replace(SETTINGS, node_ip=node_ip), source_ranges=(source_range,))
    assert await admitted(bound) == callers


async def test_narrowed_source_ranges_cut_an_open_flow_off(bound):
    write(bound, protocol="udp", source_ranges=(f"{CLIENT_IP}/32",))
    async with bound.udp_server("node", 80, {"node": BALANCER}):
        with bound.udp_socket("client", BALANCER, 80) as flow:
            assert await ask_udp(flow) == "node"
            write(bound, protocol="udp", source_ranges=("192.0.2.0/24",))
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(ask_udp(flow), 0.3)


@pytest.mark.parametrize(("pods", "callers"), [("10.244.0.0/16", {"pod-a"}), ("", {"client", "pod-a"})])
async def test_without_a_local_endpoint_only_known_outsiders_are_dropped(bound, pods, callers):
    settings = replace(SETTINGS, cluster_cidr=pods)
    write(bound, replace(HERE, local=False), settings, external_local=True, source_ranges=("128.0.0.0/1", "10.0.0.0/8"))
    assert await admitted(bound) - {"node"} == callers  # IPVS takes the node's packets before the input chain


@contextlib.contextmanager
def forwarding(network, port):
    """Send the node's own calls to a port to the endpoint, where IPVS would."""
    chain = f"type nat hook output priority -99; tcp dport {port} dnat to {HERE.address};"
    subprocess.run(
        [*network.command_prefix, "nft", f"add table ip stand-in {{ chain out {{ {chain} }}; }}"], check=True
    )
    try:
        yield
    finally:
        subprocess.run([*network.command_prefix, "nft", "delete table ip stand-in"], check=True)


@pytest.mark.parametrize(("address", "port", "source"), [(NODE_IP, 30080, NODE_IP), (BALANCER, 80, "10.244.0.5")])
async def test_the_node_is_masqueraded_only_if_it_calls_from_a_services_address(bound, address, port, source):
    write(bound, node_port=30080, external_local=True)
    async with bound.tcp_server("pod-b", 8080):
        with forwarding(bound, port):
            assert await bound.ask("node", address, port) == ("pod-b", source)


def test_without_the_pods_range_only_the_node_is_masqueraded_at_a_cluster_ip(bound):
    write(bound, settings=Settings())
    listing = subprocess.check_output([*bound.command_prefix, "nft", "list", "ruleset"], text=True)
    (rule,) = (line for line in listing.splitlines() if "@cluster-ips" in line)
    assert rule.endswith("@cluster-ips fib saddr type local masquerade fully-random")
