"""The invariants that no planted controller race covers can fail: each gets a bug in the component that it checks."""

import pytest

from minik8s.apiserver.cacher.watcher import Watcher
from minik8s.controllers.replicaset import ReplicaSetController
from minik8s.etcd_raft import wal
from minik8s.etcd_raft.server.watch import WatchStream
from minik8s.kubeclient import ApiError
from minik8s.simulation import Violation
from minik8s.simulation.errors import Guarantee
from tests.simulation.objects import configmap, workload

pytestmark = pytest.mark.simulation(nodes=1)


def broken(action):
    with pytest.raises(Violation) as raised:
        action()
    return raised.value.guarantee


def test_store_that_does_not_sync_loses_an_acknowledged_write(simulated_cluster, monkeypatch):
    monkeypatch.setattr(wal, "sync", lambda fd: None)
    simulated_cluster.apply(configmap("precious", text="x" * 20_000))
    simulated_cluster.kill("etcd-0")
    assert any("loses unsynced data" in line for line in simulated_cluster.trace)
    monkeypatch.undo()
    assert broken(lambda: simulated_cluster.sleep(30)) is Guarantee.DURABILITY


def test_power_cut_during_a_sync_loses_only_what_was_not_acknowledged(simulated_cluster):
    member = simulated_cluster._component("etcd-0")
    simulated_cluster.apply(configmap("kept"))
    member.disk.during_sync = member.crash
    with pytest.raises(ApiError):
        simulated_cluster.apply(configmap("lost", text="x" * 20_000))
    simulated_cluster.settle()
    assert {"kept", "lost"} & {found["metadata"]["name"] for found in simulated_cluster.list("configmaps")} == {"kept"}


@pytest.mark.parametrize("copies", [0, 2], ids=["lost", "doubled"])
def test_watch_event_that_is_lost_or_doubled_is_noticed(simulated_cluster, monkeypatch, copies):
    simulated_cluster.sleep(1)
    offer = Watcher.offer

    def faulty(self, change, *rest):
        for _ in range(copies if change.key.endswith("/odd") else 1):
            offer(self, change, *rest)

    monkeypatch.setattr(Watcher, "offer", faulty)
    assert (
        broken(lambda: (simulated_cluster.apply(configmap("odd"), configmap("next")), simulated_cluster.sleep(1)))
        is Guarantee.WATCH
    )


def test_store_watch_that_skips_a_revision_is_noticed(simulated_cluster, monkeypatch):
    events = WatchStream.events

    def faulty(self, watcher, revision, encoded):
        if not any(b"/odd" in event for event in encoded):
            events(self, watcher, revision, encoded)

    monkeypatch.setattr(WatchStream, "events", faulty)
    assert (
        broken(lambda: (simulated_cluster.apply(configmap("odd"), configmap("next")), simulated_cluster.sleep(1)))
        is Guarantee.WATCH
    )


def test_controller_that_keeps_writing_never_comes_to_rest(simulated_cluster, monkeypatch):
    async def flap(self, key):
        self.queue.add_after(key, 15)
        await self.api.update(
            {
                **self.sets.get(key),
                "metadata": {**self.sets.get(key)["metadata"], "labels": {"at": str(int(self.clock()))}},
            }
        )

    monkeypatch.setattr(ReplicaSetController, "reconcile", flap)
    simulated_cluster.kill("controllers")
    simulated_cluster.apply(workload("ReplicaSet", "web", 0))
    assert broken(simulated_cluster.settle) is Guarantee.REST


def test_users_own_finalizer_and_quota_break_no_guarantee(simulated_cluster):
    held = configmap("held")
    held["metadata"]["finalizers"] = ["example.com/keep"]
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": {"hard": {"pods": "1"}}}
    simulated_cluster.apply(held, quota)
    simulated_cluster.delete("configmap/held")
    simulated_cluster.wait_for("resourcequota/q", lambda found: found["status"]["used"])
    simulated_cluster.apply(workload("Deployment", "web", 2))
    simulated_cluster.settle()
    assert len(simulated_cluster.list("pods")) == 1
