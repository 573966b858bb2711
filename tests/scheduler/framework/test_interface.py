"""A plugin that declares no shortcut gets none."""

import copy

import pytest

from minik8s.kubeclient import Client, Config, InformerFactory
from minik8s.scheduler import component
from minik8s.scheduler.backend.queue import SchedulingQueue
from minik8s.scheduler.eventhandlers import EventHandlers
from minik8s.scheduler.framework.interface import MAX_SCORE, Plugin, proportional, proportional_reversed
from minik8s.scheduler.plugins import default_plugins
from minik8s.scheduler.plugins.image_locality import ImageLocality
from tests.scheduler.objects import Cluster, node, pod


class Favourite(Plugin):
    name = "Favourite"
    weight = 100

    def score(self, pod, cluster, feasible):
        return lambda node: MAX_SCORE if node.name == pod.labels["favourite"] else 0


class FavouriteLocality(ImageLocality):
    weight = 100
    score = Favourite.score


class Prefers(Plugin):
    def __init__(self, name, weight, local, normalize):
        self.name = name
        self.weight = weight
        self.local = local
        self.normalize = normalize

    def score(self, pod, cluster, feasible):
        return lambda node: MAX_SCORE if node.name == self.name else 0


@pytest.mark.parametrize("plugin", [Favourite, FavouriteLocality])
def test_a_plugin_scores_each_pod(plugin):
    cluster = Cluster(node("a"), node("b"), plugins=[*default_plugins(), plugin()])
    favourites = list("abbbba")
    assert [cluster.place(f"p{i}", labels={"favourite": name}) for i, name in enumerate(favourites)] == favourites


@pytest.mark.parametrize("local", [False, True])
@pytest.mark.parametrize("normalize", [None, proportional])
def test_one_heavy_plugin_outweighs_two_light_ones(local, normalize):
    plugins = [Prefers(name, weight, local, normalize) for name, weight in [("a", 1), ("a", 1), ("b", 3)]]
    cluster = Cluster(node("a"), node("b"), plugins=plugins)
    assert {cluster.place(f"p{i}") for i in range(8)} == {"b"}


def as_method(self, scores):
    return proportional_reversed(scores)


@pytest.mark.parametrize("normalize", [proportional_reversed, staticmethod(proportional_reversed), as_method])
def test_normalize_may_be_a_function_or_a_method(normalize):
    avoids = type("Avoids", (Favourite,), {"normalize": normalize})
    heir = type("Heir", (avoids,), {})
    for plugin in (avoids, heir):
        assert Cluster(node("a"), node("b"), plugins=[plugin()]).place("p", labels={"favourite": "a"}) == "b"


def annotated(obj):
    changed = copy.deepcopy(obj)
    changed["metadata"]["annotations"] = {"changed": "yes"}
    return changed


PENDING = pod("pending")
BOUND = pod("bound", node_name="a")
CHANGES = {
    "node": lambda handlers: handlers.node_changed(annotated(node("a"))),
    "deleted node": lambda handlers: handlers.node_deleted(node("a")),
    "bound pod": lambda handlers: handlers.pod_updated(BOUND, annotated(BOUND)),
    "pending pod": lambda handlers: handlers.pod_updated(PENDING, annotated(PENDING)),
}


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize(("plugin", "subqueue"), [("Favourite", "backoff"), ("NodePorts", "unschedulable")])
def test_any_change_retries_a_rejected_pod_unless_the_plugin_lists_its_events(change, plugin, subqueue):
    cluster = Cluster(node("a"))
    queue = SchedulingQueue([*default_plugins(), Favourite()], lambda: 0.0)
    handlers = EventHandlers(cluster.cache, queue, cluster.nominator, {"default-scheduler"})
    handlers.pod_added(BOUND)
    handlers.pod_added(PENDING)
    queued = queue.pop()
    queue.reject(queued, frozenset([plugin]))
    CHANGES[change](handlers)
    assert queued.subqueue == subqueue


@pytest.mark.parametrize(("plugin", "trims_pods"), [(ImageLocality, True), (FavouriteLocality, False)])
async def test_bound_pods_stay_whole_for_an_unknown_plugin(monkeypatch, plugin, trims_pods):
    monkeypatch.setattr(component, "default_plugins", lambda *args, **kwargs: [plugin()])
    async with Client(Config("https://nowhere")) as client:
        assert component._Parts(client, InformerFactory(client), set(), None).trims_pods == trims_pods


@pytest.mark.parametrize(("rival_weight", "winner"), [(1, "a"), (2, "b")])
def test_a_plugin_without_a_weight_counts_once(rival_weight, winner):
    class Unweighted(Plugin):
        name = "Unweighted"

        def score(self, pod, cluster, feasible):
            return lambda node: MAX_SCORE if node.name == "a" else 0

    rival = Prefers("b", rival_weight, local=False, normalize=None)
    rival.score = lambda pod, cluster, feasible: lambda node: 75 if node.name == "b" else 0
    assert Cluster(node("a"), node("b"), plugins=[Unweighted(), rival]).place("p") == winner
