"""User-visible behavior of all controllers running together, in virtual time."""

import asyncio
import copy
import signal

import pytest

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.storagemigration import is_true
from minik8s.controllers.util.nodehealth import UNREACHABLE
from minik8s.kubeclient import ApiError, Client
from tests.apiserver.extensions.made import definition, instance, version
from tests.apiserver.harness import ApiServer
from tests.controllers.conftest import NODES, Manager
from tests.controllers.hollow import Hollow
from tests.controllers.workloads import namespace, template, workload
from tests.simulation.virtual import control_plane, simulated  # noqa: F401
from tests.waiting import eventually_async


async def pods_of(client: Client, where: str, app: str) -> list[Object]:
    found = await client.resource("v1", "pods").list(where, label_selector=f"app={app}")
    return [p for p in found["items"] if not meta.is_deleting(p)]


async def rolled_out(client: Client, where: str, name: str, replicas: int) -> Object:
    deployments = client.resource("apps/v1", "deployments")

    async def done() -> Object | None:
        found = await deployments.get(name, where)
        status, generation = found.get("status") or {}, found["metadata"]["generation"]
        fields = ("replicas", "updatedReplicas", "availableReplicas")
        settled = all((status.get(f) or 0) == replicas for f in fields)
        return found if settled and status.get("observedGeneration") == generation else None

    found: Object = await eventually_async(done, f"rollout of {name}", ignoring=ApiError)
    return found


@simulated
async def test_namespaces_get_an_account_and_the_root_certificate(client: Client) -> None:
    where = await namespace(client, "equipped")
    maps = client.resource("v1", "configmaps")
    published = await eventually_async(
        lambda: maps.get("kube-root-ca.crt", where), "the root certificate", ignoring=ApiError
    )
    assert published["data"]["ca.crt"].startswith("-----BEGIN CERTIFICATE-----")
    await maps.patch("kube-root-ca.crt", {"data": {"ca.crt": "forged"}}, where)

    async def repaired() -> bool:
        return (await maps.get("kube-root-ca.crt", where))["data"] == published["data"]

    await eventually_async(repaired, "the certificate is put right", ignoring=ApiError)


@simulated
async def test_every_node_gets_a_unique_pod_cidr(client: Client) -> None:
    nodes = client.resource("v1", "nodes")

    async def assigned() -> list[str] | None:
        found = [n["spec"].get("podCIDR") for n in (await nodes.list())["items"] if meta.name(n) in NODES]
        return found if len(found) == len(NODES) and all(found) else None

    pieces = await eventually_async(assigned, "pod CIDRs", ignoring=ApiError)
    assert len(set(pieces)) == len(NODES)
    assert all(p.startswith("10.244.") and p.endswith("/24") for p in pieces)


@simulated
async def test_a_deployment_rolls_heals_scales_and_keeps_its_history(client: Client) -> None:
    where = await namespace(client, "rolling")
    deployments, sets = client.resource("apps/v1", "deployments"), client.resource("apps/v1", "replicasets")
    await deployments.create(workload("Deployment", "web", where, replicas=3))
    await rolled_out(client, where, "web", 3)
    (first,) = (await sets.list(where))["items"]

    victim = (await pods_of(client, where, "web"))[0]
    await client.resource("v1", "pods").delete(meta.name(victim), where)

    async def replaced() -> bool:
        names = {meta.name(p) for p in await pods_of(client, where, "web")}
        return len(names) == 3 and meta.name(victim) not in names

    await eventually_async(replaced, "a replacement", ignoring=ApiError)
    await deployments.patch("web", {"spec": {"replicas": 5}}, where)
    await rolled_out(client, where, "web", 5)

    await deployments.patch("web", {"spec": {"template": template("web", "img:2")}}, where)
    found = await rolled_out(client, where, "web", 5)
    assert meta.annotations(found)["deployment.kubernetes.io/revision"] == "2"
    images = {p["spec"]["containers"][0]["image"] for p in await pods_of(client, where, "web")}
    assert images == {"img:2"}
    by_name = {meta.name(rs): rs for rs in (await sets.list(where))["items"]}
    assert len(by_name) == 2
    assert by_name[meta.name(first)]["spec"]["replicas"] == 0


@simulated
async def test_endpoints_and_endpointslices_track_a_services_pods(client: Client, hollow: Hollow) -> None:
    where = await namespace(client, "serving")
    services, slices = client.resource("v1", "services"), client.resource("discovery.k8s.io/v1", "endpointslices")
    await services.create(
        {
            "metadata": {"name": "web", "namespace": where},
            "spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]},
        }
    )
    await client.resource("apps/v1", "deployments").create(workload("Deployment", "web", where, replicas=3))
    await rolled_out(client, where, "web", 3)

    async def shown() -> tuple[set[str], set[str]]:
        listed = await slices.list(where, label_selector="kubernetes.io/service-name=web")
        in_slices = {a for s in listed["items"] for e in s["endpoints"] or () for a in e["addresses"]}
        endpoints = await client.resource("v1", "endpoints").get("web", where)
        return in_slices, {a["ip"] for s in endpoints.get("subsets") or () for a in s.get("addresses") or ()}

    async def complete() -> bool:
        ips = {p["status"].get("podIP") for p in await pods_of(client, where, "web")}
        return len(ips) == 3 and await shown() == (ips, ips)

    await eventually_async(complete, "three endpoints", ignoring=ApiError)
    await client.resource("apps/v1", "deployments").patch("web", {"spec": {"replicas": 1}}, where)

    async def shrunk() -> bool:
        in_slices, in_endpoints = await shown()
        return len(in_slices) == 1 and in_slices == in_endpoints

    await eventually_async(shrunk, "one endpoint", ignoring=ApiError)
    await services.delete("web", where)

    async def gone() -> bool:
        return (
            not (await slices.list(where))["items"]
            and not (await client.resource("v1", "endpoints").list(where))["items"]
        )

    await eventually_async(gone, "no endpoints without a Service", ignoring=ApiError)


@simulated
async def test_endpoints_of_a_selectorless_service_are_mirrored(client: Client) -> None:
    """Patroni and others write Endpoints, while proxies and DNS read only EndpointSlices."""
    where = await namespace(client, "byhand")
    endpoints, slices = client.resource("v1", "endpoints"), client.resource("discovery.k8s.io/v1", "endpointslices")
    spec = {"ports": [{"port": 5432}]}
    await client.resource("v1", "services").create({"metadata": {"name": "db", "namespace": where}, "spec": spec})
    subset = {"addresses": [{"ip": "10.9.9.1"}], "ports": [{"port": 5432}]}
    written = await endpoints.create({"metadata": {"name": "db", "namespace": where}, "subsets": [subset]})

    async def shown() -> list[str]:
        listed = await slices.list(where, label_selector="kubernetes.io/service-name=db")
        return [a for s in listed["items"] for e in s["endpoints"] for a in e["addresses"]]

    async def leads_to(*addresses: str) -> bool:
        return await shown() == list(addresses)

    await eventually_async(lambda: leads_to("10.9.9.1"), "a slice", ignoring=ApiError)
    await endpoints.update({**written, "subsets": [{**subset, "addresses": [{"ip": "10.9.9.2"}]}]})
    await eventually_async(lambda: leads_to("10.9.9.2"), "the new leader", ignoring=ApiError)
    await client.resource("v1", "services").delete("db", where)
    await eventually_async(leads_to, "no slice without a Service", ignoring=ApiError)


@pytest.mark.parametrize("policy", ["Background", "Foreground"])
@simulated
async def test_deleting_a_deployment_cascades_to_its_dependents(client: Client, policy: str) -> None:
    where = await namespace(client, f"cascade-{policy.lower()}")
    deployments, sets = client.resource("apps/v1", "deployments"), client.resource("apps/v1", "replicasets")
    await deployments.create(workload("Deployment", "web", where, replicas=2))
    await rolled_out(client, where, "web", 2)
    await deployments.delete("web", where, propagation_policy=policy)

    async def deployment_gone() -> bool:
        return not (await deployments.list(where))["items"]

    await eventually_async(deployment_gone, "the Deployment is gone", ignoring=ApiError)
    if policy == "Foreground":
        assert not (await sets.list(where))["items"], "in the foreground the owner goes last"

    async def all_gone() -> bool:
        return not (await sets.list(where))["items"] and not await pods_of(client, where, "web")

    await eventually_async(all_gone, "all it owned is gone", ignoring=ApiError)


@simulated
async def test_orphans_stay_and_are_adopted_by_the_next_owner(client: Client) -> None:
    where = await namespace(client, "orphans")
    deployments, sets = client.resource("apps/v1", "deployments"), client.resource("apps/v1", "replicasets")
    wanted = workload("Deployment", "web", where, replicas=2)
    await deployments.create(copy.deepcopy(wanted))
    await rolled_out(client, where, "web", 2)
    before = {meta.uid(p) for p in await pods_of(client, where, "web")}
    await deployments.delete("web", where, propagation_policy="Orphan")

    async def orphaned() -> bool:
        (rs,) = (await sets.list(where))["items"]
        return not meta.owner_references(rs) and not (await deployments.list(where))["items"]

    await eventually_async(orphaned, "the ReplicaSet has no owner", ignoring=ApiError)
    created = await deployments.create(wanted)

    async def adopted() -> bool:
        (rs,) = (await sets.list(where))["items"]
        return meta.is_controlled_by(rs, created)

    await eventually_async(adopted, "the ReplicaSet is adopted", ignoring=ApiError)
    await rolled_out(client, where, "web", 2)
    assert {meta.uid(p) for p in await pods_of(client, where, "web")} == before


@simulated
async def test_dependent_of_a_nonexistent_owner_is_collected(client: Client) -> None:
    where = await namespace(client, "dangling")
    maps = client.resource("v1", "configmaps")
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "never", "uid": "0-1-2-3"}
    await maps.create({"metadata": {"name": "child", "namespace": where, "ownerReferences": [owner]}})

    async def gone() -> bool:
        return "child" not in {meta.name(m) for m in (await maps.list(where))["items"]}

    await eventually_async(gone, "the dependent is gone", ignoring=ApiError)


@simulated
async def test_network_policies_of_a_deleted_namespace_outlast_its_pods(client: Client) -> None:
    where = await namespace(client, "guarded")
    pods = client.resource("v1", "pods")
    policies = client.resource("networking.k8s.io/v1", "networkpolicies")
    namespaces = client.resource("v1", "namespaces")
    metadata = {"name": "slow", "namespace": where}
    await policies.create({"metadata": metadata, "spec": {"podSelector": {}}})
    pod = {"metadata": {**metadata, "finalizers": ["example.com/wait"]}, "spec": template("slow")["spec"]}
    await eventually_async(lambda: pods.create(pod), "the pod is admitted", ignoring=ApiError)
    await namespaces.delete(where)

    async def waits() -> bool:
        condition = meta.get_condition(await namespaces.get(where), "NamespaceFinalizersRemaining")
        return condition is not None and condition["status"] == "True"

    await eventually_async(waits, "the deletion waits for the pod")
    assert not meta.is_deleting(await policies.get("slow", where))
    await pods.patch("slow", {"metadata": {"finalizers": None}}, where)


@simulated
async def test_deleting_a_namespace_deletes_its_contents(client: Client) -> None:
    where = await namespace(client, "doomed")
    await client.resource("apps/v1", "deployments").create(workload("Deployment", "web", where, replicas=3))
    await rolled_out(client, where, "web", 3)
    namespaces, maps = client.resource("v1", "namespaces"), client.resource("v1", "configmaps")
    kept = {"metadata": {"name": "kept", "namespace": where, "finalizers": ["example.com/wait"]}}
    await maps.create(kept)
    await namespaces.delete(where)

    async def explained() -> bool:
        condition = meta.get_condition(await namespaces.get(where), "NamespaceFinalizersRemaining")
        return condition is not None and "example.com/wait in 1 resource instances" in condition["message"]

    await eventually_async(explained, "the conditions name the finalizer", ignoring=ApiError)
    await maps.patch("kept", {"metadata": {"finalizers": None}}, where)

    async def gone() -> bool:
        return where not in {meta.name(n) for n in (await namespaces.list())["items"]}

    await eventually_async(gone, "the namespace is gone", ignoring=ApiError)


@simulated
async def test_custom_resources_work_with_garbage_collection_quota_and_namespace_deletion(client: Client) -> None:
    where, crd = await namespace(client, "custom"), definition("robots", "Robot", group="controllers.example.com")
    definitions = client.resource("apiextensions.k8s.io/v1", "customresourcedefinitions")
    await definitions.create(crd)

    async def established() -> bool:
        return meta.condition_is_true(await definitions.get(crd["metadata"]["name"]), "Established")

    await eventually_async(established, "the kind is there", ignoring=ApiError)
    robots, maps = client.resource("controllers.example.com/v1", "robots"), client.resource("v1", "configmaps")
    quotas, count = client.resource("v1", "resourcequotas"), "count/robots.controllers.example.com"
    await quotas.create({"metadata": {"name": "q", "namespace": where}, "spec": {"hard": {count: "2"}}})

    async def counted(number: str) -> bool:
        return ((await quotas.get("q", where)).get("status") or {}).get("used") == {count: number}

    await eventually_async(lambda: counted("0"), "the first count", ignoring=ApiError)
    made = []
    for name in ("one", "two"):
        robot = instance(crd, name)
        robot["metadata"]["namespace"] = where
        made.append(await robots.create(robot))

    await eventually_async(lambda: counted("2"), "the charge", ignoring=ApiError)
    owner = meta.controller_reference(made[0])
    await maps.create({"metadata": {"name": "arm", "namespace": where, "ownerReferences": [owner]}})
    await robots.delete("one", where)
    await eventually_async(lambda: counted("1"), "what was deleted is given back", ignoring=ApiError)

    async def disarmed() -> bool:
        return "arm" not in {meta.name(m) for m in (await maps.list(where))["items"]}

    await eventually_async(disarmed, "what a robot owned is gone", ignoring=ApiError)
    await client.resource("v1", "namespaces").delete(where)

    async def gone() -> bool:
        return not (await robots.list())["items"]

    await eventually_async(gone, "the other robot is gone", ignoring=ApiError)
    await definitions.delete(crd["metadata"]["name"])


@simulated
async def test_a_statefulset_starts_its_pods_one_after_the_other(client: Client) -> None:
    where = await namespace(client, "stateful")
    sets = client.resource("apps/v1", "statefulsets")
    claim = {
        "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }
    wanted = workload("StatefulSet", "db", where, replicas=3, serviceName="db", volumeClaimTemplates=[claim])
    await sets.create(wanted)

    async def ready() -> bool:
        return (await sets.get("db", where))["status"].get("readyReplicas") == 3

    await eventually_async(ready, "three ready pods", ignoring=ApiError)
    found = sorted(await pods_of(client, where, "db"), key=meta.name)
    assert [meta.name(p) for p in found] == ["db-0", "db-1", "db-2"]
    revisions = [int(p["metadata"]["creationTimestamp"].replace(":", "")[-7:-1]) for p in found]
    assert revisions == sorted(revisions)
    claims = (await client.resource("v1", "persistentvolumeclaims").list(where))["items"]
    assert sorted(map(meta.name, claims)) == ["data-db-0", "data-db-1", "data-db-2"]


@simulated
async def test_a_daemonset_runs_one_pod_on_each_node_that_fits(client: Client) -> None:
    where = await namespace(client, "daemons")
    sets, nodes = client.resource("apps/v1", "daemonsets"), client.resource("v1", "nodes")
    await nodes.patch("node-a", {"metadata": {"labels": {"disk": "fast"}}})
    await nodes.patch("node-b", {"metadata": {"labels": {"disk": "fast"}}})
    wanted = workload("DaemonSet", "agent", where)
    wanted["spec"]["template"]["spec"]["nodeSelector"] = {"disk": "fast"}
    await sets.create(wanted)

    async def targets() -> set[str]:
        found = await pods_of(client, where, "agent")
        return {
            p["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][
                "nodeSelectorTerms"
            ][0]["matchFields"][0]["values"][0]
            for p in found
        }

    async def on(*names: str) -> bool:
        return await targets() == set(names)

    await eventually_async(lambda: on("node-a", "node-b"), "pods for both nodes", ignoring=ApiError)
    await nodes.patch("node-b", {"metadata": {"labels": {"disk": None}}})
    await eventually_async(lambda: on("node-a"), "the pod on the relabelled node is gone", ignoring=ApiError)


@simulated
async def test_a_job_counts_every_success_once(client: Client) -> None:
    where = await namespace(client, "jobs")
    jobs = client.resource("batch/v1", "jobs")
    body = {
        "metadata": {"name": "many", "namespace": where},
        "spec": {
            "completions": 7,
            "parallelism": 3,
            "completionMode": "Indexed",
            "template": template("many", restartPolicy="Never"),
        },
    }
    await jobs.create(body)

    async def complete() -> Object | None:
        job = await jobs.get("many", where)
        return job if meta.condition_is_true(job, "Complete") else None

    job = await eventually_async(complete, "the Job is complete", ignoring=ApiError)
    assert (job["status"]["succeeded"], job["status"]["completedIndexes"]) == (7, "0-6")
    found = await pods_of(client, where, "many")
    assert len(found) == 7

    async def released() -> bool:
        return not any(meta.finalizers(p) for p in await pods_of(client, where, "many"))

    await eventually_async(released, "all pods lost their finalizer", ignoring=ApiError)


@simulated
async def test_job_exceeding_its_backoff_limit_fails_with_the_reason(client: Client) -> None:
    where = await namespace(client, "failing")
    jobs = client.resource("batch/v1", "jobs")
    spec = {"backoffLimit": 0, "template": template("bad", "fail:3", restartPolicy="Never")}
    await jobs.create({"metadata": {"name": "bad", "namespace": where}, "spec": spec})

    async def failed() -> Object | None:
        return meta.get_condition(await jobs.get("bad", where), "Failed")

    condition = await eventually_async(failed, "the Job has failed", ignoring=ApiError)
    assert condition["reason"] == "BackoffLimitExceeded"
    assert len(await pods_of(client, where, "bad")) == 1


@simulated
async def test_unresponsive_node_is_tainted_and_its_pods_are_rescheduled(client: Client, hollow: Hollow) -> None:
    where = await namespace(client, "moving")
    wanted = workload("Deployment", "web", where, replicas=3)
    # Gone as soon as the taint is there, instead of five minutes later.
    wanted["spec"]["template"]["spec"]["tolerations"] = [
        {"key": UNREACHABLE, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 0}
    ]
    await client.resource("apps/v1", "deployments").create(wanted)
    await rolled_out(client, where, "web", 3)
    lost = next(p["spec"]["nodeName"] for p in await pods_of(client, where, "web"))
    nodes = client.resource("v1", "nodes")
    hollow.silent.add(lost)
    hollow.exclude(lost)

    async def tainted() -> bool:
        node = await nodes.get(lost)
        effects = {t["effect"] for t in node["spec"].get("taints") or () if t["key"] == UNREACHABLE}
        return effects == {"NoSchedule", "NoExecute"}

    await eventually_async(tainted, "the silent node is tainted", ignoring=ApiError)
    ready = meta.get_condition(await nodes.get(lost), "Ready")
    assert ready is not None
    assert (ready["status"], ready["reason"]) == ("Unknown", "NodeStatusUnknown")

    async def moved() -> bool:
        places = [p["spec"].get("nodeName") for p in await pods_of(client, where, "web")]
        return len(places) == 3 and lost not in places

    await eventually_async(moved, "three pods elsewhere", ignoring=ApiError)
    hollow.silent.clear()
    await hollow.set_ready(lost, "True")

    async def healed() -> bool:
        return not (await nodes.get(lost))["spec"].get("taints")

    await eventually_async(healed, "the node is back without taints", ignoring=ApiError)


@simulated
async def test_a_quota_is_counted_charged_and_replenished(client: Client) -> None:
    where = await namespace(client, "rationed")
    quotas, maps = client.resource("v1", "resourcequotas"), client.resource("v1", "configmaps")
    hard = {"pods": "2", "configmaps": "3", "count/deployments.apps": "1", "services": "5"}
    await quotas.create({"metadata": {"name": "q", "namespace": where}, "spec": {"hard": hard}})

    async def used(**wanted: str) -> bool:
        found = (await quotas.get("q", where)).get("status") or {}
        counted = found.get("used") or {}
        return found.get("hard") == hard and all(counted.get(name) == amount for name, amount in wanted.items())

    # The root certificate is a ConfigMap too.
    await eventually_async(lambda: used(pods="0", configmaps="1", services="0"), "the first count", ignoring=ApiError)
    await client.resource("apps/v1", "deployments").create(workload("Deployment", "web", where, replicas=3))

    async def as_many_as_allowed() -> bool:
        return len(await pods_of(client, where, "web")) == 2

    await eventually_async(as_many_as_allowed, "two of three pods", ignoring=ApiError)
    await eventually_async(lambda: used(pods="2", **{"count/deployments.apps": "1"}), "the charge", ignoring=ApiError)
    sets = client.resource("apps/v1", "replicasets")

    async def complaint() -> str:
        (found,) = (await sets.list(where))["items"]
        condition = meta.get_condition(found, "ReplicaFailure") or {}
        return str(condition.get("message") or "")

    assert "exceeded quota: q, requested: pods=1, used: pods=2, limited: pods=2" in await eventually_async(
        complaint, "the failure", ignoring=ApiError
    )
    for name in ("a", "b"):
        await maps.create({"metadata": {"name": name, "namespace": where}})
    with pytest.raises(ApiError, match="exceeded quota: q, requested: configmaps=1, used: configmaps=3"):
        await maps.create({"metadata": {"name": "c", "namespace": where}})
    await maps.delete("a", where)
    await eventually_async(lambda: used(configmaps="2"), "what was deleted is given back", ignoring=ApiError)
    await maps.create({"metadata": {"name": "c", "namespace": where}})
    await client.resource("apps/v1", "deployments").delete("web", where)
    await eventually_async(
        lambda: used(pods="0", **{"count/deployments.apps": "0"}), "everything is given back", ignoring=ApiError
    )


@simulated
async def test_storage_migration_rewrites_objects_so_the_old_version_can_be_removed(client: Client) -> None:
    where = await namespace(client, "migrating")
    crd = definition("ships", "Ship", version("v1"), version("v2", storage=False), group="controllers.example.com")
    definitions, name = client.resource("apiextensions.k8s.io/v1", "customresourcedefinitions"), crd["metadata"]["name"]
    migrations = client.resource("storagemigration.k8s.io/v1", "storageversionmigrations")
    ships = client.resource(f"{crd['spec']['group']}/v2", "ships")
    await definitions.create(crd)
    await eventually_async(ships.list, "the kind is served", ignoring=ApiError)
    made = await ships.create(instance(crd, at="v2"), where)
    versions = [version("v1", storage=False), version("v2")]
    await definitions.patch(name, {"spec": {"versions": versions}})

    async def migrate(by: str) -> Object:
        await migrations.create(
            {"metadata": {"name": by}, "spec": {"resource": {"group": ships.api_version[:-3], "resource": "ships"}}}
        )

        async def ended() -> Object | None:
            found = await migrations.get(by)
            return found if is_true(found, "Succeeded", "Failed") else None

        assert is_true(await eventually_async(ended, "the migration ends", ignoring=ApiError), "Succeeded")
        return await ships.get("mine", where)

    moved = await migrate("first")
    assert moved["metadata"]["resourceVersion"] != made["metadata"]["resourceVersion"], "it has been written"
    assert moved["spec"] == made["spec"]
    assert moved["metadata"]["managedFields"] == made["metadata"]["managedFields"], "nobody else owns anything"
    assert await migrate("second") == moved, "it is stored in the new version already"
    assert (await definitions.get(name))["status"]["storedVersions"] == ["v2"]
    await definitions.patch(name, {"spec": {"versions": versions[1:]}})
    assert (await ships.get("mine", where))["spec"] == made["spec"]
    await definitions.delete(name)


@simulated
async def test_migration_of_an_unknown_resource_fails(client: Client) -> None:
    migrations = client.resource("storagemigration.k8s.io/v1", "storageversionmigrations")
    await migrations.create({"metadata": {"name": "none"}, "spec": {"resource": {"resource": "unicorns"}}})

    async def failed() -> Object | None:
        return meta.get_condition(await migrations.get("none"), "Failed")

    condition = await eventually_async(failed, "it ends", 120, interval=1, ignoring=ApiError)
    assert condition["message"] == "resource does not exist in discovery"


@simulated
async def test_migration_waits_for_a_resource_that_is_defined_after_it(client: Client) -> None:
    crd = definition("boats", "Boat", version("v1"), group="controllers.example.com")
    migrations = client.resource("storagemigration.k8s.io/v1", "storageversionmigrations")
    resource = {"group": "controllers.example.com", "resource": "boats"}
    await migrations.create({"metadata": {"name": "early"}, "spec": {"resource": resource}})
    await asyncio.sleep(30)
    await client.resource("apiextensions.k8s.io/v1", "customresourcedefinitions").create(crd)

    async def ended() -> Object | None:
        found = await migrations.get("early")
        return found if is_true(found, "Succeeded", "Failed") else None

    assert is_true(await eventually_async(ended, "it ends", interval=1), "Succeeded")


@pytest.mark.usefixtures("hollow")
async def test_standby_takes_over_when_the_leader_is_killed(
    client: Client, server: ApiServer, manager: Manager
) -> None:
    """With real processes, as it kills one."""
    leases = client.resource("coordination.k8s.io/v1", "leases")
    held = await eventually_async(lambda: leases.get("kube-controller-manager", "kube-system"), ignoring=ApiError)
    before = held["spec"]["holderIdentity"]
    standby = Manager(server, server.folder / "standby", "standby")
    try:
        manager.stop(signal.SIGKILL)
        await leases.patch("kube-controller-manager", {"spec": {"leaseDurationSeconds": 2}}, "kube-system")

        async def taken() -> bool:
            lease = await leases.get("kube-controller-manager", "kube-system")
            return lease["spec"].get("holderIdentity") not in ("", before)

        await eventually_async(taken, "the Lease has a new holder", ignoring=ApiError)
        where = await namespace(client, "afterwards")
        await client.resource("apps/v1", "deployments").create(workload("Deployment", "web", where, replicas=2))
        await rolled_out(client, where, "web", 2)
    finally:
        standby.stop()
