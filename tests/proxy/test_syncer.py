"""Real rules of either mode and real sockets in network namespaces of our own: Services lead where they should."""

import asyncio
import socket

import pytest

from minik8s.proxy.iptables.commands import IptablesError
from minik8s.proxy.program import ProgramError
from minik8s.util.linux.nftables import Nftables
from tests.holding import leaked
from tests.proxy.netns import CLIENT_IP, NODE_IP, POD_IPS, TIMEOUT, ask_udp, sctp_greeting
from tests.proxy.node import IPTABLES, NFTABLES, Node
from tests.proxy.objects import endpoint_slice, service
from tests.waiting import eventually_async

pytestmark = [pytest.mark.root, pytest.mark.binary("iptables"), pytest.mark.binary("ip")]

CLUSTER_IP = "10.96.0.10"
A, B = POD_IPS["pod-a"], POD_IPS["pod-b"]
A_HERE, B_HERE = ({"addresses": [ip], "nodeName": "node"} for ip in (A, B))
LEAVING = {"ready": False, "serving": True, "terminating": True}


iptables = pytest.mark.parametrize("node", [IPTABLES], indirect=True)
NODE_PORT = [{"port": 80, "nodePort": 30080}]


async def test_a_cluster_ip_reaches_every_endpoint_from_pods_from_the_node_and_from_outside(node: Node) -> None:
    await node.serve(A_HERE, B_HERE)
    for caller in ("pod-a", "node", "client"):
        assert set(await node.spread(caller, CLUSTER_IP, 80)) == {"pod-a", "pod-b"}


async def test_a_node_port_answers_on_the_nodes_address(node: Node) -> None:
    await node.serve(A, B, ports=NODE_PORT, type="NodePort")
    assert set(await node.spread("client", NODE_IP, 30080)) == {"pod-a", "pod-b"}
    assert set(await node.spread("pod-a", NODE_IP, 30080)) == {"pod-a", "pod-b"}


@iptables
async def test_a_node_port_answers_on_the_loopback_address(node: Node) -> None:
    await node.serve(A, B, ports=NODE_PORT, type="NodePort")
    assert set(await node.spread("node", "127.0.0.1", 30080)) == {"pod-a", "pod-b"}


async def test_traffic_follows_endpoint_changes(node: Node) -> None:
    await node.serve(A)
    assert set(await node.spread("node", CLUSTER_IP, 80, calls=8)) == {"pod-a"}
    await node.endpoints(A, B)
    assert set(await node.spread("node", CLUSTER_IP, 80)) == {"pod-a", "pod-b"}
    await node.endpoints(B)
    assert set(await node.spread("node", CLUSTER_IP, 80, calls=8)) == {"pod-b"}
    assert f"{A}:8080" not in node.written()


async def test_a_service_without_endpoints_refuses_at_once(node: Node) -> None:
    await node.serve(ports=NODE_PORT, type="NodePort")
    for caller, address, port in (("pod-a", CLUSTER_IP, 80), ("node", CLUSTER_IP, 80), ("client", NODE_IP, 30080)):
        with pytest.raises(ConnectionRefusedError):
            await node.network.ask(caller, address, port)


async def test_terminating_endpoint_serves_when_none_is_ready(node: Node) -> None:
    await node.serve({"addresses": [A], "conditions": LEAVING})
    assert set(await node.spread("node", CLUSTER_IP, 80, calls=4)) == {"pod-a"}
    await node.endpoints({"addresses": [A], "conditions": LEAVING}, B)
    assert set(await node.spread("node", CLUSTER_IP, 80, calls=8)) == {"pod-b"}


async def test_pod_source_ip_is_preserved_and_external_traffic_is_masqueraded(node: Node) -> None:
    await node.serve(B, ports=NODE_PORT, type="NodePort")
    assert await node.network.ask("pod-a", CLUSTER_IP, 80) == ("pod-b", A)
    who, seen = await node.network.ask("client", CLUSTER_IP, 80)
    assert (who, seen) == ("pod-b", "10.244.0.5")
    assert (await node.network.ask("client", NODE_IP, 30080))[1] == "10.244.0.5"


async def test_masquerading_chooses_source_ports_at_random(node: Node) -> None:
    for endpoint in (A, B):  # a full sync, and a partial one
        await node.serve(endpoint)
        assert ("--random-fully" if node.mode == IPTABLES else "masquerade fully-random") in node.written()


async def test_a_pod_reaches_itself_through_its_service(node: Node) -> None:
    await node.serve(A_HERE)
    assert await node.network.ask("pod-a", CLUSTER_IP, 80) == ("pod-a", "10.244.0.1")


async def test_external_policy_local_keeps_the_clients_address(node: Node) -> None:
    elsewhere = {"addresses": [B], "nodeName": "other"}
    await node.serve(A_HERE, elsewhere, ports=NODE_PORT, type="NodePort", externalTrafficPolicy="Local")
    assert {await node.network.ask("client", NODE_IP, 30080) for _ in range(8)} == {("pod-a", CLIENT_IP)}
    assert set(await node.spread("client", CLUSTER_IP, 80)) == {"pod-a", "pod-b"}
    await node.endpoints(elsewhere)
    with pytest.raises(TimeoutError):
        await node.network.ask("client", NODE_IP, 30080, patience=0.3)
    assert set(await node.spread("node", NODE_IP, 30080, calls=4)) == {"pod-b"}


async def test_internal_policy_local_uses_this_nodes_endpoints_only(node: Node) -> None:
    await node.serve(A_HERE, B, internalTrafficPolicy="Local")
    assert set(await node.spread("pod-b", CLUSTER_IP, 80, calls=12)) == {"pod-a"}


async def test_external_addresses_lead_to_the_service(node: Node) -> None:
    await node.serve(A, externalIPs=["203.0.113.9"])
    assert (await node.network.ask("client", "203.0.113.9", 80))[0] == "pod-a"


async def test_session_affinity_keeps_a_client_at_its_endpoint(node: Node) -> None:
    await node.serve(A_HERE, B_HERE, sessionAffinity="ClientIP")
    for caller in ("pod-a", "node"):
        assert len(await node.spread(caller, CLUSTER_IP, 80)) == 1


async def test_source_ranges_of_a_load_balancer_keep_others_out(node: Node) -> None:
    balancer = service(type="LoadBalancer", loadBalancerSourceRanges=["198.51.100.0/24"])
    balancer["status"] = {"loadBalancer": {"ingress": [{"ip": "203.0.113.9"}]}}
    node.tracker.service_changed(balancer)
    await node.endpoints(A)
    with pytest.raises(TimeoutError):
        await node.network.ask("client", "203.0.113.9", 80, patience=0.3)
    balancer["spec"]["loadBalancerSourceRanges"] = ["192.168.77.0/24"]
    node.tracker.service_changed(balancer)
    await node.syncer.sync()
    assert (await node.network.ask("client", "203.0.113.9", 80))[0] == "pod-a"


async def test_udp_flow_switches_endpoint_when_its_endpoint_is_removed(node: Node) -> None:
    network, port = node.network, [{"port": 53, "protocol": "UDP"}]
    async with network.udp_server("pod-a", 8080), network.udp_server("pod-b", 8080):
        await node.serve(A, ports=port)
        with network.udp_socket("pod-b", CLUSTER_IP, 53) as flow:
            assert await ask_udp(flow) == "pod-a"
            await node.endpoints(B_HERE, protocol="UDP")
            assert await ask_udp(flow) == "pod-b"


async def test_sctp_is_forwarded_to_an_endpoint(node: Node) -> None:
    """Only the first packet is checked, since there is no SCTP server here."""
    await node.serve(A, ports=[{"port": 38412, "protocol": "SCTP"}])
    with node.network.sctp_socket("pod-a") as pod, node.network.sctp_socket("pod-b", CLUSTER_IP) as caller:
        caller.send(sctp_greeting(38412))
        async with asyncio.timeout(TIMEOUT):
            packet = await asyncio.get_running_loop().sock_recv(pod, 100)
    came_from, arrived_at = packet[12:16], int.from_bytes(packet[22:24])
    assert (socket.inet_ntoa(came_from), arrived_at) == (B, 8080)


async def test_udp_flow_started_before_any_endpoint_existed_recovers(node: Node) -> None:
    network, port = node.network, [{"port": 53, "protocol": "UDP", "nodePort": 30053}]
    async with network.udp_server("pod-a", 8080):
        with network.udp_socket("client", NODE_IP, 30053) as flow:
            await asyncio.get_running_loop().sock_sendall(flow, b"nobody listens yet")
            with pytest.raises(ConnectionRefusedError):
                await ask_udp(flow)
            await node.serve(A, ports=port, type="NodePort")
            assert await ask_udp(flow) == "pod-a"


@iptables
async def test_a_removed_service_leaves_no_chains(node: Node) -> None:
    await node.serve(A, B, ports=NODE_PORT, type="NodePort")
    node.tracker.service_deleted(service())
    await node.syncer.sync()
    saved = node.run("iptables-save")
    assert not any(prefix in saved for prefix in ("KUBE-SVC-", "KUBE-SEP-", "KUBE-EXT-"))


@iptables
async def test_stale_chains_are_removed_and_foreign_chains_kept(node: Node) -> None:
    node.run("iptables", "-t", "nat", "-N", "KUBE-SVC-AAAAAAAAAAAAAAAA")
    node.run("iptables", "-t", "nat", "-N", "SOMEBODY-ELSE")
    await node.serve(A)
    saved = node.run("iptables-save", "-t", "nat")
    assert "KUBE-SVC-AAAAAAAAAAAAAAAA" not in saved
    assert ":SOMEBODY-ELSE" in saved
    await node.iptables.clean_up()
    saved = node.run("iptables-save", "-t", "nat")
    assert "KUBE-" not in saved
    assert ":SOMEBODY-ELSE" in saved
    node.run("iptables", "-t", "nat", "-X", "SOMEBODY-ELSE")


@iptables
async def test_a_second_full_sync_changes_nothing(node: Node) -> None:
    def rules() -> list[str]:
        lines = node.run("iptables-save").splitlines()
        return [line for line in lines if not line.startswith(("#", ":"))]

    await node.serve(A, B, ports=NODE_PORT, type="NodePort")
    before = rules()
    node.syncer.trigger_full()
    await node.syncer.sync()
    assert rules() == before


@iptables
async def test_flushed_tables_are_noticed_and_written_again(node: Node) -> None:
    await node.serve(A)
    assert await node.iptables.canary_alive()
    node.run("iptables", "-t", "nat", "-F")
    node.run("iptables", "-t", "nat", "-X")
    assert not await node.iptables.canary_alive()
    node.syncer.trigger_full()
    await node.syncer.sync()
    assert (await node.network.ask("node", CLUSTER_IP, 80))[0] == "pod-a"


@pytest.mark.binary("nft")
async def test_a_flush_is_noticed_without_waiting_for_the_canarys_period(node: Node, monkeypatch) -> None:
    looks = []

    def open_in_node() -> Nftables:
        looks.append(None)
        with node.network.inside("node"):
            return Nftables()

    async def has_looked_again() -> bool:
        return len(looks) > 1

    async def is_requested() -> bool:
        return node.syncer._full

    monkeypatch.setattr("minik8s.util.linux.rulewatch.Nftables", open_in_node)
    monkeypatch.setattr("minik8s.proxy.syncer._WATCH_PERIOD", 0.01)
    monkeypatch.setattr("minik8s.proxy.syncer._CANARY_PERIOD", float("inf"))
    await node.serve(A)
    async with asyncio.TaskGroup() as group:
        watching = group.create_task(node.syncer._watch_canary())
        await eventually_async(has_looked_again, "the intact rules were checked")
        assert not await is_requested()
        node.run("nft", "flush", "ruleset")
        await eventually_async(is_requested, "a full sync is requested")
        watching.cancel()
    await node.syncer.sync()
    assert (await node.network.ask("node", CLUSTER_IP, 80))[0] == "pod-a"


@iptables
async def test_failed_sync_is_repaired_by_the_next_full_sync(node: Node) -> None:
    await node.serve(A)
    node.run("iptables", "-t", "nat", "-F", "KUBE-SERVICES")
    impossible = service("other", "10.96.0.99", [{"port": 99999}])
    node.tracker.service_changed(impossible)
    with pytest.raises(IptablesError, match="iptables-restore"):
        await node.syncer.sync()
    node.tracker.service_deleted(impossible)
    node.syncer.trigger_full()
    await node.syncer.sync()
    assert (await node.network.ask("node", CLUSTER_IP, 80))[0] == "pod-a"


@pytest.mark.parametrize("node", [IPTABLES, pytest.param(NFTABLES, marks=pytest.mark.binary("nft"))], indirect=True)
async def test_a_service_that_is_refused_keeps_its_rules_and_holds_up_no_other(node: Node) -> None:
    def add(name: str, number: int, port: int = 80) -> None:
        node.tracker.service_changed(service(name, f"10.96.2.{number}", [{"port": port}]))
        node.tracker.slice_changed(endpoint_slice(name, {"": 8080}, [A]))

    held_back = []
    node.syncer.on_held_back = lambda key, _: held_back.append(key)
    add("bad", 1)
    await node.syncer.sync()
    add("bad", 1, port=99999)
    add("good", 2)
    with pytest.raises(ProgramError):
        await node.syncer.sync()
    await node.syncer.sync()
    add("bad", 1, port=99998)
    add("later", 3)
    await node.syncer.sync()
    assert held_back == ["default/bad"]
    for number in (1, 2, 3):
        assert (await node.network.ask("node", f"10.96.2.{number}", 80))[0] == "pod-a"
    add("bad", 1, port=81)
    await node.syncer.sync()
    assert (await node.network.ask("node", "10.96.2.1", 81))[0] == "pod-a"


@iptables
async def test_sync_loop_writes_rules_soon_after_a_trigger(node: Node) -> None:
    node.tracker.service_changed(service())
    node.tracker.slice_changed(endpoint_slice("web", {"": 8080}, [A]))
    running = asyncio.ensure_future(node.syncer.run())
    try:
        node.syncer.trigger()

        def is_written():
            if node.tracker.slice_changed(endpoint_slice("web", {"": 8080}, [A, B])):
                node.syncer.trigger()
            # The kernel shows the rules a moment before the loop knows that they are written.
            return node.syncer.synced and f"{B}:8080" in node.run("iptables-save", "-t", "nat")

        await eventually_async(is_written)
        assert node.syncer.unhealthy() is None
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


async def test_proxier_keeps_no_state_for_deleted_services(node: Node) -> None:
    async def round_of_services(letter: str) -> None:
        made = [service(f"{letter}{n}", cluster_ip=f"10.96.1.{n}") for n in range(30)]
        slices = [endpoint_slice(s["metadata"]["name"], {"": (8080, "TCP")}, [A, B]) for s in made]
        for one, its in zip(made, slices, strict=True):
            node.tracker.service_changed(one)
            node.tracker.slice_changed(its)
        await node.syncer.sync()
        for one, its in zip(made, slices, strict=True):
            node.tracker.service_deleted(one)
            node.tracker.slice_deleted(its)
        await node.syncer.sync()

    assert not await leaked(round_of_services, 30, node.syncer, apart=(node.network,))


@pytest.mark.parametrize("second", ["pod-a", "pod-b"])
async def test_ports_of_one_service_may_come_from_different_slices(node: Node, second: str) -> None:
    node.tracker.service_changed(service(ports=[{"name": "one", "port": 80}, {"name": "two", "port": 81}]))
    node.tracker.slice_changed(endpoint_slice("web", {"one": 8080}, [A], name="web-1"))
    node.tracker.slice_changed(endpoint_slice("web", {"two": 8081}, [POD_IPS[second]], name="web-2"))
    await node.syncer.sync()
    async with node.network.tcp_server(second, 8081):
        assert set(await node.spread("client", CLUSTER_IP, 80, calls=8)) == {"pod-a"}
        assert set(await node.spread("client", CLUSTER_IP, 81, calls=8)) == {second}


async def test_tcp_and_udp_on_one_port_number_are_served_and_withdrawn_separately(node: Node) -> None:
    node.tracker.slice_changed(endpoint_slice("web", {"tcp": 8080, "udp": (8080, "UDP")}, [A]))

    async def over_tcp() -> str:
        return (await node.network.ask("pod-b", CLUSTER_IP, 80))[0]

    async def over_udp() -> str:
        with node.network.udp_socket("pod-b", CLUSTER_IP, 80) as flow:
            return await ask_udp(flow)

    async with node.network.udp_server("pod-a", 8080):
        for protocols in (("tcp", "udp"), ("tcp",), ("udp",)):
            ports = [{"name": name, "port": 80, "protocol": name.upper()} for name in protocols]
            node.tracker.service_changed(service(ports=ports))
            await node.syncer.sync()
            for name, ask in (("tcp", over_tcp), ("udp", over_udp)):
                if name in protocols:
                    assert await ask() == "pod-a"
                else:
                    with pytest.raises(OSError):
                        await ask()
