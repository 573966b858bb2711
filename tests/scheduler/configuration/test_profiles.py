"""How a profile's plugins and arguments affect scheduling."""

from typing import Any

import pytest

from minik8s.apimachinery.selectors import Selector, from_set
from minik8s.kubeclient import Client, Config
from minik8s.scheduler.configuration.loader import read
from minik8s.scheduler.configuration.profiles import merge_for_queue, profiles
from minik8s.scheduler.devices import Devices
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.plugins.dynamic_resources import DynamicResources
from minik8s.scheduler.volumes import Storage
from tests.scheduler.configuration.samples import HEAD
from tests.scheduler.objects import Cluster, info, node


class Web:
    """A selector source that puts every pod in the same workload."""

    def selector(self, pod: PodInfo) -> Selector | None:
        return from_set({"app": "web"})


def made(*given: dict[str, Any], **fields: Any) -> Any:
    configuration = read({**HEAD, "profiles": list(given), **fields})
    client = Client(Config("https://nowhere"))
    return profiles(configuration, Web(), Storage(client), DynamicResources(Devices(client)))


def cluster(*nodes: Any, name: str = "", args: Any = None, **plugins: Any) -> Cluster:
    """Build a cluster whose profile has ``args`` for the plugin ``name``, or the given plugin sets."""
    config = [{"name": name, "args": args}] if name else []
    (found,) = made({"plugins": plugins, "pluginConfig": config}).values()
    return Cluster(*nodes, plugins=found)


ONLY_FIT = {"disabled": [{"name": "*"}], "enabled": [{"name": "NodeResourcesFit"}]}


@pytest.mark.parametrize(
    ("strategy", "best"),
    [
        ({"type": "LeastAllocated"}, "empty"),
        ({"type": "MostAllocated"}, "full"),
        # Best at half, and worse on both sides.
        (
            {
                "type": "RequestedToCapacityRatio",
                "requestedToCapacityRatio": {
                    "shape": [
                        {"utilization": 0, "score": 0},
                        {"utilization": 50, "score": 10},
                        {"utilization": 100, "score": 0},
                    ]
                },
            },
            "half",
        ),
        ({"type": "MostAllocated", "resources": [{"name": "memory"}]}, "hungry"),
    ],
)
def test_scoring_strategy_determines_the_best_node(strategy: dict[str, Any], best: str) -> None:
    nodes = [node(name, cpu="10", memory="10Gi") for name in ("empty", "half", "full", "hungry")]
    asked = cluster(*nodes, name="NodeResourcesFit", args={"scoringStrategy": strategy}, score=ONLY_FIT)
    for name, cpu, memory in (("half", 5, 5), ("full", 9, 8), ("hungry", 1, 9)):
        asked.run(f"on-{name}", on=name, requests={"cpu": str(cpu), "memory": f"{memory}Gi"})
    assert asked.place("new", requests={"cpu": "1m", "memory": "1Mi"}) == best


def test_ignored_resources_need_not_exist_on_the_node() -> None:
    wanted = {"requests": {"example.com/gpu": "1", "cpu": "1"}}
    assert cluster(node("a")).feasible(**wanted) == set()
    assert cluster(node("a"), name="NodeResourcesFit", args={"ignoredResourceGroups": ["example.com"]}).feasible(
        **wanted
    ) == {"a"}
    extender = {"urlPrefix": "http://x", "managedResources": [{"name": "example.com/gpu", "ignoredByScheduler": True}]}
    (found,) = made({}, extenders=[extender]).values()
    assert Cluster(node("a"), plugins=found).feasible(**wanted) == {"a"}


def test_disabled_plugin_neither_filters_nor_scores() -> None:
    tainted = node("tainted", taints=[{"key": "k", "effect": "NoSchedule"}])
    off = {"disabled": [{"name": "TaintToleration"}]}
    assert cluster(tainted).feasible() == set()
    assert cluster(tainted, multiPoint=off).feasible() == {"tainted"}
    assert cluster(tainted, filter=off).feasible() == {"tainted"}
    assert cluster(tainted, score=off).feasible() == set()


def test_a_weight_makes_a_plugin_count_more() -> None:
    image = [{"names": ["web:1"], "sizeBytes": 10**9}]
    nodes = [node("has-image", images=image), node("is-empty")]
    for weight, best in ((1, "is-empty"), (100, "has-image")):
        asked = cluster(*nodes, multiPoint={"enabled": [{"name": "ImageLocality", "weight": weight}]})
        asked.run("busy", on="has-image", requests={"cpu": "3", "memory": "6Gi"})
        assert asked.place("new", requests={"cpu": "1m", "memory": "1Mi"}) == best


def test_default_spread_constraints_apply_only_to_pods_without_their_own() -> None:
    hard = {"topologyKey": "kubernetes.io/hostname", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    args = {"defaultingType": "List", "defaultConstraints": [hard]}
    asked = cluster(node("a"), node("b"), name="PodTopologySpread", args=args)
    asked.run("first", on="a", labels={"app": "web"})
    assert asked.feasible(labels={"app": "web"}) == {"b"}
    own = [{**hard, "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": {"matchLabels": {"app": "web"}}}]
    assert asked.feasible(labels={"app": "web"}, topologySpreadConstraints=own) == {"a", "b"}


def test_added_affinity_applies_to_every_pod() -> None:
    term = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}
    added = {"addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    asked = cluster(node("a"), node("b", labels={"disk": "ssd"}), name="NodeAffinity", args=added)
    assert asked.feasible() == {"b"}


def test_queue_uses_the_hints_of_the_pods_own_profile() -> None:
    term = {"matchExpressions": [{"key": "disk", "operator": "Exists"}]}
    added = {"addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    picky = {"schedulerName": "picky", "pluginConfig": [{"name": "NodeAffinity", "args": added}]}
    (affinity,) = (plugin for plugin in merge_for_queue(made({}, picky)) if plugin.name == "NodeAffinity")
    new = NodeInfo("new")
    new.set_node(node("new"))
    assert affinity.hint(ClusterEvent.NODE_ADD, info("any"), None, new)
    assert not affinity.hint(ClusterEvent.NODE_ADD, info("choosy", schedulerName="picky"), None, new)
