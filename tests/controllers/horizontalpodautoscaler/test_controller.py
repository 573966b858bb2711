"""The autoscaler controller against a real API server.

A custom resource stands in for ``external.metrics.k8s.io``: a list of its objects is a list of metric values.
"""

from collections.abc import AsyncIterator
from typing import Any

import pytest
import pytest_asyncio

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client
from tests.apiserver.extensions.made import definition, version
from tests.controllers.workloads import namespace, workload
from tests.waiting import eventually_async

pytestmark = pytest.mark.usefixtures("hollow")
VALUE = {"type": "object", "properties": {name: {"type": "string"} for name in ("metricName", "value", "timestamp")}}
EXTERNAL, AUTOSCALING = "external.metrics.k8s.io/v1beta1", "autoscaling/v2"


async def establish(client: Client, crd: Object) -> None:
    definitions = client.resource("apiextensions.k8s.io/v1", "customresourcedefinitions")
    await definitions.create(crd)

    async def established() -> bool:
        return meta.condition_is_true(await definitions.get(crd["metadata"]["name"]), "Established")

    await eventually_async(established, f"{crd['metadata']['name']} established", ignoring=ApiError)


@pytest_asyncio.fixture
async def queue(client: Client) -> AsyncIterator[Any]:
    """Yield a function that sets the external queue-length metric: ``await queue(namespace, 30)``."""
    crd = definition("waiting", "Waiting", version("v1beta1", VALUE), group="external.metrics.k8s.io")
    crd["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved, a test"}
    await establish(client, crd)
    values = client.resource(EXTERNAL, "waiting")

    async def put(where: str, amount: int) -> None:
        content = {"metricName": "waiting", "value": str(amount), "timestamp": meta.now_rfc3339()}
        patch = {"apiVersion": EXTERNAL, "kind": "Waiting", "metadata": {"name": "it"}, **content}
        await values.patch(
            "it", patch, where, content_type="application/apply-patch+yaml", field_manager="test", force=True
        )

    yield put
    definitions = client.resource("apiextensions.k8s.io/v1", "customresourcedefinitions")
    await definitions.delete(crd["metadata"]["name"])

    async def gone() -> bool:
        return crd["metadata"]["name"] not in {d["metadata"]["name"] for d in (await definitions.list())["items"]}

    await eventually_async(gone, "the metric is gone", ignoring=ApiError)


def autoscaler(where: str, api_version: str, kind: str, name: str, **spec: Any) -> Object:
    target = {"type": "AverageValue", "averageValue": "10"}
    metric = {"type": "External", "external": {"metric": {"name": "waiting"}, "target": target}}
    reference = {"apiVersion": api_version, "kind": kind, "name": name}
    return {
        "metadata": {"name": name, "namespace": where},
        "spec": {"scaleTargetRef": reference, "minReplicas": 1, "maxReplicas": 5, "metrics": [metric], **spec},
    }


async def test_deployment_scales_with_an_external_metric_and_events_give_the_reason(client: Client, queue: Any) -> None:
    where = await namespace(client, "follows")
    deployments, scalers = (
        client.resource("apps/v1", "deployments"),
        client.resource(AUTOSCALING, "horizontalpodautoscalers"),
    )
    await queue(where, 30)
    await deployments.create(workload("Deployment", "web", where, replicas=1))
    await scalers.create(autoscaler(where, "apps/v1", "Deployment", "web"))

    async def status(replicas: int) -> Object | None:
        found = (await scalers.get("web", where)).get("status") or {}
        deployment = (await deployments.get("web", where))["spec"]["replicas"]
        is_there = found.get("currentReplicas") == found.get("desiredReplicas") == deployment == replicas
        return found if is_there else None

    async def settled() -> Object | None:
        found = await status(3)
        shown = {"type": "External", "external": {"metric": {"name": "waiting"}, "current": {"averageValue": "10"}}}
        return found if found is not None and found["currentMetrics"] == [shown] else None

    found = await eventually_async(settled, "three replicas for thirty", ignoring=ApiError)
    assert found["observedGeneration"] == 1
    conditions = {c["type"]: (c["status"], c["reason"]) for c in found["conditions"]}
    assert conditions == {
        "AbleToScale": ("True", "ReadyForNewScale"),
        "ScalingActive": ("True", "ValidMetricFound"),
        "ScalingLimited": ("False", "DesiredWithinRange"),
        "ScaledToZero": ("False", "NotScaledToZero"),
    }
    await queue(where, 900)
    found = await eventually_async(lambda: status(5), "five at most", ignoring=ApiError)
    assert meta.get_condition({"status": found}, "ScalingLimited") is not None
    await queue(where, 5)
    await eventually_async(lambda: status(1), "one when there is little to do", ignoring=ApiError)

    async def told() -> set[str]:
        events = (await client.resource("v1", "events").list(where))["items"]
        messages = {e["message"] for e in events if e["reason"] == "SuccessfulRescale"}
        wanted = {
            "New size: 3; reason: external metric waiting(nil) above target",
            "New size: 1; reason: All metrics below target",
        }
        return messages if wanted <= messages else set()

    await eventually_async(told, "events", ignoring=ApiError)


async def test_idle_workload_scales_to_zero_and_back_up(client: Client, queue: Any) -> None:
    where = await namespace(client, "idle")
    deployments = client.resource("apps/v1", "deployments")
    scalers = client.resource(AUTOSCALING, "horizontalpodautoscalers")
    await queue(where, 0)
    await deployments.create(workload("Deployment", "web", where, replicas=2))
    await scalers.create(autoscaler(where, "apps/v1", "Deployment", "web", minReplicas=0))

    async def has(replicas: int) -> bool:
        return bool((await deployments.get("web", where))["spec"]["replicas"] == replicas)

    await eventually_async(lambda: has(0), "none without work", ignoring=ApiError)
    await queue(where, 30)
    await eventually_async(lambda: has(3), "three for thirty", ignoring=ApiError)
    await deployments.patch("web", {"spec": {"replicas": 0}}, where)

    async def is_left_alone() -> bool:
        return not meta.condition_is_true(await scalers.get("web", where), "ScalingActive")

    await eventually_async(is_left_alone, "who is sent to zero by somebody stays there", ignoring=ApiError)
    assert await has(0)


async def test_custom_resource_with_a_scale_subresource_is_scaled(client: Client, queue: Any) -> None:
    where = await namespace(client, "custom")
    scale = {
        "specReplicasPath": ".spec.replicas",
        "statusReplicasPath": ".status.replicas",
        "labelSelectorPath": ".status.selector",
    }
    crd = definition("crews", "Crew", version(subresources={"status": {}, "scale": scale}), group="ships.example.com")
    await establish(client, crd)
    api_version = "ships.example.com/v1"
    crews, scalers = client.resource(api_version, "crews"), client.resource(AUTOSCALING, "horizontalpodautoscalers")
    crew = {"apiVersion": api_version, "kind": "Crew", "metadata": {"name": "all", "namespace": where}}
    await queue(where, 20)
    await scalers.create(autoscaler(where, api_version, "Crew", "all"))

    async def reason(kind: str) -> str:
        found = await scalers.get("all", where)
        return str((meta.get_condition(found, kind) or {}).get("reason"))

    async def is_missed() -> bool:
        return await reason("AbleToScale") == "FailedGetScale"

    await eventually_async(is_missed, "its target is missed", ignoring=ApiError)
    await crews.create({**crew, "spec": {"when": "now", "replicas": 1}})

    async def has_no_selector() -> bool:
        return await reason("ScalingActive") == "InvalidSelector"

    await eventually_async(has_no_selector, "a scale without a selector is refused", ignoring=ApiError)
    await crews.patch("all", {"status": {"replicas": 1, "selector": "app=crew"}}, where, subresource="status")

    async def is_scaled() -> bool:
        return (await crews.get("all", where))["spec"]["replicas"] == 2

    await eventually_async(is_scaled, "two for twenty", ignoring=ApiError)
