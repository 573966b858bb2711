"""Tests for behaviour specific to the nftables mode. Shared behaviour is in ``../test_syncer.py``."""

import errno
import json
import random
import re
from typing import Any
from unittest.mock import AsyncMock

import pytest

from minik8s.proxy.nftables.kernel import NftablesError
from minik8s.proxy.nftables.proxier import NftablesProxier
from minik8s.proxy.rules import Settings
from minik8s.util.linux import nftcommands
from minik8s.util.linux.nftcommands import Ruleset
from tests.proxy.netns import NODE_IP, POD_IPS
from tests.proxy.node import NFTABLES, Node
from tests.proxy.objects import endpoint_slice, service

pytestmark = [
    pytest.mark.root,
    pytest.mark.binary("iptables", "nft", "ip"),
    pytest.mark.parametrize("node", [NFTABLES], indirect=True),
]

CLUSTER_IP = "10.96.0.10"
A, B = POD_IPS["pod-a"], POD_IPS["pod-b"]
NODE_PORT = [{"port": 80, "nodePort": 30080}]


def syncer(node: Node) -> NftablesProxier:
    assert isinstance(node.syncer, NftablesProxier)
    return node.syncer


def listed(node: Node) -> set[str]:
    """Return the table's contents in normalised order, without unreferenced chains."""
    found = set()
    for entry in json.loads(node.run("nft", "-j", "list", "table", "ip", "kube-proxy"))["nftables"]:
        for kind in {"rule", "map", "set"} & entry.keys():
            one: dict[str, Any] = entry[kind]
            elements = one.pop("elem", [])
            found |= {json.dumps([one["name"], element]) for element in elements}
            found.add(json.dumps({key: value for key, value in one.items() if key != "handle"}, sort_keys=True))
    return found


def one_step_each(steps: Any, capacity: int) -> list[Any]:
    return list(filter(None, steps))


@pytest.mark.parametrize("is_split", [False, True], ids=["atomic", "split"])
async def test_incremental_syncs_produce_the_same_table_as_a_full_sync(
    node: Node, is_split: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Twenty times something happens to one of five Services that have addresses and pods in common."""
    dice = random.Random(3)
    if is_split:
        monkeypatch.setattr(nftcommands, "transactions", one_step_each)
    for turn in range(20):
        if turn % 5 == 4:
            node.syncer.trigger_full()
        name = f"s{dice.randrange(5)}"
        if dice.random() < 0.2:
            node.tracker.service_deleted(service(name))
        kinds = (
            {},
            {"externalTrafficPolicy": "Local"},
            {"sessionAffinity": "ClientIP"},
            {"externalIPs": ["203.0.113.9"]},
        )
        ports = [{"port": 80, "nodePort": 30080 + int(name[1])}]
        node.tracker.service_changed(service(name, f"10.96.0.1{name[1]}", ports, type="NodePort", **dice.choice(kinds)))
        there = [{"addresses": [ip], "nodeName": dice.choice(("node", "other"))} for ip in (A, B, "10.244.1.7")]
        node.tracker.slice_changed(
            endpoint_slice(name, {"": dice.randrange(8080, 8090)}, dice.sample(there, dice.randrange(4)))
        )
        await node.syncer.sync()
    stepwise = listed(node)
    node.run("nft", "flush", "ruleset")
    node.syncer.trigger_full()
    await node.syncer.sync()
    assert stepwise == listed(node)


async def test_a_service_answers_throughout_the_split_full_sync_after_a_failed_write(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    await node.serve(A, B, ports=NODE_PORT, type="NodePort", sessionAffinity="ClientIP")
    [chosen] = await node.spread("client", CLUSTER_IP, 80, calls=2)
    write = node.nftables.write
    answers = []

    async def write_and_ask(steps: Any) -> None:
        for step in steps:
            await write([step])
            answers.append((await node.network.ask("client", CLUSTER_IP, 80))[0])
            answers.append((await node.network.ask("client", NODE_IP, 30080))[0])

    monkeypatch.setattr(node.nftables, "write", AsyncMock(side_effect=NftablesError("Cannot allocate memory")))
    node.syncer.trigger_full()
    with pytest.raises(NftablesError):
        await node.syncer.sync()
    monkeypatch.setattr(node.nftables, "write", write_and_ask)
    node.syncer.trigger_full()
    await node.syncer.sync()
    assert len(answers) > 10
    assert set(answers) == {chosen}


async def test_unknown_service_port_is_rejected_and_unallocated_cluster_ip_is_dropped(node: Node) -> None:
    syncer(node).set_service_cidrs(("10.96.0.0/16",))
    await node.serve(A)
    for caller in ("pod-a", "node"):
        with pytest.raises(ConnectionRefusedError):
            await node.network.ask(caller, CLUSTER_IP, 81)
        with pytest.raises(TimeoutError):
            await node.network.ask(caller, "10.96.0.99", 80, patience=0.2)


async def test_local_address_in_the_service_cidr_is_not_dropped(node: Node) -> None:
    """Cluster DNS has such an address on the loopback interface."""
    syncer(node).set_service_cidrs(("10.96.0.0/16",))
    await node.serve(A)
    node.run("ip", "address", "add", "10.96.0.53/32", "dev", "lo")
    try:
        with pytest.raises(ConnectionRefusedError):
            await node.network.ask("node", "10.96.0.53", 53)
    finally:
        node.run("ip", "address", "delete", "10.96.0.53/32", "dev", "lo")


async def test_node_ports_use_the_primary_address_unless_cidrs_are_configured(node: Node) -> None:
    await node.serve(A, ports=NODE_PORT, type="NodePort")
    for address in ("127.0.0.1", "10.244.0.1"):
        with pytest.raises(ConnectionRefusedError):
            await node.network.ask("node", address, 30080)
    everywhere = Settings(cluster_cidr="10.244.0.0/16", node_ip=NODE_IP, node_port_addresses=("0.0.0.0/0",))
    node.syncer.set_settings(everywhere)
    await node.syncer.sync()
    assert (await node.network.ask("pod-b", "10.244.0.5", 30080))[0] == "pod-a"
    with pytest.raises(ConnectionRefusedError):
        await node.network.ask("node", "127.0.0.1", 30080)


async def test_node_ports_answer_on_the_loopback_address_if_it_is_named_and_only_to_the_node(node: Node) -> None:
    node.syncer.set_settings(Settings(node_ip=NODE_IP, node_port_addresses=("0.0.0.0/0", "127.0.0.0/8")))
    await node.serve(A, ports=NODE_PORT, type="NodePort")
    assert (await node.network.ask("node", "127.0.0.1", 30080))[0] == "pod-a"
    assert 'ip daddr 127.0.0.0/8 iifname != "lo"' in node.run(
        "nft", "list", "chain", "ip", "kube-proxy", "filter-input"
    )


async def test_session_affinity_survives_a_proxy_restart_and_a_timeout_change(node: Node) -> None:
    await node.serve(A, B, sessionAffinity="ClientIP")
    [before] = await node.spread("client", CLUSTER_IP, 80, calls=4)
    node.syncer = NftablesProxier(node.tracker, Settings(node_ip=NODE_IP), kernel=node.nftables)
    await node.syncer.sync()
    assert list(await node.spread("client", CLUSTER_IP, 80, calls=12)) == [before]
    shorter = {"clientIP": {"timeoutSeconds": 60}}
    await node.serve(A, B, sessionAffinity="ClientIP", sessionAffinityConfig=shorter)
    assert list(await node.spread("client", CLUSTER_IP, 80, calls=12)) == [before]


async def test_stale_chains_of_an_earlier_proxy_are_flushed_then_deleted(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = "service-AAAAAAAA-default/old/tcp/"
    node.run("nft", "add table ip kube-proxy; add chain ip kube-proxy " + old)
    node.run("nft", f"add rule ip kube-proxy {old} drop; add set ip kube-proxy affinity-old/x {{ type ipv4_addr; }}")
    await node.serve(A)
    assert "drop" not in node.run("nft", "list", "chain", "ip", "kube-proxy", old)
    assert "affinity-old" not in node.run("nft", "list", "table", "ip", "kube-proxy")
    monkeypatch.setattr("minik8s.proxy.nftables.proxier._STALE_CHAIN_SECONDS", 0.0)
    await node.endpoints(B)
    assert old not in node.run("nft", "list", "table", "ip", "kube-proxy")


async def test_a_flushed_table_is_noticed_and_written_again(node: Node) -> None:
    await node.serve(A)
    assert await syncer(node)._alive()
    node.run("nft", "flush", "ruleset")
    assert not await syncer(node)._alive()
    node.syncer.trigger_full()
    await node.syncer.sync()
    assert (await node.network.ask("node", CLUSTER_IP, 80))[0] == "pod-a"


async def test_table_is_recreated_when_it_cannot_be_updated(node: Node) -> None:
    """The table may belong to another program or to an older proxy."""
    node.run("nft", "add table ip kube-proxy; add set ip kube-proxy cluster-ips { type inet_service; }")
    for _ in range(2):
        with pytest.raises(NftablesError, match="cluster-ips"):
            await node.serve(A)
    node.syncer.trigger_full()
    await node.syncer.sync()
    assert (await node.network.ask("node", CLUSTER_IP, 80))[0] == "pod-a"


async def test_kernel_accepts_the_longest_chain_names(node: Node) -> None:
    namespace, name, port = ("a" * 63, "b" * 63, "c" * 63)
    ports = [{"name": port, "port": 80}, {"name": "d", "port": 81}]
    made = service(name, ports=ports, sessionAffinity="ClientIP")
    made["metadata"]["namespace"] = namespace
    node.tracker.service_changed(made)
    node.tracker.slice_changed(endpoint_slice(name, {port: 8080}, [A], namespace=namespace))
    await node.syncer.sync()
    assert (await node.network.ask("node", CLUSTER_IP, 80))[0] == "pod-a"
    with pytest.raises(ConnectionRefusedError):
        await node.network.ask("node", CLUSTER_IP, 81)


async def test_a_table_that_the_program_nft_wrote_is_taken_over(node: Node) -> None:
    """Earlier releases ran it."""
    await node.serve(A, B, sessionAffinity="ClientIP")
    ours = listed(node)
    text = node.run("nft", "list", "ruleset")
    node.run("nft", "flush ruleset; " + text)
    node.run("nft", "add element ip kube-proxy service-ips { 10.96.0.99 . sctp . 1 : drop }")
    node.syncer = NftablesProxier(node.tracker, syncer(node)._settings, kernel=node.nftables)
    await node.syncer.sync()
    assert listed(node) == ours


async def test_a_chain_that_the_kernel_does_not_list_is_still_replaced(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    await node.serve(A)
    monkeypatch.setattr(Ruleset, "chain_names", lambda *_: set())
    node.syncer.trigger_full()
    await node.endpoints(B)
    assert (await node.network.ask("node", CLUSTER_IP, 80))[0] == "pod-b"
    assert node.run("nft", "list", "ruleset").count("jump masquerading") == 1


async def test_table_is_recreated_once_while_an_error_lasts(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    await node.serve(A)
    commit = Ruleset._commit
    texts = []

    def commit_only_the_frame(ruleset, changes, action, details):
        if "flush set ip kube-proxy nodeport-ips" not in details:
            raise OSError(errno.ENOMEM, "refused")
        texts.extend(details)
        commit(ruleset, changes, action, details)

    with monkeypatch.context() as patch:
        patch.setattr(nftcommands, "transactions", one_step_each)
        patch.setattr(Ruleset, "_commit", commit_only_the_frame)
        node.syncer.trigger_full()
        for _ in range(5):
            with pytest.raises(NftablesError):
                await node.syncer.sync()
    assert texts.count("delete table ip kube-proxy") == 1


async def test_other_services_go_on_when_one_chain_is_too_long(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Ruleset, "_capacity", lambda _: 20_000)
    held_back = {}
    node.syncer.on_held_back = held_back.__setitem__

    def add(name, cluster_ip, endpoints):
        node.tracker.service_changed(service(name, cluster_ip, sessionAffinity="ClientIP"))
        node.tracker.slice_changed(endpoint_slice(name, {"": 8080}, [f"10.244.0.{n}" for n in range(endpoints)]))

    def served():
        return set(re.findall(r"10\.96\.0\.\d+", node.run("nft", "list", "map", "ip", "kube-proxy", "service-ips")))

    add("web", "10.96.0.1", 1)
    await node.syncer.sync()
    add("huge", "10.96.0.2", 100)
    add("other", "10.96.0.3", 1)
    with pytest.raises(NftablesError):
        await node.syncer.sync()
    await node.syncer.sync()
    assert served() == {"10.96.0.1", "10.96.0.3"}
    assert "sudo sysctl net.core.wmem_max=" in held_back["default/huge"]
    add("huge", "10.96.0.2", 2)
    await node.syncer.sync()
    assert served() == {"10.96.0.1", "10.96.0.2", "10.96.0.3"}
