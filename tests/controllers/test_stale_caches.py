"""Controllers whose cache of one kind lags behind another, since each kind has its own watch."""

import asyncio
from collections.abc import AsyncIterator
from types import SimpleNamespace

import pytest

from minik8s.apimachinery import meta
from minik8s.controllers.certificates.approver import CSRApprovingController
from minik8s.controllers.deployment.controller import DeploymentController
from minik8s.controllers.endpoints import EndpointsController
from minik8s.controllers.endpointslice import EndpointSliceController
from minik8s.controllers.garbagecollector.controller import GarbageCollector
from minik8s.controllers.job.controller import JobController
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.options import read
from minik8s.controllers.replicaset import ReplicaSetController
from minik8s.controllers.resourcequota import ResourceQuotaController
from minik8s.controllers.statefulset.controller import StatefulSetController
from minik8s.kubeclient import ApiError, Client, Config, InformerFactory
from minik8s.kubeclient.discovery import served
from tests.apiserver.harness import ApiServer
from tests.cloud.serving import NOT_YET, running
from tests.controllers.upstream.objects import job, workload
from tests.waiting import eventually_async


@pytest.fixture
async def context(server: ApiServer) -> AsyncIterator[Context]:
    """Yield a controller context whose informers are not running."""
    async with Client(Config.load(str(server.kubeconfig))) as client:
        yield Context(
            client, InformerFactory(client), read([f"--kubeconfig={server.kubeconfig}"]), await served(client)
        )


async def test_quota_is_released_when_a_delete_is_observed_before_the_charge(context: Context) -> None:
    loop, hard = ResourceQuotaController(context), {"services": "5"}
    services = context.client.resource("v1", "services")
    quota = await loop.api.create({"metadata": {"name": "q"}, "spec": {"hard": hard}}, "kube-public")
    await loop.api.update_status({**quota, "status": {"hard": hard, "used": {"services": "0"}}})
    async with running(loop.quotas.run()):
        await loop.quotas.wait_synced()
    await loop.reconcile("kube-public/q")
    await services.create({"metadata": {"name": "brief"}, "spec": {"ports": [{"port": 80}]}}, "kube-public")
    heard, gone = context.informers.informer("v1", "services"), asyncio.Event()
    heard.on(delete=lambda _: gone.set())
    async with running(heard.run()), asyncio.timeout(60):
        await heard.wait_synced()
        await services.delete("brief", "kube-public")
        await gone.wait()
    with pytest.raises(ApiError, match="has been modified"):  # so it is tried again
        await loop.reconcile("kube-public/q")

    async def is_given_back() -> bool:
        return bool((await loop.api.get("q", "kube-public"))["status"]["used"] == {"services": "0"})

    async with running(loop.quotas.run(), loop.controller.run()):
        await eventually_async(is_given_back, "it is given back", ignoring=NOT_YET)


async def test_csr_for_a_just_ready_node_is_not_approved_despite_a_stale_cache(context: Context) -> None:
    loop, nodes = CSRApprovingController(context), context.client.resource("v1", "nodes")
    made = await nodes.create({"metadata": {"name": "just-now"}})
    assert not await loop._node_is_ready("system:node:just-now")
    await nodes.update_status({**made, "status": {"conditions": [{"type": "Ready", "status": "True"}]}})
    assert await loop._node_is_ready("system:node:just-now")
    for odd in ("just-now,spec.unschedulable=false", "=just-now", "just-now\\"):
        assert not await loop._node_is_ready(f"system:node:{odd}")
    await nodes.delete("just-now")


async def test_csrs_are_checked_again_when_a_node_stops_being_ready(context: Context) -> None:
    loop = CSRApprovingController(context)
    queued: list[str] = []
    loop.requests = SimpleNamespace(list=lambda: [{"metadata": {"name": "pending"}}])
    loop.queue = SimpleNamespace(add=queued.append)
    ready, silent = ({"status": {"conditions": [{"type": "Ready", "status": word}]}} for word in ("True", "Unknown"))
    for old, new in ((silent, ready), (ready, ready), (ready, silent), (silent, silent)):
        loop._node_changed(old, new)
    assert queued == ["pending"]


@pytest.mark.parametrize("heard", ["late", "never"])
async def test_all_dependents_of_a_short_lived_owner_are_collected(context: Context, heard: str) -> None:
    collector, client = GarbageCollector(context), context.client
    kinds = {kind.plural: kind for kind in context.resources}
    secrets, maps = client.resource("v1", "secrets"), client.resource("v1", "configmaps")
    owner = await secrets.create({"metadata": {"name": heard}}, "default")
    reference = {"apiVersion": "v1", "kind": "Secret", "name": heard, "uid": meta.uid(owner)}
    owned = {"metadata": {"generateName": "owned-", "labels": {"by": heard}, "ownerReferences": [reference]}}
    for _ in range(2):  # the first triggers a lookup; the second uses the cached result
        for uid in collector.graph.observe(kinds["configmaps"], await maps.create(owned, "default")):
            await collector.reconcile(uid)

    async def are_left(count: int) -> bool:
        return len((await maps.list("default", label_selector=f"by={heard}"))["items"]) == count

    assert await are_left(2)
    await secrets.delete(heard, "default")
    if heard == "late":
        collector.graph.observe(kinds["secrets"], owner)
        for uid in collector.graph.forget(meta.uid(owner)):
            await collector.reconcile(uid)
    async with running(collector.controller.run()):
        await eventually_async(lambda: are_left(0), "both are gone", ignoring=NOT_YET)


async def test_a_dependent_orphaned_while_its_owner_is_looked_up_survives(context: Context) -> None:
    collector, maps = GarbageCollector(context), context.client.resource("v1", "configmaps")
    kind = next(kind for kind in context.resources if kind.plural == "configmaps")
    reference = {"apiVersion": "v1", "kind": "Secret", "name": "gone", "uid": "gone"}
    owned = await maps.create({"metadata": {"name": "orphaned", "ownerReferences": [reference]}}, "default")
    orphaned = await maps.patch("orphaned", {"metadata": {"ownerReferences": None}}, "default")
    collector.graph.observe(kind, owned)
    sync = asyncio.create_task(collector.reconcile(meta.uid(owned)))
    await asyncio.sleep(0)  # it now waits for the server's answer about the owner
    collector.graph.observe(kind, orphaned)
    with pytest.raises(ApiError) as refusal:
        await sync
    assert refusal.value.conflict
    assert await maps.get("orphaned", "default") == orphaned


@pytest.mark.parametrize(
    ("first", "second", "policy", "count"),
    [("a", "b", "Orphan", 1), ("c", "c", "Orphan", 1), ("d", "e", "Background", 2)],
)
async def test_a_new_deployment_adopts_a_replica_set_whose_orphaning_it_has_not_seen(
    context: Context, first: str, second: str, policy: str, count: int
) -> None:
    loop = DeploymentController(context)
    manifest = {"apiVersion": "apps/v1", **workload("Deployment", first)}

    async def create_and_sync(name: str) -> None:
        loop.deployments._apply("ADDED", await loop.api.create({**manifest, "metadata": {"name": name}}, "default"))
        await loop.reconcile(f"default/{name}")

    async def replica_sets() -> list[meta.Object]:
        return (await loop.sets_api.list("default", label_selector=f"app={first}"))["items"]

    await create_and_sync(first)
    [rs] = await replica_sets()
    loop.sets._apply("ADDED", await loop.sets_api.get(meta.name(rs), "default"))
    await loop.api.delete(first, "default")
    loop.deployments._apply("DELETED", loop.deployments.get(f"default/{first}"))
    if policy == "Orphan":
        await loop.sets_api.patch(meta.name(rs), {"metadata": {"ownerReferences": None}}, "default")
    await create_and_sync(second)
    loop.sets._apply("MODIFIED", await loop.sets_api.get(meta.name(rs), "default"))
    loop.deployments._apply("MODIFIED", await loop.api.get(second, "default"))
    await loop.reconcile(f"default/{second}")
    deployment = await loop.api.get(second, "default")
    assert "collisionCount" not in deployment["status"]
    assert len(await replica_sets()) == count
    assert sum(meta.is_controlled_by(each, deployment) for each in await replica_sets()) == 1


async def test_a_terminating_job_does_not_count_a_released_pod_as_failed(context: Context) -> None:
    loop = JobController(context)
    await context.client.resource("v1", "serviceaccounts").create({"metadata": {"name": "work"}}, "default")
    manifest = {"apiVersion": "batch/v1", **job(pod={"nodeName": "n", "serviceAccountName": "work"})}
    loop.jobs._apply("ADDED", await loop.api.create(manifest, "default"))
    await loop.reconcile("default/work")
    [created] = (await loop.pods_api.list("default"))["items"]
    name = meta.name(created)
    loop.pods.informer._apply("ADDED", await loop.pods_api.get(name, "default"))
    loop.jobs._apply("MODIFIED", await loop.api.delete("work", "default", propagation_policy="Foreground"))
    terminating = await loop.pods_api.delete(name, "default")  # as the garbage collector does
    await loop.reconcile("default/work")
    for pod in (terminating, await loop.pods_api.get(name, "default")):
        loop.pods.informer._apply("MODIFIED", pod)
        loop.jobs._apply("MODIFIED", await loop.api.get("work", "default"))
        await loop.reconcile("default/work")
    status = (await loop.api.get("work", "default"))["status"]
    assert (status.get("failed"), status["uncountedTerminatedPods"], status["terminating"]) == (None, {}, 1)


async def test_quota_counts_and_limits_the_devices_of_resource_claims(context: Context) -> None:
    loop = ResourceQuotaController(context)
    gpus = "gpu.deviceclass.resource.k8s.io/devices"
    claims = context.client.resource("resource.k8s.io/v1", "resourceclaims")
    spec = {"devices": {"requests": [{"name": "gpus", "exactly": {"deviceClassName": "gpu", "count": 3}}]}}
    await claims.create({"metadata": {"name": "first"}, "spec": spec}, "kube-node-lease")
    await loop.api.create({"metadata": {"name": "q"}, "spec": {"hard": {gpus: "4"}}}, "kube-node-lease")

    async def is_refused() -> bool:
        try:
            second = {"metadata": {"name": "second"}, "spec": spec}
            await context.client.json("POST", claims.path("kube-node-lease"), body=second, params={"dryRun": "All"})
        except ApiError as error:
            return f"requested: {gpus}=3, used: {gpus}=3" in str(error)
        return False

    async def is_released() -> bool:
        return (await loop.api.get("q", "kube-node-lease"))["status"]["used"] == {gpus: "0"}

    async with running(context.informers.run(), loop.run()):
        await eventually_async(is_refused, "the second claim exceeds the quota")
        await claims.delete("first", "kube-node-lease")
        await eventually_async(is_released, "the devices are released")


@pytest.mark.parametrize(
    ("controller", "kind", "dependent"),
    [
        (EndpointSliceController, "Service", "endpointslices"),
        (EndpointsController, "Service", "endpoints"),
        (DeploymentController, "Deployment", "replicasets"),
        (ReplicaSetController, "ReplicaSet", "pods"),
        (StatefulSetController, "StatefulSet", "pods"),
    ],
)
async def test_a_dependent_that_came_and_went_between_two_lists_is_created_again(
    context: Context, controller: type[BaseController], kind: str, dependent: str
) -> None:
    namespace = controller.name
    await context.client.resource("v1", "namespaces").create({"metadata": {"name": namespace}})
    await context.client.resource("v1", "serviceaccounts").create({"metadata": {"name": "default"}}, namespace)
    loop = controller(context)
    informers = {informer.resource.plural: informer for informer in loop.informers}
    service = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
    spec = service if kind == "Service" else workload(kind, "web")["spec"] | {"replicas": 1}
    owners = informers[f"{kind.lower()}s"]
    owners._apply("ADDED", await owners.resource.create({"metadata": {"name": "web"}, "spec": spec}, namespace))
    dependents = informers[dependent]
    dependents.namespace = namespace

    async def names() -> list[str]:
        return [meta.name(each) for each in (await dependents.resource.list(namespace))["items"]]

    async with asyncio.timeout(60):
        key = await loop.queue.get()
        await loop.reconcile(key)
        loop.queue.done(key)
        [name] = await names()
        await dependents.resource.delete(name, namespace)
        await dependents._relist()
        assert await loop.queue.get() == key
    owners._apply("MODIFIED", await owners.resource.get("web", namespace))
    await loop.reconcile(key)
    assert len(await names()) == 1


async def test_a_pod_that_was_unready_for_a_moment_returns_to_the_endpoints(context, monkeypatch):
    loop = EndpointsController(context)
    metadata = {"name": "flap", "namespace": "kube-public", "uid": "1"}
    service = {"metadata": metadata, "spec": {"selector": {"app": "flap"}, "ports": [{"port": 80}]}}
    ready = {"type": "Ready", "status": "True"}
    pod = {"metadata": metadata, "spec": {}, "status": {"podIP": "10.1.0.2", "conditions": [ready]}}
    monkeypatch.setattr(loop.services, "get", lambda key: service)
    monkeypatch.setattr(loop.members, "pods_of", lambda key: [pod])
    await loop.reconcile("kube-public/flap")
    async with running(loop.endpoints.run()):
        await eventually_async(lambda: loop.endpoints.get("kube-public/flap"), "it is cached")
    for ready["status"] in ("False", "True"):
        await loop.reconcile("kube-public/flap")
    stored = await loop.api.get("flap", "kube-public")
    await loop.api.delete("flap", "kube-public")
    assert "addresses" in stored["subsets"][0]
