"""Policies in the kernel: the kubelet's pod network, our rules, and real packets."""

import socket
import subprocess
from pathlib import Path
from typing import Any, cast

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.informer import Informer
from minik8s.kubelet.network.namespaces import entered
from minik8s.kubelet.network.pods import PodNetwork
from minik8s.proxy.policies.enforcer import Enforcer
from tests.kubelet.network.places import OWN, Namespaces, listen, talk
from tests.proxy.policies.chains import Listed, chains_left
from tests.proxy.policies.cluster import NODE, pod, policy
from tests.waiting import stretched

pytestmark = [pytest.mark.root, pytest.mark.binary("iptables")]

#: Whether frames between two ports of a bridge pass iptables too. A namespace has its own, where the kernel has it.
BRIDGED = Path("/proc/sys/net/bridge/bridge-nf-call-iptables")
B = {"matchLabels": {"pod": "b"}}


class Node:
    """Pods ``a``, ``b`` and ``c`` in namespace ``x``, with policies for them."""

    def __init__(self, network: PodNetwork, namespaces: Namespaces) -> None:
        self._network, self._namespaces = network, namespaces
        self._policies = Listed()
        self.enforcer = Enforcer(cast(Informer, self._policies), NODE)
        self.places: dict[str, str] = {}
        self.ips: dict[str, str] = {}

    async def start(self, name: str, *, told: bool = True) -> None:
        self.places[name] = self._namespaces.new()
        self.ips[name] = await self._network.attach(name, self.places[name], [])
        if told:
            self.enforcer.pod_changed(pod("x", name, self.ips[name]))

    async def apply(self, *specs: Object) -> None:
        self._policies.objects = [policy(spec) for spec in specs]
        await self.enforcer.sync()

    def calls(self, source: str, target: str, address: str = "", port: int = 80) -> str:
        """Connect and return the source address that the target sees, or "" if blocked."""
        with listen(self.places[target], self.ips[target], 80) as server:
            where = self.places.get(source, OWN)
            with entered(where):
                probe = socket.socket()
            with probe:
                probe.settimeout(0.4)
                try:
                    probe.connect((address or self.ips[target], port))
                except TimeoutError:
                    return ""
                server.accept()[0].close()
            return talk(where, server, address or self.ips[target], port)


@pytest.fixture(params=["0", "1"] if BRIDGED.exists() else [""], ids=lambda value: f"bridge-nf-call-iptables={value}")
async def node(request: Any, network: PodNetwork, namespaces: Namespaces) -> Node:
    if request.param:
        BRIDGED.write_text(request.param)
    made = Node(network, namespaces)
    for name in "abc":
        await made.start(name)
    return made


def iptables(*arguments: str) -> None:
    subprocess.run(["iptables", *arguments], check=True)


async def test_policy_isolates_pods_on_one_node_but_not_from_the_node(node: Node) -> None:
    await node.apply({"ingress": [{"from": [{"podSelector": B}]}]})
    assert not node.calls("a", "c")
    assert node.calls("b", "c") == node.ips["b"]
    assert node.calls("the node", "c") == "10.97.5.1"
    await node.apply({"policyTypes": ["Egress"], "egress": [{"ports": [{"port": 81}]}]})
    assert not node.calls("a", "c")
    await node.apply()
    assert node.calls("a", "c")
    assert await chains_left() == set()


async def test_service_traffic_is_filtered_by_backend_pod_and_hairpin_is_allowed(node: Node) -> None:
    service = ("-d", "10.96.0.99", "-p", "tcp", "--dport", "8000")
    iptables("-t", "nat", "-A", "PREROUTING", *service, "-j", "DNAT", "--to-destination", f"{node.ips['c']}:80")
    own = ("-s", node.ips["c"], "-d", node.ips["c"])
    iptables("-t", "nat", "-A", "POSTROUTING", *own, "-j", "MASQUERADE")
    await node.apply({"policyTypes": ["Ingress", "Egress"]})
    assert not node.calls("b", "c", "10.96.0.99", 8000)
    assert node.calls("c", "c", "10.96.0.99", 8000) == "10.97.5.1"
    rule = {"from": [{"podSelector": B}], "ports": [{"port": "serve-80"}]}
    await node.apply({"ingress": [rule]})
    assert node.calls("b", "c", "10.96.0.99", 8000) == node.ips["b"]
    assert not node.calls("a", "c", "10.96.0.99", 8000)


async def test_traffic_of_an_unknown_pod_is_dropped(node: Node) -> None:
    await node.apply({"podSelector": B})
    await node.start("new", told=False)
    assert not node.calls("new", "c")
    assert not node.calls("c", "new")
    assert node.calls("the node", "new")
    node.enforcer.pod_changed(pod("x", "new", node.ips["new"]))
    await node.enforcer.sync()
    assert node.calls("new", "c") == node.ips["new"]


async def test_established_connection_is_cut_when_a_policy_forbids_it(node: Node) -> None:
    """Replies pass even if the replying pod is allowed no egress."""
    await node.apply({"podSelector": B, "policyTypes": ["Egress"]})
    with listen(node.places["b"], node.ips["b"], 80) as server, entered(node.places["a"]):
        client = socket.create_connection((node.ips["b"], 80), timeout=stretched(5))
        answering, _ = server.accept()
    with client, answering:
        answering.settimeout(0.4)
        for allowed in (True, True, False, True):
            await node.apply({"podSelector": B, "policyTypes": ["Egress"]}, {"ingress": [{}] if allowed else []})
            client.sendall(b"?")
            if allowed:
                answering.settimeout(stretched(10))
                assert answering.recv(1) == b"?"
                answering.sendall(b"!")
                assert client.recv(1) == b"!"
            else:
                answering.settimeout(0.4)
                with pytest.raises(TimeoutError):
                    answering.recv(1)
                await node.apply({"podSelector": B, "policyTypes": ["Egress"]})
                answering.settimeout(stretched(10))
                assert answering.recv(1) == b"?"  # sent again when it was allowed again


async def test_rules_that_were_flushed_are_written_again(node: Node) -> None:
    await node.apply({})
    iptables("-t", "mangle", "-F")
    assert node.calls("a", "c")
    node.enforcer._forget()
    await node.enforcer.sync()
    assert not node.calls("a", "c")
