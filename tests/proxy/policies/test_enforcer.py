"""Policies in the kernel: the kubelet's pod network, our rules, and real packets."""

import asyncio
import contextlib
import os
import shutil
import socket
import struct
import subprocess
from pathlib import Path
from typing import Any, cast

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.informer import Informer
from minik8s.kubelet.network.namespaces import entered
from minik8s.kubelet.network.pods import PodNetwork
from minik8s.proxy.policies import activation, backends
from minik8s.proxy.policies.enforcer import Enforcer
from minik8s.proxy.policies.marks import FROM_POD, RECEIVED
from tests.kubelet.network.places import OWN, Namespaces, listen, talk
from tests.proxy.netns import sctp_greeting
from tests.proxy.policies.chains import Listed, chains_left
from tests.proxy.policies.cluster import NODE, pod, policy
from tests.waiting import stretched

pytestmark = [pytest.mark.root, pytest.mark.binary("iptables")]

#: Whether frames between two ports of a bridge pass iptables too. A namespace has its own, where the kernel has it.
BRIDGED = Path("/proc/sys/net/bridge/bridge-nf-call-iptables")
B = {"matchLabels": {"pod": "b"}}


class Node:
    """Pods ``a``, ``b`` and ``c`` in namespace ``x``, with policies for them."""

    def __init__(self, network: PodNetwork, namespaces: Namespaces, backend: str) -> None:
        self.backend = backend
        self._network, self._namespaces = network, namespaces
        self._policies = Listed()
        self.enforcer = Enforcer(cast(Informer, self._policies), NODE, backend=backend)
        self.places: dict[str, str] = {}
        self.ips: dict[str, str] = {}

    async def start(self, name: str, *, told: bool = True) -> None:
        self.places[name] = self._namespaces.new()
        self.ips[name] = await self._network.attach(name, self.places[name], [])
        if told:
            self.enforcer.pod_changed(pod("x", name, self.ips[name]))

    def restart(self, backend: str) -> None:
        self.enforcer = Enforcer(cast(Informer, self._policies), NODE, backend=backend)
        for name, ip in self.ips.items():
            self.enforcer.pod_changed(pod("x", name, ip))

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
async def node(request: Any, network: PodNetwork, namespaces: Namespaces, backend: str) -> Node:
    if request.param:
        BRIDGED.write_text(request.param)
    made = Node(network, namespaces, backend)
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


def shell(command: str, stdin: bytes = b"") -> bytes:
    return subprocess.run(command, shell=True, check=True, input=stdin, stdout=subprocess.PIPE).stdout


async def test_rules_that_were_flushed_are_written_again(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minik8s.proxy.policies.enforcer._CHECK_PERIOD", 0.02)
    await node.apply({})
    running = asyncio.create_task(node.enforcer.run((), closed=False))
    try:
        if node.backend == "iptables":
            iptables("-t", "mangle", "-F")
        else:
            shell("nft flush ruleset")
        assert node.calls("a", "c")
        async with asyncio.timeout(stretched(30)):
            while not await backends.in_force(4):
                await asyncio.sleep(0.02)
        assert not node.calls("a", "c")
    finally:
        running.cancel()
        await asyncio.wait([running])


async def test_an_older_ruleset_that_a_firewall_loads_counts_as_a_flush(node: Node) -> None:
    save, load = {
        "iptables": ("iptables-save", "iptables-restore"),
        "nftables": ("echo flush ruleset; nft list ruleset", "nft -f -"),
    }[node.backend]
    await node.apply({"podSelector": B})
    saved = shell(save)
    await node.apply({})
    assert await node.enforcer._backend.is_intact()
    shell(load, saved)
    assert not await node.enforcer._backend.is_intact()


async def test_checking_unchanged_rules_runs_no_program(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    await node.apply({})
    assert await node.enforcer._backend.is_intact()
    monkeypatch.setenv("PATH", "/nonexistent")
    assert await node.enforcer._backend.is_intact()


@pytest.mark.binary("nft")
async def test_nftables_does_not_build_on_chains_that_somebody_emptied(node: Node) -> None:
    node.restart("nftables")
    await node.apply({})
    shell("nft flush table ip mk8s-policies")
    await node.apply({}, {"podSelector": B, "policyTypes": ["Egress"]})
    assert not node.calls("a", "c")


@pytest.mark.binary("nft")
@pytest.mark.parametrize("is_uninstalled", [False, True])
async def test_change_of_back_end_leaves_no_rules_and_opens_no_pod(
    node: Node, is_uninstalled: bool, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    only_b = {"ingress": [{"from": [{"podSelector": B}]}]}
    iptables("-t", "mangle", "-A", "FORWARD", "-d", "192.0.2.1", "-j", "DROP")
    await node.apply(only_b)
    old_chains = await chains_left()
    [other] = backends.BACKENDS.keys() - {node.backend}
    remove_rules = backends.remove_rules

    async def remove_once_both_are_in_force(family: int, *, keep: str) -> None:
        assert await backends.in_force(4) == ["iptables", "nftables"]
        assert (node.calls("a", "c"), node.calls("b", "c")) == ("", node.ips["b"])
        await remove_rules(family, keep=keep)

    with monkeypatch.context() as patch:
        patch.setattr(backends, "remove_rules", remove_once_both_are_in_force)
        if is_uninstalled:
            for program in [] if other == "nftables" else ["iptables", "iptables-save", "iptables-restore"]:
                os.symlink(shutil.which(program), tmp_path / program)
            patch.setenv("PATH", str(tmp_path))
            assert await backends.first_usable(4) == other
        node.restart(other)
        await node.apply(only_b)
    assert not old_chains & await chains_left()
    assert (node.calls("a", "c"), node.calls("b", "c")) == ("", node.ips["b"])
    await activation.clean_up()
    assert await chains_left() == set()
    iptables("-t", "mangle", "-C", "FORWARD", "-d", "192.0.2.1", "-j", "DROP")


async def test_restart_replaces_the_chains_of_the_last_proxy(node: Node) -> None:
    await node.apply({"ingress": [{"ports": [{"port": 81}]}]})
    count = len(await chains_left())
    node.restart(node.backend)
    await node.apply({"ingress": [{"ports": [{"port": 80}]}]})
    assert len(await chains_left()) == count
    assert node.calls("a", "c")


@pytest.mark.parametrize(
    ("rule", "callers"),
    [
        ({"ports": [{"port": 70, "endPort": 80}]}, "ab"),
        ({"ports": [{"port": 81, "endPort": 65535}, {"port": 80, "protocol": "UDP"}]}, ""),
        ({"ports": [{"protocol": "TCP"}]}, "ab"),
        ({"from": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": ["10.97.5.2/32"]}}]}, "b"),
    ],
)
async def test_port_ranges_and_ip_blocks(node: Node, rule: Object, callers: str) -> None:
    assert node.ips["a"] == "10.97.5.2"
    await node.apply({"ingress": [rule]})
    assert "".join(name for name in "ab" if node.calls(name, "c")) == callers


async def test_sctp_is_filtered_by_port(node: Node) -> None:
    await node.apply({"ingress": [{"ports": [{"protocol": "SCTP", "port": 90}, {"port": 91}]}]})
    with contextlib.ExitStack() as stack:
        ends = {}
        for name in "ac":
            with entered(node.places[name]):
                ends[name] = stack.enter_context(socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_SCTP))
        for port in (91, 90):
            ends["a"].sendto(sctp_greeting(port), (node.ips["c"], 0))
        ends["c"].settimeout(stretched(10))
        assert struct.unpack_from("!H", ends["c"].recv(100), 22) == (90,)


async def test_packets_that_the_node_relays_as_ipvs_does_are_filtered(node: Node) -> None:
    """IPVS sends a received packet on with its source and its mark. So does this test, for kernels without IPVS."""

    def relayed(marks: int) -> str:
        """Return the pods whose packets reach c. The node's own comes last, and ends the wait."""
        with entered(node.places["c"]):
            server = socket.socket(type=socket.SOCK_DGRAM)
        with server, socket.socket(type=socket.SOCK_DGRAM) as own:
            server.bind((node.ips["c"], 80))
            server.settimeout(stretched(10))
            for name in "ab":
                with socket.socket(type=socket.SOCK_DGRAM) as relay:
                    relay.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
                    relay.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, marks)
                    relay.bind((node.ips[name], 0))
                    with contextlib.suppress(PermissionError):  # the sender learns of a drop
                        relay.sendto(name.encode(), (node.ips["c"], 80))
            own.sendto(b".", (node.ips["c"], 80))
            return b"".join(iter(lambda: server.recv(1), b".")).decode()

    await node.apply({"ingress": [{"from": [{"podSelector": B}]}]})
    assert relayed(RECEIVED) == "b"
    await node.apply({"podSelector": B, "policyTypes": ["Egress"]})
    assert relayed(RECEIVED | FROM_POD) == "a"
    marks = f"{RECEIVED | FROM_POD:#x}"
    iptables("-A", "INPUT", "-p", "tcp", "-m", "mark", "!", "--mark", f"{marks}/{marks}", "-j", "DROP")
    node.places["node"], node.ips["node"] = OWN, "10.97.5.1"
    assert node.calls("a", "node")
