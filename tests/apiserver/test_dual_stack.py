"""Dual-stack Services: one cluster IP per family, held for as long as the Service has that family."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from tests.apiserver.conftest import ANY_STORE, Api, http_client
from tests.apiserver.harness import TOKEN, ApiServer
from tests.apiserver.manifests import service

pytestmark = ANY_STORE
RANGES = "--service-cluster-ip-range=10.96.0.0/16,fd00:10:96::/112"


@pytest.fixture
async def dual(server: ApiServer, tmp_path: Path) -> AsyncIterator[Api]:
    """Start a dual-stack API server on the store of a single-stack one."""
    other = ApiServer(tmp_path, server.store, server.pki, *server.flags, RANGES)
    try:
        other.start()
        async with http_client(other, headers={"authorization": f"Bearer {TOKEN}"}) as client:
            yield Api(client)
    finally:
        other.stop()


async def owner(api: Api, address: str) -> Any:
    """Return the Service that holds an address and the address's family label; None if it is free."""
    answer = await api.http.get(f"/apis/networking.k8s.io/v1/ipaddresses/{address}")
    if answer.status_code == 404:
        return None
    record = answer.json()
    return record["spec"]["parentRef"]["name"], record["metadata"]["labels"]["ipaddress.kubernetes.io/ip-family"]


async def test_a_service_gains_and_loses_its_second_address(dual: Api, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/services"
    single = (await dual.create(path, service("web")))["spec"]
    assert (single["ipFamilies"], single["ipFamilyPolicy"]) == (["IPv4"], "SingleStack")
    spec = (await dual.patch(f"{path}/web", {"spec": {"ipFamilyPolicy": "PreferDualStack"}}))["spec"]
    assert (spec["ipFamilies"], spec["clusterIPs"][0]) == (["IPv4", "IPv6"], single["clusterIP"])
    second = spec["clusterIPs"][1]
    assert second.startswith("fd00:10:96::")
    assert [await owner(dual, ip) for ip in spec["clusterIPs"]] == [("web", "IPv4"), ("web", "IPv6")]
    again = await dual.call("PUT", f"{path}/web", service("web"))
    assert again["spec"] == spec, "who sends the same manifest again changes nothing"
    back = (await dual.patch(f"{path}/web", {"spec": {"ipFamilyPolicy": "SingleStack"}}))["spec"]
    assert (back["ipFamilies"], back["clusterIPs"]) == (["IPv4"], [single["clusterIP"]])
    assert await owner(dual, second) is None


async def test_different_spellings_of_an_ipv6_address_are_the_same_address(dual: Api, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/services"
    await dual.create(path, service("a", clusterIP="fd00:10:96::abc"))
    for spelling in ("fd00:10:96::0abc", "FD00:10:96:0::ABC"):
        refused = await dual.create(path, service("b", clusterIP=spelling), code=422)
        assert "provided IP is already allocated" in refused["message"]
    both = ["10.96.0.123", "fd00:10:96::123"]
    asked = service("c", clusterIP=both[0], clusterIPs=both, ipFamilyPolicy="RequireDualStack")
    assert (await dual.create(path, asked))["spec"]["clusterIPs"] == both
    await asyncio.gather(*(dual.call("DELETE", f"{path}/{name}") for name in "ac"))
    assert [await owner(dual, ip) for ip in (*both, "fd00:10:96::abc")] == [None, None, None]


async def test_the_default_service_cidr_gains_its_second_family(dual: Api) -> None:
    """A single-stack server created it."""
    found = await dual.get("/apis/networking.k8s.io/v1/servicecidrs/kubernetes")
    assert found["spec"]["cidrs"] == ["10.96.0.0/16", "fd00:10:96::/112"]


async def test_a_single_stack_cluster_rejects_a_second_ip_family(api: Api, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/services"
    refused = await api.create(path, service("web", ipFamilyPolicy="RequireDualStack"), code=422)
    why = "this cluster is not configured for dual-stack services"
    assert refused["details"]["causes"] == [
        {
            "reason": "FieldValueInvalid",
            "message": f'Invalid value: "RequireDualStack": {why}',
            "field": "spec.ipFamilyPolicy",
        }
    ]
