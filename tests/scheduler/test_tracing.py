"""A trace reports the scheduler's decision, and has no part in it."""

import contextlib
import random

import pytest

from minik8s.componentbase.tracing.spans import Span
from minik8s.scheduler.framework.interface import Plugin
from minik8s.scheduler.plugins import default_plugins
from tests.scheduler.objects import Cluster, node


class Spans(list):
    closed = False
    record = list.append


class Dice(Plugin):
    name = "Dice"
    weight = 100

    def __init__(self, local, normalizes):
        self.local = local
        self.calls = []
        self._random = random.Random(7)
        if normalizes:
            self.normalize = lambda scores: [self._roll("normalize") for _ in scores]

    def _roll(self, caller):
        self.calls.append(caller)
        return self._random.randint(0, 100)

    def score(self, pod, cluster, feasible):
        self.calls.append("score")
        return lambda node: self._roll(node.name)


def schedule(plugin, *, traced):
    """Place twelve pods. Return their nodes and their Score spans."""
    spans = Spans()
    cluster = Cluster(node("a"), node("b"), node("c"), plugins=[*default_plugins(), plugin])
    with Span(spans, "Schedule", "", __name__, trace_id="1" * 32) if traced else contextlib.nullcontext():
        chosen = [cluster.place(f"p{i}") for i in range(12)]
    return chosen, [span for span in spans if span["name"] == "Score"]


@pytest.mark.parametrize("local", [False, True])
@pytest.mark.parametrize("normalizes", [False, True])
def test_a_trace_shows_the_scores_that_decided_and_calls_no_plugin(local, normalizes):
    watched, unwatched = Dice(local, normalizes), Dice(local, normalizes)
    chosen, spans = schedule(watched, traced=True)
    assert chosen == schedule(unwatched, traced=False)[0]
    assert watched.calls == unwatched.calls
    for name, span in zip(chosen, spans, strict=True):
        best, _, parts = span["attributes"]["scores"][0].partition(": ")
        total = sum(float(part.split()[1]) for part in parts.split(", "))
        assert best == name
        assert span["summary"].startswith(f"{name} {total:g}, ")


def test_a_plugin_that_rates_all_nodes_alike_is_named_and_not_normalized():
    class Spread(Plugin):
        name = "Spread"

        def score(self, pod, cluster, feasible):
            return lambda node: 5

        def normalize(self, scores):
            return [100 * (score - min(scores)) // (max(scores) - min(scores)) for score in scores]

    _, spans = schedule(Spread(), traced=True)
    assert "Spread" in spans[0]["attributes"]["equal for all nodes"]
