"""Tests that text from the API cannot inject commands, firewall rules or routes."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.cli.describers.writer import PrefixWriter
from minik8s.cli.printers.printing import TablePrinter, print_objects
from minik8s.cluster.host.networking import network
from minik8s.cluster.state.spec import Spec
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import PortMapping
from minik8s.kubelet.network import hostports, routes
from minik8s.kubelet.network.masquerade import Masquerade
from minik8s.kubelet.network.pods import PodNetwork
from minik8s.proxy.nftables.part import part
from minik8s.proxy.nftables.table import Content, steps
from minik8s.proxy.rules import Settings, port_rules, restore_input
from minik8s.proxy.tracker import ChangeTracker
from minik8s.util.linux.nftcommands import Table
from tests.security.wires import FakeHost, cluster, inside, run

pytestmark = [pytest.mark.root, pytest.mark.binary("ip", "iptables")]


@pytest.fixture(scope="module")
def spec() -> Iterator[Spec]:
    with FakeHost():
        made = cluster("mine", nodes=3, slot=30)
        network.ensure(made, "/tmp/mine")
        yield made
        assert network.remove(made, "/tmp/mine") == []


def node(spec: Spec, name: str, cidr: str, *, ip: str = "", created: str = "2026-01-01T00:00:00Z") -> dict[str, Any]:
    addresses = [{"type": "InternalIP", "address": ip or spec.node_address(name)}]
    meta = {"name": name, "creationTimestamp": created}
    return {"metadata": meta, "spec": {"podCIDR": cidr}, "status": {"addresses": addresses}}


def to_pods(spec: Spec) -> dict[str, str]:
    """The host's routes through nodes."""
    lines = [line.split() for line in run("ip", "route", "show", "dev", spec.bridge).splitlines()]
    return {words[0]: words[2] for words in lines if words[1] == "via"}


def test_node_address_cannot_inject_host_commands(spec: Spec, tmp_path: Path) -> None:
    proof = tmp_path / "proof"
    command = f"netns exec {spec.namespace('node-1')} touch {proof}"
    prefix = spec.cluster_cidr.rsplit(".", 2)[0]
    address = spec.node_address("node-1")
    network.sync_routes(
        spec,
        [
            node(
                spec,
                "node-1",
                f"{prefix}.128.0/24",
                ip=f"{address} dev {spec.bridge}\n{command}\nroute show via {address}",
            ),
            node(
                spec,
                "node-2",
                f"{prefix}.129.0/24 via {address} dev {spec.bridge}\n{command}\nroute show {prefix}.129.0/24",
            ),
        ],
    )
    assert not proof.exists()


CLAIMS = {
    "the address where all nodes find the API server": "{api}/32",
    "the world": "0.0.0.0/0",
    "services": "10.96.0.0/16",
    "all nodes": "{subnet}",
    "all pods": "{pods}",
    "another node's pods": "{other}.0/24",
    "half of them": "{other}.0/25",
}


def _with_a_liar(spec: Spec, claim: str) -> list[dict[str, Any]]:
    """A kubelet that was broken into deletes its Node and makes a new one, with a podCIDR of its choice."""
    prefix = spec.cluster_cidr.rsplit(".", 2)[0]
    wanted = CLAIMS[claim].format(
        api=spec.host_address, subnet=spec.subnet, pods=spec.cluster_cidr, other=f"{prefix}.128"
    )
    return [
        node(spec, "node-2", wanted, created="2026-01-02T00:00:00Z"),
        node(spec, "node-1", f"{prefix}.128.0/24"),
        node(spec, "node-3", f"{prefix}.130.0/24", created="2026-01-03T00:00:00Z"),
    ]


@pytest.mark.parametrize("claim", CLAIMS)
def test_node_cannot_hijack_host_routes(spec: Spec, claim: str) -> None:
    prefix = spec.cluster_cidr.rsplit(".", 2)[0]
    honest = {f"{prefix}.128.0/24": spec.node_address("node-1"), f"{prefix}.130.0/24": spec.node_address("node-3")}
    nodes = _with_a_liar(spec, claim)
    network.sync_routes(spec, nodes)
    assert to_pods(spec) == honest


@pytest.mark.parametrize("claim", CLAIMS)
async def test_node_cannot_hijack_the_routes_of_other_kubelets(
    spec: Spec, claim: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        routes, "_masquerades", {4: Masquerade()}
    )  # it remembers what it wrote, and here are several nodes
    prefix = spec.cluster_cidr.rsplit(".", 2)[0]
    nodes = _with_a_liar(spec, claim)
    garbage = node(spec, "node-9", f"{prefix}.131.0/24", ip="10.0.0.1\nroute del default")
    victim = spec.namespace("node-3")
    before = run("ip", "-n", victim, "route", "show").splitlines()
    with inside(victim):
        await routes.sync([garbage, *nodes], node_name="node-3", cluster_cidr=spec.cluster_cidr)
    after = run("ip", "-n", victim, "route", "show").splitlines()
    [honest] = [line for line in after if line not in before]
    assert honest.split()[:3] == [f"{prefix}.128.0/24", "via", spec.node_address("node-1")]
    with inside(victim):
        await routes.sync([], node_name="node-3")


async def test_host_ip_of_a_pod_port_cannot_inject_iptables_rules(spec: Spec, tmp_path: Path) -> None:
    """The API takes any text there, and anybody who may make a pod writes it."""
    node, pod = spec.namespace("node-1"), spec.namespace("node-2")  # any namespace will do for a pod
    to_api = f"-A PREROUTING -d {spec.host_address}/32 -p tcp -j DNAT --to-destination 10.9.9.9"
    port = PortMapping(80, 8080, host_ip=f"127.0.0.9 -j ACCEPT\n{to_api}\n-A {hostports.CHAIN} -d 127.0.0.9")
    with inside(node):
        network = PodNetwork(tmp_path)
        await network.set_up("10.1.1.0/24")
        ports = hostports.HostPorts(tmp_path / "more", "cbr0")
        ports.load()
        await ports.add("sandbox", "10.1.1.1", [port])
        assert to_api not in run("iptables", "-t", "nat", "-S")
        with pytest.raises(RuntimeServiceError, match="does not appear to be an IPv4 or IPv6 address"):
            await network.attach("sandbox", f"/run/netns/{pod}", [port])
        network.close()


def test_service_and_endpoint_fields_cannot_inject_iptables_rules() -> None:
    """Every value in turn is an attack: what is no address, name or number is left out, and the other Services stay."""
    evil = "10.9.9.9 -j ACCEPT\n-A PREROUTING -j EVIL\n-A KUBE-SERVICES -d 10.9.9.9"
    good, good_slice = service("good"), endpoint_slice("good")
    attacks = 0
    for attacked in (service("bad"), endpoint_slice("bad")):
        for path in _leaves(attacked):
            bad, bad_slice = service("bad"), endpoint_slice("bad")
            target = bad if attacked["kind"] == "Service" else bad_slice
            for key in path[:-1]:
                target = target[key]
            target[path[-1]] = evil
            attacks += 1
            tracker = ChangeTracker("node-1")
            for obj in (bad, good):
                tracker.service_changed(obj)
            for obj in (bad_slice, good_slice):
                tracker.slice_changed(obj)
            settings = Settings(cluster_cidr="10.1.0.0/16")
            known = [(port, tracker.endpoints(key, port)) for key in tracker.services() for port in tracker.ports(key)]
            text = restore_input({port: port_rules(port, there, settings) for port, there in known}, settings)
            wanted = Content.from_parts(part(port, there, settings) for port, there in known)
            table = " ".join(each.text for step in steps(Table(4, "t"), Content(), wanted) for each in step)
            assert "EVIL" not in text + table, path
            assert '"default/good:http cluster IP"' in text, path
            assert "-default/good/tcp/http " in table, path
    assert attacks > 20


def _leaves(value: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    if isinstance(value, (dict, list)):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _leaves(inner, (*path, key))
    else:
        yield path


def service(name: str) -> dict[str, Any]:
    return {
        "kind": "Service",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "type": "LoadBalancer",
            "clusterIP": "10.96.0.10",
            "externalIPs": ["192.0.2.1"],
            "loadBalancerSourceRanges": ["192.0.2.0/24"],
            "sessionAffinity": "ClientIP",
            "sessionAffinityConfig": {"clientIP": {"timeoutSeconds": 60}},
            "externalTrafficPolicy": "Local",
            "internalTrafficPolicy": "Cluster",
            "healthCheckNodePort": 30081,
            "ports": [{"name": "http", "protocol": "TCP", "port": 80, "nodePort": 30080}],
        },
        "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.2", "ipMode": "VIP"}]}},
    }


def endpoint_slice(service: str) -> dict[str, Any]:
    return {
        "kind": "EndpointSlice",
        "metadata": {"name": f"{service}-1", "namespace": "default", "labels": {"kubernetes.io/service-name": service}},
        "addressType": "IPv4",
        "ports": [{"name": "http", "protocol": "TCP", "port": 8080}],
        "endpoints": [{"addresses": ["10.1.0.5"], "nodeName": "node-1", "conditions": {"ready": True}}],
    }


def test_untrusted_text_cannot_inject_terminal_escape_sequences(capsys: pytest.CaptureFixture[str]) -> None:
    """An event's message could else erase the screen, retitle the window or type a command (CVE-2021-25743)."""
    evil = "\x1b[2Jall is well\rhidden"
    TablePrinter().print({"columnDefinitions": [{"name": "Message"}], "rows": [{"cells": [evil]}, {"cells": ["a\nb"]}]})
    assert capsys.readouterr().out == "MESSAGE\n^[[2Jall is well...\na...\n"
    print_objects([{"metadata": {"name": evil}}], "custom-columns=NAME:.metadata.name", names=[], as_list=False)
    prose = PrefixWriter()
    prose.mapping(0, "Labels:", {"a": evil})
    prose.events([{"message": evil, "metadata": {}}])
    shown = capsys.readouterr().out + prose.text()
    assert "\x1b" not in shown
    assert "\r" not in shown
    assert shown.count("^[[2Jall is well\\rhidden") == 3
