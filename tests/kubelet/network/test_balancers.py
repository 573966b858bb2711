"""Load balancers on the machine's loopback, as pods see them. A second pod's address stands in for a cluster IP."""

import contextlib
import errno
import os
import socket
from ipaddress import IPv4Network
from pathlib import Path
from types import SimpleNamespace

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import SandboxState
from minik8s.kubelet.network.balancers import Balancer, LoopbackBalancers, loopback_balancers
from minik8s.kubelet.network.namespaces import entered
from minik8s.kubelet.network.pods import BRIDGE
from minik8s.proxy.userspace import loopback
from minik8s.util.linux.nftables import Nftables
from minik8s.util.linux.rtnetlink import BOOT, Route, Rtnetlink
from tests.kubelet.network.places import OWN, listen, talk

BALANCER = "127.143.1.1"


def service(cluster_ip, ip=BALANCER, type="LoadBalancer", **spec):
    return {
        "metadata": {},
        "spec": {"type": type, "clusterIP": cluster_ip, **spec},
        "status": {"loadBalancer": {"ingress": [{"ip": ip}]}},
    }


@pytest.mark.parametrize(
    "other",
    [
        service("10.96.0.9", "127.0.0.1"),
        service("10.96.0.9", "127.0.0.53"),
        service("10.96.0.9", "10.64.1.1"),
        service("10.96.0.9", "::1"),
        service("10.96.0.9", None),
        service("fd00::9", "127.143.1.2"),
        service("10.96.0.9", "127.143.1.2", "NodePort"),
        {"spec": {"type": "LoadBalancer", "clusterIP": "10.96.0.9"}},
    ],
)
def test_only_addresses_of_the_loopback_pools_are_translated(other):
    assert loopback_balancers([service("10.96.0.8"), other]) == {BALANCER: Balancer("10.96.0.8")}


class Node:
    """A runtime whose sandboxes are bare network namespaces, with the cluster's Services."""

    def __init__(self, network, namespaces):
        self._network = network
        self._namespaces = namespaces
        self.sandboxes = {}
        self.services = []
        self.is_down = False
        self.restart_kubelet()

    def restart_kubelet(self):
        self.balancers = LoopbackBalancers(self, SimpleNamespace(list=lambda: self.services))

    async def list_pod_sandbox(self):
        return [SimpleNamespace(id=name, state=SandboxState.READY) for name in self.sandboxes]

    async def pod_sandbox_status(self, name):
        return SimpleNamespace(ips=self._network.addresses_of(name))

    @contextlib.asynccontextmanager
    async def sandbox_network(self, name):
        if self.is_down:
            raise RuntimeServiceError("down")
        yield self.sandboxes[name]

    async def pod(self, name):
        """Start a pod, and return its namespace and address."""
        self.sandboxes[name] = namespace = self._namespaces.new()
        ip = await self._network.attach(name, namespace, [])
        await self.balancers.add(name)
        return namespace, ip

    async def serve(self, *services):
        self.services = services
        await self.balancers.sync()


@pytest.fixture
def node(network, namespaces):
    with Rtnetlink() as netlink:
        netlink.put_route(Route(IPv4Network("0.0.0.0/0"), None, netlink.link(BRIDGE).index, BOOT))
    return Node(network, namespaces)


def opened(namespace, kind):
    with entered(namespace):
        sock = socket.socket(type=kind)
    sock.settimeout(60)
    return sock


def chains(namespace):
    with entered(namespace), Nftables() as netlink:
        return netlink.chains()


@pytest.mark.root
async def test_old_and_new_pods_reach_a_load_balancer_from_their_own_address(node):
    backend, cluster_ip = await node.pod("backend")
    old = await node.pod("old")
    assert not chains(backend)
    await node.serve(service(cluster_ip))
    new = await node.pod("new")
    with listen(backend, cluster_ip, 8080) as server:
        for namespace, ip in (old, new):
            with listen(namespace, "0.0.0.0", 8080) as own:
                assert talk(namespace, server, BALANCER, 8080) == ip
                assert talk(namespace, own, "127.0.0.1", 8080) == "127.0.0.1"
            with entered(namespace):
                assert Path("/proc/sys/net/ipv4/conf/eth0/route_localnet").read_text() == "0\n"


@pytest.mark.root
async def test_only_pods_in_the_source_ranges_reach_a_load_balancer(node):
    backend, cluster_ip = await node.pod("backend")
    admitted, ip = await node.pod("admitted")
    other, _ = await node.pod("other")
    await node.serve(service(cluster_ip, loadBalancerSourceRanges=["127.0.0.1/32", f"{ip}/32"]))
    with listen(backend, cluster_ip, 8080) as server:
        assert talk(admitted, server, BALANCER, 8080) == ip
    with opened(other, socket.SOCK_DGRAM) as client, pytest.raises(PermissionError):  # so a sender learns of a drop
        client.sendto(b"?", (BALANCER, 8080))


@pytest.mark.root
async def test_a_connection_outlasts_a_change_of_other_load_balancers(node):
    backend, cluster_ip = await node.pod("backend")
    namespace, _ = await node.pod("client")
    await node.serve(service(cluster_ip))
    with listen(backend, cluster_ip, 8080) as server, opened(namespace, socket.SOCK_STREAM) as client:
        client.connect((BALANCER, 8080))
        with server.accept()[0] as accepted:
            await node.serve(service(cluster_ip), service("10.96.0.9", "127.143.1.2"))
            data = os.urandom(9000)  # fits the loopback's MTU, but not the pod's
            for sender, receiver in ((accepted, client), (client, accepted)):
                receiver.settimeout(60)
                sender.sendall(data)
                with receiver.makefile("rb") as stream:
                    assert stream.read(len(data)) == data


@pytest.mark.root
async def test_a_udp_flow_follows_its_address_to_another_service(node):
    backends = [await node.pod(name) for name in ("first", "second")]
    namespace, _ = await node.pod("client")
    data = os.urandom(9000)
    with opened(namespace, socket.SOCK_DGRAM) as client:
        for backend, cluster_ip in backends:
            await node.serve(service(cluster_ip))
            with opened(backend, socket.SOCK_DGRAM) as server:
                server.bind(("", 8125))
                client.sendto(data, (BALANCER, 8125))
                server.sendto(*server.recvfrom(1 << 16))
                assert client.recvfrom(1 << 16) == (data, (BALANCER, 8125))


@pytest.mark.root
async def test_a_restarted_kubelet_removes_the_rules_of_a_deleted_service(node):
    namespace, _ = await node.pod("client")
    await node.serve(service("10.96.0.8"))
    assert chains(namespace)
    node.restart_kubelet()
    await node.serve()
    assert not chains(namespace)
    with opened(namespace, socket.SOCK_STREAM) as client:
        assert client.connect_ex((BALANCER, 8080)) == errno.ECONNREFUSED


@pytest.mark.root
async def test_the_next_sync_repeats_a_write_that_failed(node):
    await node.serve(service("10.96.0.8"))
    node.is_down = True
    namespace, _ = await node.pod("client")
    assert not chains(namespace)
    node.is_down = False
    await node.balancers.sync()
    assert chains(namespace)


@pytest.mark.root
async def test_a_host_network_pod_gets_a_source_address_and_leaves_the_rest_to_the_proxy(node):
    node.sandboxes["host"] = OWN
    await loopback.claim("10.96.0.8")  # the userspace proxy, until an upgrade replaces it
    await node.serve(service("10.96.0.8"))
    await loopback.release("10.96.0.8")
    assert not chains(OWN)
    with listen(OWN, BALANCER, 8080) as proxy:
        assert talk(OWN, proxy, BALANCER, 8080) == "10.97.5.1"
