"""Seeded joins, unjoins, outages, policy edits, scaling and restarts, with the guarantees checked at every write.

``MK8S_FEDERATION_SEEDS=50`` runs more seeds. Only what the members store is looked at, not the add-on's own records.
"""

import asyncio
import contextlib
import os
from collections import Counter
from random import Random

import pytest

from minik8s.apimachinery import meta
from minik8s.kubeclient import ApiError
from tests.addons.federation.objects import (
    DIVIDED,
    claim,
    database,
    mounting,
    policy,
    scaled,
    selector,
    weighted,
    workload,
)
from tests.addons.federation.simulated import until
from tests.waiting import eventually_async

STEPS = 30
#: In seed 12, a binding is recreated while no member can take its workload.
SEEDS = range(12, 12 + int(os.environ.get("MK8S_FEDERATION_SEEDS", "2")))
TEMPLATES = {
    meta.name(one): one
    for one in (
        workload("web", 2),
        database("kept", 2),
        database("deleting", 2, whenScaled="Delete", whenDeleted="Delete"),
        mounting("files"),
    )
}


class Guarantees:
    """Follows every cluster's writes, and knows what the user has asked for."""

    def __init__(self, federation):
        self._federation = federation
        self.replicas = {name: one["spec"]["replicas"] for name, one in TEMPLATES.items()}
        #: The pods, and the claims, that scaling has allowed to be deleted, and the claims that it has asked for.
        self._pod_deletions = Counter()
        self._claim_deletions = 0
        self._most = dict(self.replicas)
        #: The workloads that the user has rebalanced, or scaled to 0.
        self.moved = set()
        self._stopped = set()
        self._serving = set()
        for cluster in federation.clusters.values():
            cluster.history.listeners.append(lambda change, cluster=cluster: self._check(cluster, change))

    def scale(self, app, replicas):
        removed = max(0, self.replicas[app] - replicas)
        self._pod_deletions[app] += removed
        self._claim_deletions += removed * (app == "deleting")
        self._most[app] = max(self._most[app], replicas)
        self.replicas[app] = replicas
        if not replicas:
            self._stopped.add(app)

    def _check(self, cluster, change):
        where = f"{meta.name(change.obj)} in {cluster.name}"
        if change.kind in ("Deployment", "StatefulSet") and cluster.name != "hub":
            ready = change.obj.get("status", {}).get("readyReplicas", 0)
            print(f"{self._federation.loop.now:.3f} {change.type} {where}: {ready}/{change.obj['spec']['replicas']}")
        elif change.kind.startswith("ResourceBinding") and change.obj["spec"] != (change.old or {}).get("spec"):
            print(f"{self._federation.loop.now:.3f} {where}: {change.obj['spec']['clusters']}")
        is_deletion = (
            change.old and not meta.is_deleting(change.old) and (not change.new or meta.is_deleting(change.new))
        )
        if change.kind == "PersistentVolumeClaim":
            if is_deletion:
                self._claim_deletions -= 1
                assert "deleting" in where, f"a claim was deleted: {where}"
                assert self._claim_deletions >= 0, f"a claim was deleted that was not scaled away: {where}"
            claims = [one for member in self._federation.members for one in member.history.list(change.kind)]
            kept = sum(meta.name(one).startswith("data-kept-") for one in claims)
            assert "kept" in self.moved or kept <= self._most["kept"], f"a replica got a second volume: {where}"
            bound = sum(meta.name(one) == "files" and "volumeName" in one["spec"] for one in claims)
            assert "files" in self.moved or bound <= 1, f"a shared claim got a second volume: {where}"
        elif change.kind == "Pod":
            app = meta.labels(change.obj)["app"]
            if is_deletion and app != "web" and app not in self.moved:
                self._pod_deletions[app] -= 1
                assert self._pod_deletions[app] >= 0, f"a replica was taken from its volume: {where}"
            if any(self._federation.spread(app)):
                self._serving.add(app)
            else:
                assert app in self._stopped or app not in self._serving, f"the last Ready pod was deleted: {where}"


class User:
    """Takes one random step at a time."""

    def __init__(self, federation, seed):
        self._federation = federation
        self._random = Random(seed)
        self._hub = federation.hub
        self.guarantees = Guarantees(federation)

    def _member(self):
        return self._random.choice(self._federation.members)

    def _app(self):
        return self._random.choice(sorted(TEMPLATES))

    async def join(self):
        if not self._federation.cluster_object(member := self._member()):
            await self._federation.register(member)

    async def unjoin(self):
        await self._federation.unjoin(self._member())

    async def outage(self):
        member = self._member()
        member.reconnect() if member.heal else member.disconnect()

    async def cordon(self):
        await self._member().cordon(self._random.random() < 0.5)

    async def edit_policy(self):
        names = [member.name for member in self._federation.members]
        weights = {name: self._random.randint(1, 3) for name in self._random.sample(names, self._random.randint(1, 3))}
        placement = {**weighted(**weights), "clusterAffinity": {"exclude": self._random.sample(names, 1)}}
        await self.apply_policies(self._random.choice([placement, weighted(**weights), DIVIDED]))

    async def apply_policies(self, placement):
        # An apply that empties a map makes it null, which the schema refuses.
        affinity = placement.get("clusterAffinity", {"exclude": []})
        stateless = self._random.choice([placement, {"clusterAffinity": affinity}])
        failover = {"enabled": self._random.random() < 0.8}
        await self._hub.put(
            policy(selector(database()), selector(workload()), placement=placement, propagateDeps=True),
            policy(selector(workload(), name="web"), name="web", placement=stateless, failover=failover),
        )

    async def delete_policy(self):
        with contextlib.suppress(ApiError):
            await self._hub.delete(policy())

    async def delete_binding(self):
        """Have a binding recreated. Without a policy, deleting it would ask for the copies to be withdrawn."""
        await self.edit_policy()
        await asyncio.sleep(0.1)
        if binding := self._federation.binding(TEMPLATES[app := self._app()]):
            await self._hub.delete(binding)
            await until(lambda: self._federation.binding(TEMPLATES[app]) not in (None, binding), "it is recreated")

    async def scale(self):
        app, replicas = self._app(), self._random.choice([0, 1, 1, 1, 2, 2, 2, 3, 3, 3, 4])
        self.guarantees.scale(app, replicas)
        await self._hub.put(scaled(TEMPLATES[app], replicas))

    async def rebalance(self):
        if self._federation.binding(TEMPLATES[app := self._app()]):
            self.guarantees.moved.add(app)
            await self._federation.rebalance(TEMPLATES[app])

    async def restart_addon(self):
        self._federation.start_addon()

    async def step(self):
        steps = {self.join: 4, self.unjoin: 1.5, self.outage: 4, self.cordon: 1, self.edit_policy: 4, self.scale: 4}
        steps |= {self.delete_policy: 0.5, self.delete_binding: 1, self.rebalance: 0.7, self.restart_addon: 1.5}
        [chosen] = self._random.choices(list(steps), list(steps.values()))
        print(f"{self._federation.loop.now:.3f} {chosen.__name__}")
        await chosen()
        await asyncio.sleep(self._random.choice([0, 0.01, 0.03, 0.3, 2, 6, 20]))


@pytest.mark.parametrize("seed", SEEDS)
def test_no_claim_is_deleted_no_volume_left_and_no_last_ready_pod_lost(simulate, seed):
    async def test(federation):
        user = User(federation, seed)
        await federation.join(federation.members[0])
        await user.apply_policies(DIVIDED)
        await federation.hub.put(claim("files"), *TEMPLATES.values())
        await until(lambda: all(sum(federation.spread(app)) for app in TEMPLATES), "all are ready")
        for _ in range(STEPS):
            await user.step()

        for member in federation.members:
            member.reconnect()
            await member.cordon(False)
        await federation.hub.put(
            *(
                policy(selector(one), name=one["kind"].lower(), placement=DIVIDED, propagateDeps=True, priority=1)
                for one in (database(), workload())
            )
        )

        async def converged():
            for member in federation.members:
                if not federation.cluster_object(member):
                    await federation.register(member)
            running = {app: sum(federation.spread(app)) for app in TEMPLATES}
            surplus = {
                app: federation.binding(one)["spec"].get("pinned", {}).get("surplus") for app, one in TEMPLATES.items()
            }
            return all(
                running[app] == n or (surplus[app] and running[app] > n) for app, n in user.guarantees.replicas.items()
            )

        await eventually_async(converged, "the replicas have converged", 300, interval=1)

    simulate(test, seed=seed, members=("east", "west", "north"))
