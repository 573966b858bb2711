"""Which owners are enqueued when a pod changes."""

from typing import Any

import pytest

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.util.dependents import Dependents
from minik8s.controllers.util.expectations import ControllerExpectations
from minik8s.kubeclient import Informer
from tests.controllers.objects import metadata, pod, stamp


def replicaset(name: str, app: str) -> Object:
    spec = {"selector": {"matchLabels": {"app": app}}}
    return {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": metadata(name), "spec": spec}


class Watched:
    """A fixture of two ReplicaSets, ``web`` and ``db``, each selecting pods by its name, with fake informers."""

    def __init__(self) -> None:
        resource: Any = None  # nothing is asked of a server here
        self.sets, self.pods = Informer(resource), Informer(resource)
        self.woken: list[str] = []
        self.expectations = ControllerExpectations()
        Dependents(self.sets, "ReplicaSet", self.woken.append, expectations=self.expectations).watch(self.pods)
        self.web, self.db = replicaset("web", "web"), replicaset("db", "db")
        for owner in (self.web, self.db):
            self.sets._apply("ADDED", owner)
        self._version = 1

    def tell(self, type_: str, obj: Object) -> list[str]:
        """Deliver one pod event and return the owner keys that it enqueues."""
        self.woken.clear()
        self._version += 1
        self.pods._apply(type_, {**obj, "metadata": {**obj["metadata"], "resourceVersion": str(self._version)}})
        return sorted(self.woken)


@pytest.fixture
def watched() -> Watched:
    return Watched()


def changed(obj: Object, **fields: Any) -> Object:
    return {**obj, "metadata": {**obj["metadata"], **fields}}


def test_every_pod_change_enqueues_its_owner(watched: Watched) -> None:
    mine = pod(owner=watched.web)
    assert watched.tell("ADDED", mine) == ["shop/web"]
    assert watched.tell("MODIFIED", mine) == ["shop/web"]
    assert watched.tell("DELETED", mine) == ["shop/web"]


def test_orphan_enqueues_matching_owners_on_creation_and_on_relabeling(watched: Watched) -> None:
    orphan = pod(labels={"app": "nobody"})
    assert watched.tell("ADDED", orphan) == []
    assert watched.tell("MODIFIED", changed(orphan, labels={"app": "db"})) == ["shop/db"]
    assert watched.tell("MODIFIED", changed(orphan, labels={"app": "db"})) == []
    assert watched.tell("DELETED", orphan) == []


def test_released_pod_enqueues_its_former_owner_and_possible_adopters(watched: Watched) -> None:
    mine = pod(owner=watched.web, labels={"app": "db"})
    watched.tell("ADDED", mine)
    assert watched.tell("MODIFIED", changed(mine, ownerReferences=[])) == ["shop/db", "shop/web"]


def test_owner_missing_from_the_cache_or_with_another_uid_is_not_enqueued(watched: Watched) -> None:
    namesake = changed(watched.web, uid="another")
    assert watched.tell("ADDED", pod(owner=namesake)) == []
    job = {**watched.web, "kind": "Job"}
    assert watched.tell("ADDED", pod("web-2", owner=job)) == []


def test_observed_pod_events_satisfy_expectations(watched: Watched) -> None:
    mine = pod(owner=watched.web)
    watched.expectations.expect_creations("shop/web", 1)
    watched.tell("ADDED", mine)
    assert watched.expectations.satisfied("shop/web")
    watched.expectations.expect_deletions("shop/web", [meta.uid(mine)])
    assert not watched.expectations.satisfied("shop/web")
    watched.tell("MODIFIED", changed(mine, deletionTimestamp=stamp()))
    assert watched.expectations.satisfied("shop/web"), "the beginning of a deletion is enough"
