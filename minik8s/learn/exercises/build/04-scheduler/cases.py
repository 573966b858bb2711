"""Lets the real scheduling algorithm place pods, with the learner's plugin as its only one."""

from collections import Counter
from random import Random

from minik8s.apimachinery import v1
from minik8s.learn.story import Story, case
from minik8s.scheduler.algorithm import Algorithm
from minik8s.scheduler.backend.cache import Cache
from minik8s.scheduler.backend.nominator import Nominator
from minik8s.scheduler.diagnosis import FitError
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.plugins.resources_fit import NodeResourcesFit

GPU = "example.com/gpu"
DISK = "ephemeral-storage"
UNITS = {"cpu": "m", "memory": "Mi", DISK: "Mi", GPU: "", "pods": ""}
#: Scores may be rounded in any way, so a node within this many points of the best is as good.
ROUNDING = 2

type Amounts = dict[str, int]


def quantities(amounts: Amounts) -> dict[str, str]:
    return {name: f"{amount}{UNITS[name]}" for name, amount in amounts.items()}


def words(amounts: Amounts) -> str:
    return " ".join(f"{name}={quantity}" for name, quantity in quantities(amounts).items()) or "nothing"


class Cluster:
    """The scheduler's cache, and beside it the check's own accounts of each node."""

    def __init__(self, story: Story) -> None:
        self.story = story
        self.cache = Cache()
        self.plugin = NodeResourcesFit()
        self.algorithm = Algorithm(self.cache, [self.plugin], Nominator(), rng=Random(story.seed))
        self.sizes: dict[str, Amounts] = {}
        self.pods: dict[str, list[Amounts]] = {}
        self._count = 0

    def node(self, name: str, size: Amounts, *running: Amounts) -> NodeInfo:
        self.story.say(f"{name} has {words(size)}" + "".join(f", and runs a pod with {words(r)}" for r in running))
        self.sizes[name] = {"pods": 110} | size
        self.pods[name] = list(running)
        status: v1.NodeStatus = {"allocatable": quantities(self.sizes[name])}
        node, _ = self.cache.set_node({"metadata": {"name": name}, "status": status})
        for requests in running:
            self.cache.assume(self.pod(requests), name)
        return node

    def pod(self, requests: Amounts) -> PodInfo:
        self._count += 1
        containers: list[v1.Container] = [{"name": "main", "resources": {"requests": quantities(requests)}}]
        return PodInfo({"metadata": {"name": "pod", "uid": str(self._count)}, "spec": {"containers": containers}})

    def _node(self, name: str) -> NodeInfo:
        node = self.cache.get(name)
        assert node is not None
        return node

    def filter(self, requests: Amounts, name: str) -> bool:
        """Require the right verdict on one node, and return whether the pod fits."""
        story = self.story
        size = Counter(self.sizes[name])
        used = sum(map(Counter, self.pods[name]), Counter(pods=len(self.pods[name])))
        needs = {**requests, "pods": 1}
        lacking = [resource for resource, amount in needs.items() if used[resource] + amount > size[resource]]
        node_filter = self.plugin.filter(self.pod(requests), self.cache)
        rejection = node_filter(self._node(name)) if node_filter else None
        if rejection is None:
            story.require(not lacking, f"The pod is said to fit on {name}, whose kubelet would refuse it.")
            return True
        said = f"{name} is rejected ({', '.join(rejection.reasons)})"
        story.require(lacking, f"{said}, but it has room for all that the pod requests.")
        story.require(len(rejection.reasons) == len(lacking), f"{said}, but it lacks {' and '.join(lacking)}.")
        for resource in lacking:
            is_named = any(resource.removesuffix("s") in reason.lower() for reason in rejection.reasons)
            story.require(is_named, f"{said}, which does not tell the user that it lacks {resource}.")
        if all(needs[resource] <= size[resource] for resource in lacking):
            story.require(rejection.resolvable, f"{said} as unresolvable, but preempting its pods would make room.")
        else:
            story.require(not rejection.resolvable, f"{said} as resolvable, so pods would be preempted for nothing.")
        return False

    def left_free(self, requests: Amounts, name: str) -> float:
        """Return the mean percentage of CPU and memory that the pod would leave free."""
        shares = [
            max(0, 1 - sum(pod.get(resource, default) for pod in [*self.pods[name], requests]) / total)
            for resource, default in (("cpu", 100), ("memory", 200))
            if (total := self.sizes[name].get(resource))
        ]
        return 100 * sum(shares) / len(shares) if shares else 0

    def schedule(self, requests: Amounts) -> None:
        """Let the scheduler place a pod, and require that it picks one of the best nodes."""
        story = self.story
        story.say(f"a pod requests {words(requests)}")
        feasible = [name for name in self.sizes if self.filter(requests, name)]
        pod = self.pod(requests)
        score = self.plugin.score(pod, self.cache, ())
        if not callable(score):
            story.fail(f"score returned {score!r}, where the scheduler needs a function of a node.")
        scores = {name: score(self._node(name)) for name in feasible}
        for name, points in scores.items():
            story.require(isinstance(points, int | float), f"The score of {name} is {points!r}, which is no number.")
            story.require(0 <= points <= 100, f"The score of {name} is {points:g}, which is not from 0 to 100.")
        try:
            chosen = self.algorithm.decide(pod).node.name
        except FitError:
            story.say("    it fits nowhere, and stays Pending")
            return
        story.say(f"    it goes to {chosen}; the scores are {', '.join(f'{n} {s:.4g}' for n, s in scores.items())}")
        free = {name: self.left_free(requests, name) for name in feasible}
        best = max(free, key=free.__getitem__)
        story.require(free[chosen] >= free[best] - ROUNDING, f"{best} would have been left with more of itself free.")
        story.require(
            abs(scores[chosen] - free[chosen]) <= ROUNDING,
            f"The node is right, but its score is not the {free[chosen]:.0f}% that it has left. "
            "The score is added to those of other plugins, so its size matters.",
        )
        self.cache.assume(pod, chosen)
        self.pods[chosen].append(requests)


def filter_one(story: Story, size: Amounts, running: list[Amounts], requests: Amounts) -> None:
    story.scene(f"a pod requests {words(requests)}")
    cluster = Cluster(story)
    cluster.node("node-1", size, *running)
    cluster.filter(requests, "node-1")


@case("A pod fits only where enough is left of everything that it requests.")
def filtering(story: Story) -> None:
    for resource in ("cpu", "memory", DISK, GPU):
        for requested in (3, 5, 4, 10, 11):
            filter_one(story, {resource: 10}, [{resource: 6}], {resource: requested})
    filter_one(story, {"cpu": 1000}, [], {GPU: 1})
    filter_one(story, {"cpu": 1000, "memory": 1000}, [{"cpu": 900}], {"cpu": 500, "memory": 2000})


@case("A pod that requests nothing needs only a free slot.")
def best_effort(story: Story) -> None:
    filter_one(story, {"pods": 2}, [{}], {})
    filter_one(story, {"pods": 2}, [{}, {}], {})
    filter_one(story, {"cpu": 150, "memory": 100}, [{}, {}], {"cpu": 150})
    for resource in ("cpu", "memory", DISK):
        filter_one(story, {resource: 1000}, [{resource: 1200}], {})


@case("A pod goes to the node that it leaves emptiest.")
def scoring(story: Story) -> None:
    small = {"cpu": 2000, "memory": 2000}
    large = {"cpu": 16000, "memory": 16000}
    for title, first, second in (
        ("one node is busy", (small, {"cpu": 1000, "memory": 1000}), (small,)),
        ("the nodes differ in size", (large, {"cpu": 12000, "memory": 12000}), (small,)),
        ("both nodes are empty", (small,), (large,)),
        ("memory is scarce", (small, {"cpu": 100, "memory": 1400}), (small, {"cpu": 400, "memory": 100})),
        ("CPU is scarce", (small, {"cpu": 1400, "memory": 100}), (small, {"cpu": 100, "memory": 400})),
    ):
        story.scene(title)
        cluster = Cluster(story)
        cluster.node("node-1", *first)
        cluster.node("node-2", *second)
        cluster.schedule({"cpu": 500, "memory": 500})


@case("Pods that request nothing are spread too, whatever the nodes have.")
def spreading(story: Story) -> None:
    for size in ({"cpu": 1000, "memory": 2000}, {"cpu": 150, "memory": 2000}, {"cpu": 1000}, {}):
        story.scene("two nodes are alike")
        cluster = Cluster(story)
        cluster.node("node-1", size)
        cluster.node("node-2", size)
        for _ in range(4):
            cluster.schedule({})


@case("30 random clusters fill up evenly, and no node is overbooked.", seeds=30)
def simulation(story: Story) -> None:
    random = Random(story.seed)
    cluster = Cluster(story)
    for number in range(1, 4):
        size = {"cpu": random.choice([1000, 2000, 8000]), "memory": random.choice([1024, 4096, 16384])}
        cluster.node(f"node-{number}", size | random.choice([{}, {GPU: 2}, {"pods": 4}]))
    choices = {"cpu": [0, 100, 500, 1500], "memory": [0, 128, 512, 2048], GPU: [0, 0, 0, 1]}
    for _ in range(20):
        cluster.schedule({name: amount for name, amounts in choices.items() if (amount := random.choice(amounts))})
