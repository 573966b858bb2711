"""Tests for which NodePorts are published on the host's loopback."""

import asyncio
import socket
from typing import Any
from unittest.mock import Mock

from minik8s.api import standinports
from minik8s.net.relay import discard
from minik8s.proxy.published import __main__ as published
from minik8s.proxy.published import nodeports
from minik8s.proxy.published.nodeports import Target, listeners
from minik8s.proxy.userspace.relay import TcpRelay
from tests.ports import free_port
from tests.waiting import connected, eventually_async


def service(kind: str, ports: list[dict[str, Any]], **status: Any) -> dict[str, Any]:
    spec = {"type": kind, "clusterIP": "10.96.0.7", "ports": ports}
    return {"metadata": {"name": "web", "namespace": "default"}, "spec": spec, "status": status}


def test_node_ports_are_published_on_loopback_and_load_balancers_on_their_ips() -> None:
    ports = [{"port": 8080, "nodePort": 30080, "protocol": "TCP"}, {"port": 53, "nodePort": 30053, "protocol": "UDP"}]
    node_port = service("NodePort", ports)
    assert listeners([node_port]) == {
        ("tcp", "127.0.0.1", 30080): Target(30080),
        ("udp", "127.0.0.1", 30053): Target(30053),
    }
    balancer = service(
        "LoadBalancer", ports[:1], loadBalancer={"ingress": [{"ip": "127.143.1.1"}, {"ip": "192.0.2.1"}]}
    )
    balancer["spec"]["loadBalancerSourceRanges"] = ["127.0.0.1/32"]
    assert listeners([balancer]) == {
        ("tcp", "127.0.0.1", 30080): Target(30080),
        ("tcp", "127.143.1.1", 8080): Target(30080, ("127.0.0.1/32",)),
    }
    balancer["metadata"]["annotations"] = {standinports.ANNOTATION: "8080=9090"}
    assert listeners([balancer]) == {
        ("tcp", "127.0.0.1", 30080): Target(30080),
        ("tcp", "127.143.1.1", 9090): Target(30080, ("127.0.0.1/32",)),
    }


def test_a_relay_has_no_target_for_a_client_outside_its_source_ranges() -> None:
    relay = published._relay("tcp", [("10.64.0.11", 30080)], source_ranges=("127.0.0.1/32",))
    assert relay._balancer.choices("127.0.0.1")
    assert not relay._balancer.choices("127.0.0.2")


def test_other_service_ports_are_not_published() -> None:
    inner = service("ClusterIP", [{"port": 80, "protocol": "TCP"}])
    unknown = service("NodePort", [{"port": 80, "nodePort": 30081, "protocol": "SCTP"}])
    assert listeners([inner, unknown]) == {}


def test_an_sctp_node_port_gets_one_event_that_says_where_it_answers() -> None:
    events = Mock()
    ports = [
        {"name": "a", "port": 80, "nodePort": 30080},
        {"name": "b", "port": 80, "nodePort": 30081, "protocol": "SCTP"},
    ]
    mixed = service("NodePort", ports)
    nodeports._warn_of_sctp(events, None, mixed)
    nodeports._warn_of_sctp(events, mixed, mixed)
    [(_, kind, _, message)] = [call.args for call in events.event.call_args_list]
    assert kind == "Warning"
    assert message.startswith("SCTP NodePort 30081 answers only inside the cluster")


async def test_a_node_port_is_published_once_its_port_is_free(monkeypatch, caplog) -> None:
    monkeypatch.setattr(nodeports, "_RETRY_SECONDS", 0.01)
    port = free_port()
    services = Mock(list=lambda: [service("NodePort", [{"port": 80, "nodePort": port, "protocol": "TCP"}])])
    make_relay = Mock(side_effect=lambda *_: TcpRelay(Mock(choices=lambda _: [])))
    changed = asyncio.Event()
    changed.set()
    following = asyncio.create_task(nodeports._follow(services, changed, make_relay))
    try:
        with socket.create_server(("127.0.0.1", port)):
            await eventually_async(lambda: make_relay.call_count > 2)
        reader, writer = await connected("127.0.0.1", port)
        await discard(reader)  # until the relay, which has no endpoint, resets it
        writer.close()
        assert caplog.text.count("cannot listen") == 1
    finally:
        following.cancel()
        await asyncio.gather(following, return_exceptions=True)
