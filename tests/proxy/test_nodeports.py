"""Tests for which NodePorts are published on the host's loopback."""

from typing import Any

from minik8s.proxy.published.nodeports import listeners


def service(kind: str, ports: list[dict[str, Any]], **status: Any) -> dict[str, Any]:
    spec = {"type": kind, "clusterIP": "10.96.0.7", "ports": ports}
    return {"metadata": {"name": "web", "namespace": "default"}, "spec": spec, "status": status}


def test_node_ports_are_published_on_loopback_and_load_balancers_on_their_ips() -> None:
    ports = [{"port": 8080, "nodePort": 30080, "protocol": "TCP"}, {"port": 53, "nodePort": 30053, "protocol": "UDP"}]
    node_port = service("NodePort", ports)
    assert listeners([node_port]) == {("tcp", "127.0.0.1", 30080): 30080, ("udp", "127.0.0.1", 30053): 30053}
    balancer = service(
        "LoadBalancer", ports[:1], loadBalancer={"ingress": [{"ip": "127.143.1.1"}, {"ip": "192.0.2.1"}]}
    )
    assert listeners([balancer]) == {("tcp", "127.0.0.1", 30080): 30080, ("tcp", "127.143.1.1", 8080): 30080}


def test_other_service_ports_are_not_published() -> None:
    inner = service("ClusterIP", [{"port": 80, "protocol": "TCP"}])
    unknown = service("NodePort", [{"port": 80, "nodePort": 30081, "protocol": "SCTP"}])
    assert listeners([inner, unknown]) == {}
