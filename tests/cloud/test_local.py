"""The local cloud provider, except for its kernel routes, which the e2e tests cover."""

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from minik8s.api import sourceranges, standinports
from minik8s.apimachinery.meta import Object
from minik8s.cloud import local
from minik8s.cloud.local import LocalCloud
from minik8s.cloud.provider import CloudError, Unservable
from minik8s.util.linux import netns


def service(name: str = "web", port: int = 80, **spec: Any) -> Object:
    return {"metadata": {"namespace": "default", "name": name}, "spec": {"ports": [{"port": port}], **spec}}


def node(*addresses: str) -> Object:
    return {"status": {"addresses": [{"type": "InternalIP", "address": address} for address in addresses]}}


async def test_traffic_is_routed_only_to_addresses_in_the_node_network(monkeypatch: pytest.MonkeyPatch) -> None:
    led = {}

    async def ensure(address: object, nodes: list[object]) -> None:
        led[str(address)] = [str(one) for one in nodes]

    cloud = LocalCloud("10.64.1.0/24", "10.64.0.0/24", "10.64.0.10")
    monkeypatch.setattr(cloud._routes, "ensure", ensure)
    liars = [node("192.0.2.1"), node("10.64.0.10"), node("10.64.0.1"), node("; reboot"), node(), node("10.64.0.12")]
    points = await cloud.ensure_balancer(service(), [node("fd00::1", "10.64.0.12"), node("10.64.0.11"), *liars])
    assert points == [{"ip": "10.64.1.1"}]
    assert led == {"10.64.1.1": ["10.64.0.11", "10.64.0.12"]}


async def test_a_dual_stack_service_has_an_address_of_each_family(monkeypatch: pytest.MonkeyPatch) -> None:
    led: dict[str, list[str]] = {}

    async def ensure(address: object, nodes: list[object]) -> None:
        led[str(address)] = [str(one) for one in nodes]

    async def remove(address: object) -> None:
        del led[str(address)]

    cloud = LocalCloud("10.64.1.0/24,fd00:1::/64", "10.64.0.0/24,fd00:2::/64", "10.64.0.10,fd00:2::10")
    monkeypatch.setattr(cloud._routes, "ensure", ensure)
    monkeypatch.setattr(cloud._routes, "remove", remove)
    nodes = [node("10.64.0.11", "fd00:2::11"), node("fd00:2::10"), node("fd00:2::1"), node("fd00:2::12%eth0")]
    dual = service(ipFamilies=["IPv6", "IPv4"], loadBalancerIP="fd00:1::9")
    assert await cloud.ensure_balancer(dual, nodes) == [{"ip": "fd00:1::9"}, {"ip": "10.64.1.1"}]
    assert led == {"fd00:1::9": ["fd00:2::11"], "10.64.1.1": ["10.64.0.11"]}
    assert await cloud.ensure_balancer(service(ipFamilies=["IPv4"]), nodes) == [{"ip": "10.64.1.1"}]
    assert list(led) == ["10.64.1.1"], "a family that is given up gives up its address"
    with pytest.raises(CloudError, match="IPv6 only, and there is no load balancer pool"):
        await LocalCloud("10.64.1.0/24").ensure_balancer(service(ipFamilies=["IPv6"]), nodes)


@pytest.mark.linux
async def test_privileged_ports_without_root_get_free_stand_ins_and_keep_them(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    limit = tmp_path / "limit"
    limit.write_text("1024\n")
    monkeypatch.setattr(local, "_UNPRIVILEGED_PORT_START", limit)
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    cloud = LocalCloud("127.99.1.0/24")
    monkeypatch.setattr(local, "_is_free", lambda address, port: port != 8843)
    web = service(ports=[{"port": port} for port in (22, 80, 443, 8880)])
    assert await cloud.ensure_balancer(web, []) == [{"ip": "127.99.1.1"}]
    assert cloud.stand_ins == {"default/web": {22: 8022, 80: 8881, 443: 8844}}
    web["metadata"]["annotations"] = {standinports.ANNOTATION: "443=8022,80=81,22=99999,nonsense"}
    await cloud.ensure_balancer(web, [])
    assert cloud.stand_ins == {"default/web": {22: 8023, 80: 8881, 443: 8022}}


@pytest.mark.linux
async def test_the_machines_limit_on_ports_counts_and_not_that_of_the_providers_own_network(monkeypatch) -> None:
    def limit_in_this_thread():
        return "0\n" if threading.current_thread().name.startswith("machine") else "1024\n"

    monkeypatch.setattr(local, "_UNPRIVILEGED_PORT_START", SimpleNamespace(read_text=limit_in_this_thread))
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    with ThreadPoolExecutor(1, "machine") as machine:
        monkeypatch.setattr(netns, "_machine", machine)
        assert await LocalCloud("127.99.1.0/24").ensure_balancer(service(), []) == [{"ip": "127.99.1.1"}]


def test_instance_exists_while_its_network_namespace_does(tmp_path: Path) -> None:
    (tmp_path / "mk8s0-demo-node-1").touch()
    cloud = LocalCloud("10.64.1.0/24", "10.64.0.0/24", "10.64.0.10", f"{tmp_path}/mk8s0-demo-")
    found = cloud.instance("node-1")
    assert found is not None
    assert found.provider_id == "local:///node-1"
    assert cloud.instance("node-2") is None
    assert cloud.instance("../mk8s0-demo-node-1") is None


async def test_service_with_client_affinity_stays_with_one_node(monkeypatch: pytest.MonkeyPatch) -> None:
    routed = []
    monkeypatch.setattr("minik8s.cloud.local.routes._replace", lambda _, hops: routed.append(list(map(str, hops))))
    cloud = LocalCloud("10.64.1.0/24", "10.64.0.0/24", "10.64.0.10")
    for hosts in ((12, 13), (11, 12, 13), (11, 13), ()):
        await cloud.ensure_balancer(service(sessionAffinity="ClientIP"), [node(f"10.64.0.{host}") for host in hosts])
    assert routed == [["10.64.0.12"], ["10.64.0.11"], []]


def annotated(ranges: str) -> Object:
    made = service(port=8080)
    made["metadata"]["annotations"] = {sourceranges.ANNOTATION: ranges}
    return made


async def test_a_load_balancer_on_loopback_needs_source_ranges_that_include_it() -> None:
    cloud = LocalCloud("127.143.1.0/24")
    for excluding in (service(port=8080, loadBalancerSourceRanges=["203.0.113.0/24"]), annotated("::/0")):
        with pytest.raises(Unservable, match=r"add 127\.0\.0\.1/32 to"):
            await cloud.ensure_balancer(excluding, [])
    assert await cloud.ensure_balancer(annotated("203.0.113.0/24, 127.0.0.0/8"), []) == [{"ip": "127.143.1.1"}]


async def test_a_family_without_a_source_range_gets_no_address(monkeypatch: pytest.MonkeyPatch) -> None:
    cloud = LocalCloud("10.64.1.0/24,fd00:1::/64", "10.64.0.0/24,fd00:2::/64")
    monkeypatch.setattr(cloud, "_routes", AsyncMock())
    dual = service(ipFamilies=["IPv6", "IPv4"], loadBalancerSourceRanges=["203.0.113.0/24"])
    assert await cloud.ensure_balancer(dual, []) == [{"ip": "10.64.1.1"}]
    with pytest.raises(Unservable, match="is IPv4, and admits no such client"):
        await cloud.ensure_balancer(service(loadBalancerSourceRanges=["2001:db8::/32"]), [])


async def test_the_annotation_is_refused_if_the_proxies_would_ignore_it() -> None:
    cloud = LocalCloud("10.64.1.0/24", "10.64.0.0/24", proxies_read_annotation=False)
    with pytest.raises(Unservable, match=r"use spec\.loadBalancerSourceRanges"):
        await cloud.ensure_balancer(annotated("203.0.113.0/24"), [])


async def test_a_relayed_load_balancer_needs_node_ports() -> None:
    with pytest.raises(Unservable, match="port 8080 has no nodePort"):
        await LocalCloud("127.143.1.0/24", needs_node_ports=True).ensure_balancer(service(port=8080), [])
