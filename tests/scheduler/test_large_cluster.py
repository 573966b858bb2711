"""Placing a pod looks at the pods of its own workload, not at all pods."""

import random

import pytest

from minik8s.apimachinery.selectors import Selector
from minik8s.scheduler.algorithm import Algorithm
from minik8s.scheduler.backend.cache import Cache
from minik8s.scheduler.backend.nominator import Nominator
from minik8s.scheduler.framework.pod import PodInfo, trimmed
from minik8s.scheduler.plugins.interpod_affinity import InterPodAffinity
from minik8s.scheduler.plugins.topology_spread import PodTopologySpread
from tests.scheduler.objects import info, node

ZONE, HOST = "topology.kubernetes.io/zone", "kubernetes.io/hostname"


def rules(kind, app):
    selector = {"labelSelector": {"matchLabels": {"app": app}}}
    term = {**selector, "topologyKey": HOST}
    spread = {**selector, "topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    preferred = [{"weight": 1, "podAffinityTerm": term}]
    return {
        "spread": {"topologySpreadConstraints": [spread], "nodeSelector": {"pool": "a"}},
        "required": {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}},
        "preferred": {"affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}},
    }[kind]


@pytest.mark.parametrize("kind", ["spread", "required", "preferred"])
def test_first_pod_of_a_workload_is_matched_only_against_its_replicas(kind, monkeypatch):
    def replica(name, app, node_name=""):
        pod = info(name, node_name=node_name, labels={"app": app}).pod
        return PodInfo({**pod, "spec": {**pod["spec"], **rules(kind, app)}})

    cache, tested, matches = Cache(), [], Selector.matches
    for number in range(60):
        cache.set_node(node(f"n{number}", labels={ZONE: f"z{number // 20}", HOST: f"n{number}", "pool": "a"}))
    for number in range(1200):
        cache.set_pod(replica(f"p{number}", f"a{number // 40}", f"n{number % 40}"))
    monkeypatch.setattr(Selector, "matches", lambda self, labels: tested.append(labels) or matches(self, labels))
    algorithm = Algorithm(cache, [PodTopologySpread(), InterPodAffinity()], Nominator(), rng=random.Random(1))
    assert algorithm.decide(replica("new", "a3")).node.labels[ZONE] == "z2"
    assert len([labels for labels in tested if "app" in labels]) <= 40 + 30 + 2, "replicas, and one term a workload"


def test_pod_stripped_of_unused_fields_is_scheduled_like_the_original():
    pod = info("p", node_name="n").pod
    pod["spec"]["volumes"] = [{"name": "token", "projected": {}}, {"name": "data", "persistentVolumeClaim": {}}]
    name = pod["spec"]["containers"][0]["name"]
    resized = {"name": name, "containerID": "x", "allocatedResources": {"cpu": "3"}}
    pod["status"] = {"podIP": "10.0.0.1", "containerStatuses": [resized], "startTime": "2026-01-01T00:00:00Z"}
    before = PodInfo(pod)
    after = PodInfo(trimmed({**pod, "kind": "Pod"}))
    assert (after.requests.cpu, after.same_to_others(before)) == (3000, True)
    assert [volume["name"] for volume in after.spec["volumes"]] == ["data"]
    assert set(after.pod["status"]) == {"containerStatuses", "startTime"}
