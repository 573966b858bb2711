"""What must survive in a federation: volumes, ready pods and the hub's admission. Real components, in virtual time."""

import asyncio

from minik8s.apimachinery import meta
from minik8s.cli.federation import adopt
from minik8s.kubeclient.federation import API_VERSION, FORCE_UNJOIN, HUB_LABEL, TEMPLATE_UID, cluster_id
from tests.addons.federation.objects import (
    DIVIDED,
    claim,
    config_map,
    database,
    mounting,
    named,
    only,
    override,
    policy,
    scaled,
    selector,
    weighted,
    workload,
)
from tests.addons.federation.simulated import until

#: Virtual seconds in which the add-on would have done what it must not do.
QUIET = 6
WORKLOADS = selector(database()), selector(workload())


def uids(cluster, app):
    return sorted(map(meta.uid, cluster.pods(app)))


async def await_reason(federation, obj, type_, reason, text="", namespace="default"):
    def holds():
        found = federation.condition(obj, type_, namespace)
        return found["reason"] == reason and text in found["message"]

    await until(holds, f"{meta.name(obj)} has {type_} with reason {reason} and {text!r}")


def test_replicas_stay_with_their_volumes_until_a_rebalance_which_deletes_no_claim(simulate):
    async def test(federation):
        hub, (east, west) = federation.hub, federation.members
        db, files = database(replicas=2, whenScaled="Delete", whenDeleted="Delete"), mounting()
        await federation.join(east)
        await hub.put(policy(*WORKLOADS, placement=DIVIDED, propagateDeps=True), claim("files"), db, files)
        await federation.await_spread("db", 0, 2, 0)
        pods = uids(east, "db")

        await federation.join(west)
        await await_reason(federation, db, "Scheduled", "Success", "mk8s federation rebalance statefulset/db")
        await hub.put(scaled(files, 2))
        await federation.await_spread("files", 0, 2, 0)
        await federation.lose(east)
        await hub.delete(federation.binding(db))
        await await_reason(federation, db, "Scheduled", "WaitingForVolumes", "east")
        await federation.regain(east)
        await hub.put(policy(*WORKLOADS, placement=only("west"), propagateDeps=True))
        await asyncio.sleep(QUIET)
        assert (uids(east, "db"), west.claims()) == (pods, [])

        await hub.put(policy(*WORKLOADS, placement=DIVIDED, propagateDeps=True), scaled(db, 3))
        await federation.await_spread("db", 0, 2, 1)
        await hub.put(db)
        await until(lambda: west.claims() == [], "whenScaled deletes the claim of the replica that was scaled away")
        await federation.rebalance(db)
        await federation.await_spread("db", 0, 1, 1)
        await hub.put(policy(*WORKLOADS, placement=only("west"), propagateDeps=True))
        await federation.rebalance(db)
        await until(lambda: not east.find("StatefulSet", "db"), "the copy is gone")
        await asyncio.sleep(QUIET)
        assert east.claims() == ["data-db-0", "data-db-1", "files"]
        await hub.delete(db)
        await until(lambda: west.claims() == [], "whenDeleted deletes the claims of a deleted template")

    simulate(test)


def test_a_workload_returns_to_its_volumes_and_keeps_its_configuration(simulate):
    async def test(federation):
        hub, (east, west) = federation.hub, federation.members
        db, selectors = database(replicas=2), (*WORKLOADS, selector(config_map()))
        db["spec"]["template"]["spec"]["containers"][0]["envFrom"] = [{"configMapRef": {"name": "settings"}}]
        await federation.join(east, west)
        await hub.put(policy(*selectors, placement=only("east")), config_map(), db)
        await federation.await_spread("db", 0, 2, 0)
        await hub.put(policy(*selectors, placement=only("west")), scaled(db, 0))
        await federation.await_spread("db", 0, 0, 0)
        await hub.put(db)
        await federation.await_spread("db", 0, 2, 0)

        pods = uids(east, "db")
        await hub.delete(db, propagation_policy="Orphan")
        await asyncio.sleep(QUIET)
        assert (uids(east, "db"), bool(east.find("ConfigMap", "settings"))) == (pods, True)
        await hub.delete(federation.binding(db))
        await federation.await_spread("db", 0, 0, 0)
        await hub.put(db)
        await await_reason(federation, db, "Scheduled", "WaitingForVolumes", "its volumes are in east")
        await hub.put(policy(*selectors, placement=DIVIDED))
        await federation.await_spread("db", 0, 2, 0)

        await federation.unjoin(east)
        await until(lambda: meta.get_condition(federation.cluster_object(east), "Drained"), "the unjoin waits")
        await hub.api(API_VERSION, "Cluster").patch("east", {"metadata": {"annotations": {FORCE_UNJOIN: "true"}}})
        await await_reason(federation, db, "Scheduled", "ClusterUnjoined")
        await federation.join(east)
        await federation.await_spread("db", 0, 2, 0)
        assert (east.claims(), west.claims()) == (["data-db-0", "data-db-1"], [])

    simulate(test)


def test_the_policy_can_free_stateful_replicas_and_hold_stateless_ones(simulate):
    async def test(federation):
        hub, (east, west) = federation.hub, federation.members
        db, web = database(whenScaled="Delete"), workload()
        await federation.join(east, west)
        await hub.put(policy(selector(db), name="db", placement=weighted(east=1), statefulReplicas="Movable"), db)
        await hub.put(policy(selector(web), name="web", placement=weighted(east=1), failover={"enabled": False}), web)
        await federation.await_spread("db", 0, 1, 0)
        await federation.lose(east)
        await federation.await_spread("db", 0, 1, 1)
        assert federation.spread("web") == [0, 1, 0]
        await federation.regain(east)
        await federation.await_spread("db", 0, 1, 0)
        await asyncio.sleep(QUIET)
        assert east.claims() == west.claims() == ["data-db-0"]

    simulate(test)


def test_the_hub_keeps_its_pods_until_copies_are_ready_and_its_volumes_until_a_rebalance(simulate):
    async def test(federation):
        hub, [east] = federation.hub, federation.members
        db, web = database(), workload(replicas=2, container={"envFrom": [{"configMapRef": {"name": "settings"}}]})
        await federation.join(east)
        await hub.put(config_map(), web, db)
        await until(lambda: federation.spread("web") == [2, 0] and hub.ready("db"), "the hub runs them")
        await hub.put(policy(*WORKLOADS, placement=DIVIDED))
        await await_reason(federation, db, "Scheduled", "RunsInHub", "data-db-0")
        await hub.put(scaled(db, 2))
        await asyncio.sleep(QUIET)
        assert (federation.spread("web"), len(east.pods("web")), federation.spread("db")) == ([2, 0], 2, [2, 0])
        await hub.put(policy(*WORKLOADS, placement=DIVIDED, propagateDeps=True))
        await federation.await_spread("web", 0, 2)
        await federation.rebalance(db)
        await federation.await_spread("db", 0, 2)
        assert hub.claims() == ["data-db-0", "data-db-1"]

    simulate(test, members=["east"])


def test_what_clashes_is_misspelt_or_is_refused_by_the_hub_does_not_run(simulate):
    async def test(federation):
        hub, [east] = federation.hub, federation.members
        await federation.join(east)
        secret = named("v1", "Secret", "creds")
        worker = workload("worker", container={"envFrom": [{"secretRef": {"name": "creds"}}]})
        await east.put(secret)
        await hub.put(policy(selector(worker), propagateDeps=True), secret, worker)
        await await_reason(federation, worker, "FullyApplied", "ApplyFailed", "it needs Secret creds: a Secret of this")
        assert not east.find("Deployment", "worker")
        await east.delete(secret)
        await federation.await_spread("worker", 0, 1)
        await hub.put(
            override("east", selector(worker), plaintext=[{"path": "/spec/mni", "operator": "add", "value": 5}])
        )
        await await_reason(federation, worker, "FullyApplied", "ApplyFailed", 'unknown field "spec.mni"')

        labels = {"pod-security.kubernetes.io/enforce": "baseline"}
        await hub.api("v1", "Namespace").create({"metadata": {"name": "team", "labels": labels}})
        quota = named("v1", "ResourceQuota", "q", spec={"hard": {"pods": "3", "limits.cpu": "1"}})
        limits = named("v1", "LimitRange", "l", spec={"limits": [{"type": "Container", "default": {"cpu": "100m"}}]})
        host = workload("host", volumes=[{"name": "h", "hostPath": {"path": "/tmp"}}])
        first, second = workload("first", 2), workload("second", 2)
        await hub.put(policy(selector(host)), quota, limits, host, namespace="team")
        await await_reason(federation, host, "FullyApplied", "ApplyFailed", "violates PodSecurity", "team")
        await hub.delete(host, "team")
        await hub.put(first, namespace="team")
        await federation.await_spread("first", 0, 2)
        await hub.put(second, namespace="team")
        await federation.await_spread("second", 0, 1)
        federation.start_addon()
        await hub.put(workload("first", 2, container={"resources": {"limits": {"cpu": "1"}}}), namespace="team")
        await await_reason(federation, first, "FullyApplied", "ApplyFailed", "exceeded quota: q", "team")
        await await_reason(federation, second, "Scheduled", "ExceededQuota", "limited: pods=3", "team")
        resources = [pod["spec"]["containers"][0]["resources"] for pod in east.history.list("Pod", "team")]
        assert [one["limits"] for one in resources] == [{"cpu": "100m"}] * 3
        assert labels.items() <= meta.labels(east.find("Namespace", "team", "")).items()
        await hub.put(scaled(first, 1), namespace="team")
        await federation.await_spread("second", 0, 2)

    simulate(test, members=["east"])


def test_adopted_copies_keep_their_pods_and_their_places(simulate):
    async def test(federation):
        hub, (east, west) = federation.hub, federation.members
        db = database(replicas=2, whenScaled="Delete", whenDeleted="Delete")
        metadata = {"name": "db", "labels": {HUB_LABEL: "0123abcd-1"}, "annotations": {TEMPLATE_UID: "former"}}
        await east.put({**db, "metadata": metadata})
        await federation.await_spread("db", 0, 2, 0)
        pods = uids(east, "db")
        assert await adopt.adopt(east.client, "0123abcd", await cluster_id(hub.client)) == 1
        await federation.join(east, west)
        await hub.put(policy(*WORKLOADS, placement=DIVIDED), database("other"))
        await asyncio.sleep(QUIET)
        await hub.put(db)
        await await_reason(federation, db, "FullyApplied", "FullyApplied")
        assert (uids(east, "db"), west.pods("db")) == (pods, [])

    simulate(test)


def test_a_workload_that_only_the_label_stops_gets_an_event(simulate):
    async def test(federation):
        await federation.hub.put(workload(labels={"minik8s.io/managed-by": "federation"}))
        events = federation.hub.history.objects["Event"].values()
        await until(
            lambda: any("label minik8s.io/managed-by=federation" in one["message"] for one in events), "an event"
        )
        assert federation.hub.pods("web") == []

    simulate(test, members=[])
