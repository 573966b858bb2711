"""Whatever the scheduler caches between pods, it decides as one without any shortcut."""

import copy
import random

import pytest

from minik8s.apimachinery.selectors import from_set
from minik8s.scheduler.backend.cache import DryRunView
from minik8s.scheduler.diagnosis import FitError
from minik8s.scheduler.framework.interface import first_rejection
from minik8s.scheduler.framework.pod import PodInfo, trimmed
from tests.scheduler.objects import Cluster, info, node, pod

ZONE = "topology.kubernetes.io/zone"
HOST = "kubernetes.io/hostname"
TAINTS = ([], [], [{"key": "t", "effect": "NoSchedule"}], [{"key": "t", "effect": "PreferNoSchedule"}])


def spread(key, action, **policies):
    constraint = {"topologyKey": key, "maxSkew": 1, "whenUnsatisfiable": action, **policies}
    return {"topologySpreadConstraints": [{**constraint, "labelSelector": {"matchLabels": {"app": "web"}}}]}


SPECS = (
    {},
    spread(ZONE, "DoNotSchedule"),
    spread(ZONE, "DoNotSchedule", nodeTaintsPolicy="Honor"),
    spread(ZONE, "ScheduleAnyway", nodeTaintsPolicy="Honor"),
    spread(HOST, "ScheduleAnyway"),
)


class OneWorkload:
    def selector(self, pod):
        return from_set({"app": "web"})


class Winners(random.Random):
    """Records the equally good nodes among which the algorithm chooses."""

    def choice(self, nodes):
        self.names = {each.name for each in nodes}
        return nodes[0]


def best_nodes(cluster, pod):
    winners = Winners()
    cluster.algorithm._rng = winners
    winners.names = set()
    try:
        return {cluster.algorithm.decide(pod).node.name} | winners.names
    except FitError as failure:
        return str(failure)


def random_node(rng):
    zone = rng.choice([{}, {ZONE: "x"}, {ZONE: "x"}, {ZONE: "y"}, {ZONE: "z"}])
    made = node(f"n{rng.randrange(8)}", labels=zone, taints=rng.choice(TAINTS), cpu=rng.choice("224"))
    if rng.random() < 0.1:
        del made["metadata"]["labels"][HOST]
    return made


@pytest.mark.parametrize("seed", range(10))
def test_a_running_scheduler_chooses_the_same_nodes_as_a_new_one(seed):
    rng = random.Random(seed)
    running = Cluster(*(random_node(rng) for _ in range(12)), selectors=OneWorkload())
    for number in range(80):
        if rng.random() < 0.4:
            running.cache.set_node(random_node(rng))
        if rng.random() < 0.05:
            running.cache.remove_node(f"n{rng.randrange(8)}")
        if rng.random() < 0.7:
            running.cache.remove_pod(f"uid-p{rng.randrange(number + 1)}")

        new = Cluster(*(each.node for each in running.cache.nodes), selectors=OneWorkload())
        for each in running.cache.nodes:
            for placed in each.pods.values():
                new.cache.set_pod(placed)
        pod = info(f"p{number}", labels={"app": "web"}, requests={"cpu": "250m"}, **rng.choice(SPECS))
        best = best_nodes(running, pod)
        assert best == best_nodes(new, pod), f"pod {number}"
        if isinstance(best, set):
            running.cache.assume(pod, min(best))


def best_nodes_without_shortcuts(cluster, pending):
    """Run every plugin on every node of a new cache. Filters get a view without indexes or cached counts."""
    view = DryRunView(cluster.cache, cluster.cache.nodes[0])
    filters = [node_filter for plugin in cluster.plugins if (node_filter := plugin.filter(pending, view))]
    feasible = [each for each in view.nodes if first_rejection(filters, each) is None]
    totals = dict.fromkeys((each.name for each in feasible), 0)
    for plugin in cluster.plugins:
        if feasible and (score := plugin.score(pending, cluster.cache, feasible)):
            scores = (plugin.normalize or list)([score(each) for each in feasible])
            for name, value in zip(totals, scores, strict=True):
                totals[name] += plugin.weight * value
    return {name for name, total in totals.items() if total == max(totals.values())}


REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
NEAR_WEB = {"topologyKey": ZONE, "labelSelector": {"matchLabels": {"app": "web"}}}
IN_ZONE_Y = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["y"]}]}
#: Each differs from the plain pod in one field, which the key of the cached results must tell apart.
VARIANTS = (
    *SPECS,
    {"requests": {"cpu": "1"}},
    {"requests": {"memory": "3Gi"}},
    {"overhead": {"cpu": "3"}},
    {"initContainers": [{"name": "init", "resources": {"requests": {"cpu": "3"}}}]},
    {"image": "large:1"},
    {"ports": [{"hostPort": 80}]},
    {"nodeSelector": {ZONE: "x"}},
    {"tolerations": [{"operator": "Exists"}]},
    {"affinity": {"nodeAffinity": {PREFERRED: [{"weight": 5, "preference": IN_ZONE_Y}]}}},
    {"affinity": {"podAffinity": {REQUIRED: [NEAR_WEB]}}},
    {"affinity": {"podAntiAffinity": {REQUIRED: [NEAR_WEB]}}},
    {"affinity": {"podAntiAffinity": {PREFERRED: [{"weight": 5, "podAffinityTerm": NEAR_WEB}]}}},
)


@pytest.mark.parametrize("seed", range(5))
def test_the_shortcuts_do_not_change_the_chosen_nodes(seed):
    rng = random.Random(seed)
    nodes = {"first": node("first")}
    bound = {}
    running = Cluster(*nodes.values(), selectors=OneWorkload())
    for number in range(120):
        if rng.random() < 0.3:
            changed = random_node(rng)
            changed["status"]["images"] = rng.choice([[], [], [{"names": ["large:1"], "sizeBytes": 2 << 30}]])
            nodes[changed["metadata"]["name"]] = changed
            running.cache.set_node(changed)
        if len(bound) > 12:
            uid = rng.choice(list(bound))
            del bound[uid]
            running.cache.remove_pod(uid)
        plain = Cluster(*nodes.values(), selectors=OneWorkload())
        for whole in bound.values():
            plain.cache.set_pod(whole)

        pending = pod(f"p{number}", labels={"app": rng.choice(["web", "db"])}, **rng.choice(VARIANTS))
        expected = best_nodes_without_shortcuts(plain, PodInfo(pending))
        best = best_nodes(running, PodInfo(pending))
        assert (best if isinstance(best, set) else set()) == expected, f"pod {number}"
        if expected:
            pending["spec"]["nodeName"] = min(expected)
            bound[pending["metadata"]["uid"]] = PodInfo(pending)
            running.cache.set_pod(PodInfo(trimmed(copy.deepcopy(pending))))


def test_a_topology_outlives_a_node_change_that_does_not_affect_it():
    cache = Cluster(node("a", labels={ZONE: "x"}), node("b", labels={ZONE: "y"})).cache
    zones = cache.topology(ZONE)
    cache.set_node(node("a", labels={ZONE: "x", "pool": "new"}, taints=TAINTS[2], cpu="8"))
    assert cache.topology(ZONE) is zones
    cache.set_node(node("a", labels={ZONE: "y"}))
    assert cache.topology(ZONE).values == {"a": "y", "b": "y"}


def test_default_spreading_gives_a_node_without_a_hostname_no_share_of_that_constraint():
    nameless = node("nameless")
    del nameless["metadata"]["labels"][HOST]
    cluster = Cluster(node("empty"), node("busy"), nameless, selectors=OneWorkload())
    for name in ("busy", "nameless"):
        cluster.run(f"on-{name}", on=name, labels={"app": "web"})
    plugin = next(each for each in cluster.plugins if each.name == "PodTopologySpread")
    score = plugin.score(info("new", labels={"app": "web"}), cluster.cache, cluster.cache.nodes)
    # maxSkew - 1, plus log(3 nodes + 2) for each pod, rounded
    assert {each.name: score(each) for each in cluster.cache.nodes} == {"empty": 2, "busy": 4, "nameless": 0}
