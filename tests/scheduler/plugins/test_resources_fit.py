"""NodeResourcesFit at its boundaries."""

import pytest

from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.plugins.resources_fit import NodeResourcesFit, insufficient_resources
from tests.scheduler.objects import Cluster, info, node

each_resource = pytest.mark.parametrize("resource", ["cpu", "memory", "ephemeral-storage", "example.com/gpu"])


@each_resource
@pytest.mark.parametrize(("amount", "resolvable"), [("3", []), ("4", [True]), ("5", [False])])
def test_a_pod_may_take_what_is_left_and_preempt_for_the_whole_node(resource, amount, resolvable):
    cluster = Cluster(node("a", **{resource: "4"}))
    cluster.run("busy", on="a", requests={resource: "1"})
    shortages = insufficient_resources(info("new", requests={resource: amount}).requests, cluster.cache.nodes[0])
    assert shortages == [(f"Insufficient {resource}", value) for value in resolvable]


def test_the_score_is_the_mean_share_that_stays_free():
    cluster = Cluster(node("a", cpu="10", memory="10Gi"))
    cluster.run("busy", on="a", requests={"cpu": "1", "memory": "2Gi"})
    score = NodeResourcesFit().score(info("new", requests={"cpu": "3", "memory": "6Gi"}), cluster.cache, ())
    assert score(cluster.cache.nodes[0]) == (60 + 20) / 2


@each_resource
def test_a_resize_requeues_only_pods_that_want_what_it_freed(resource):
    resized = ClusterEvent.FREED & ~ClusterEvent.POD_DELETE
    large = info("large", requests={resource: "2"})
    small = info("small", requests={resource: "1"})
    hint = NodeResourcesFit().hint
    assert hint(resized, small, large, small)
    assert not hint(resized, small, large, large)
    assert not hint(resized, info("best-effort"), large, small)
