"""Tests of ``metrics.k8s.io`` on a real API server that scrapes a real kubelet."""

import time
from typing import Any

import pytest

from minik8s.apimachinery import quantity
from minik8s.kubeclient import ApiError
from minik8s.kubelet.criapi import ContainerState, ContainerStats
from tests.kubelet.conftest import Node

ROOT = "/apis/metrics.k8s.io/v1beta1"
TABLE = {"accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}


@pytest.fixture
async def busy(node: Node, monkeypatch: pytest.MonkeyPatch) -> Node:
    """Return a node with two pods whose containers each use a constant half CPU."""
    began = time.time_ns()

    async def stats() -> list[ContainerStats]:
        now, running = time.time_ns(), ContainerState.RUNNING
        containers = [c for c in node.runtime.containers.values() if c.state is running]
        return [ContainerStats(c.id, c.metadata.name, now, (now - began) // 2, 8 << 20) for c in containers]

    monkeypatch.setattr(node.runtime, "list_container_stats", stats)
    await node.start()
    for name in ("web", "db"):
        await node.create(name, {"name": "a"}, {"name": "b"})
    for name in ("web", "db"):
        await node.running(name)

    async def served() -> bool:
        return any(group["name"] == "metrics.k8s.io" for group in (await node.api.json("GET", "/apis"))["groups"])

    await node.until("metrics.k8s.io in discovery", served)
    return node


async def test_usage_of_pods_and_nodes_is_listed_selected_and_shown_as_a_table(busy: Node) -> None:
    async def get(path: str, **options: Any) -> Any:
        return await busy.api.json("GET", ROOT + path, **options)

    pods = f"/namespaces/{busy.namespace}/pods"
    found = await get(pods)
    assert (found["kind"], [item["metadata"]["name"] for item in found["items"]]) == ("PodMetricsList", ["db", "web"])
    (web,) = (await get(pods, params={"labelSelector": "app=web"}))["items"]
    assert web["metadata"]["labels"] == {"app": "web"}
    assert [container["name"] for container in web["containers"]] == ["a", "b"]
    for container in web["containers"]:
        assert container["usage"]["memory"] == "8Mi"
        assert 490 <= quantity.milli(container["usage"]["cpu"]) <= 510
    assert (await get(f"{pods}/web"))["kind"] == "PodMetrics"
    node = await get(f"/nodes/{busy.name}")
    assert quantity.value(node["usage"]["memory"]) > 1 << 20
    table = await get(pods, headers=TABLE)
    assert [column["name"] for column in table["columnDefinitions"]] == ["Name", "cpu", "memory", "Window"]
    assert [row["cells"][0] for row in table["rows"]] == ["db", "web"]
    assert {entry["kind"] for entry in (await get(""))["resources"]} == {"NodeMetrics", "PodMetrics"}


async def test_invalid_metrics_requests_get_upstream_errors(busy: Node) -> None:
    async def refused(method: str, path: str) -> tuple[int, str]:
        with pytest.raises(ApiError) as refusal:
            await busy.api.request(method, ROOT + path)
        return refusal.value.code, refusal.value.message

    missing = await refused("GET", f"/namespaces/{busy.namespace}/pods/none")
    assert missing == (404, f'podmetrics.metrics.k8s.io "{busy.namespace}/none" not found')
    assert (await refused("DELETE", f"/nodes/{busy.name}"))[0] == 405
    assert (await refused("GET", "/secrets"))[0] == 404
