import collections

import pytest

from minik8s.scheduler.algorithm import num_feasible_nodes_to_find
from minik8s.scheduler.diagnosis import FitError
from tests.scheduler.objects import Cluster, info, node


def test_a_pod_goes_to_the_emptier_node() -> None:
    cluster = Cluster(node("a"), node("b"))
    cluster.run("busy", on="a", requests={"cpu": "2", "memory": "4Gi"})
    assert cluster.place("new", requests={"cpu": "100m", "memory": "100Mi"}) == "b"


def test_equally_good_nodes_are_chosen_at_random() -> None:
    chosen = collections.Counter(Cluster(node("a"), node("b"), node("c"), seed=seed).place("p") for seed in range(60))
    assert set(chosen) == {"a", "b", "c"}


def test_replicas_fill_nodes_evenly_and_exactly() -> None:
    cluster = Cluster(*(node(f"n{i}", cpu="1") for i in range(4)))
    places = collections.Counter(cluster.place(f"p{i}", requests={"cpu": "250m"}) for i in range(16))
    assert places == {"n0": 4, "n1": 4, "n2": 4, "n3": 4}
    assert str(cluster.refusal(requests={"cpu": "250m"})) == "0/4 nodes are available: 4 Insufficient cpu."


def test_cached_node_result_is_invalidated_when_the_node_changes() -> None:
    cluster = Cluster(node("a", cpu="1"))
    asked = {"requests": {"cpu": "1"}}
    assert cluster.place("first", **asked) == "a"
    assert cluster.refusal(**asked).rejections["a"].reasons == ("Insufficient cpu",)
    cluster.cache.forget("uid-first")
    assert cluster.place("second", **asked) == "a"
    cluster.cache.set_node(node("a", cpu="2"))
    assert cluster.place("third", **asked) == "a"


def test_empty_cluster_reports_no_nodes_available() -> None:
    assert str(Cluster().refusal()) == "no nodes available to schedule pods"


def test_fit_error_counts_every_rejection_reason() -> None:
    tainted = [{"key": "disk", "value": "broken", "effect": "NoSchedule"}]
    cluster = Cluster(
        node("a", cpu="1"), node("b", cpu="1", memory="1Mi"), node("c", taints=tainted), node("d", unschedulable=True)
    )
    failure = cluster.refusal(requests={"cpu": "2", "memory": "1Gi"})
    assert str(failure) == (
        "0/4 nodes are available: 1 Insufficient memory, 1 node(s) had untolerated taint(s), "
        "1 node(s) were unschedulable, 2 Insufficient cpu."
    )
    assert failure.plugins == {"NodeResourcesFit", "TaintToleration", "NodeUnschedulable"}


def test_affinity_to_node_names_filters_only_those_nodes() -> None:
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["b"]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    cluster = Cluster(node("a"), node("b", cpu="1"))
    assert cluster.place("daemon", affinity=affinity, requests={"cpu": "1"}) == "b"
    assert str(cluster.refusal(affinity=affinity, requests={"cpu": "1"})) == (
        "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn't satisfy plugin(s) [NodeAffinity]."
    )


def test_conflicting_node_affinity_terms_are_reported() -> None:
    fields = [{"key": "metadata.name", "operator": "In", "values": [name]} for name in ("a", "b")]
    term = {"matchFields": fields}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    failure = Cluster(node("a"), node("b")).refusal(affinity=affinity)
    assert str(failure) == "0/2 nodes are available: pod affinity terms conflict."
    assert failure.plugins == {"NodeAffinity"}


@pytest.mark.parametrize(("total", "wanted"), [(1, 1), (99, 99), (100, 100), (1000, 420), (5000, 500), (10000, 500)])
def test_only_a_percentage_of_a_large_clusters_nodes_is_searched(total: int, wanted: int) -> None:
    assert num_feasible_nodes_to_find(total) == wanted


def test_node_search_resumes_where_the_last_one_stopped() -> None:
    cluster = Cluster(*(node(f"n{i}") for i in range(300)))
    enough = num_feasible_nodes_to_find(300)
    first, second = (int(cluster.place(f"p{i}").removeprefix("n")) for i in range(2))
    assert first < enough <= second < 2 * enough


def test_node_order_interleaves_zones() -> None:
    def labels(zone: str) -> dict[str, str]:
        return {"topology.kubernetes.io/zone": zone}

    nodes = [*(node(f"a{i}", labels=labels("a")) for i in range(3)), node("b0", labels=labels("b"))]
    assert [n.name for n in Cluster(*nodes).cache.nodes] == ["a0", "b0", "a1", "a2"]


def test_room_is_kept_for_a_nominated_pod_against_lower_priorities_only() -> None:
    cluster = Cluster(node("a", cpu="1"))
    waiting = info("waiting", requests={"cpu": "1"}, priority=100)
    cluster.nominator.nominate(waiting, "a")
    assert cluster.refusal("low", requests={"cpu": "1"}, priority=10).rejections["a"].reasons == ("Insufficient cpu",)
    assert cluster.algorithm.decide(info("high", requests={"cpu": "1"}, priority=1000)).node.name == "a"
    assert cluster.algorithm.decide(waiting).node.name == "a"


def test_nominated_pod_is_scheduled_to_its_nominated_node() -> None:
    cluster = Cluster(node("a"), node("b"), node("c"))
    cluster.run("busy", on="b", requests={"cpu": "3"})
    waiting = info("waiting", requests={"cpu": "1"}, priority=1)
    cluster.nominator.nominate(waiting, "b")
    assert cluster.algorithm.decide(waiting).node.name == "b"


def test_long_fit_error_is_truncated_to_the_event_message_limit() -> None:
    failure = Cluster(node("a")).refusal(requests={f"example.com/{'x' * 50}{i}": "1" for i in range(40)})
    assert len(str(failure)) == 1024
    assert str(failure).endswith(" ...")


def test_fit_error_includes_the_preemption_outcome() -> None:
    failure = FitError(1, Cluster(node("a", cpu="1")).refusal(requests={"cpu": "2"}).rejections)
    failure.post_filter = "preemption: not eligible due to preemptionPolicy=Never."
    assert str(failure) == (
        "0/1 nodes are available: 1 Insufficient cpu. preemption: not eligible due to preemptionPolicy=Never."
    )


def test_pod_shape_ignores_fields_that_do_not_affect_node_fit() -> None:
    one, other = info("one", labels={"a": "b"}, priority=3), info("other", namespace="elsewhere")
    assert one.shape == other.shape
    assert info("bigger", requests={"cpu": "1"}).shape != one.shape


def test_a_result_counts_the_evaluated_and_the_feasible_nodes():
    result = Cluster(node("a"), node("b"), node("c", unschedulable=True)).algorithm.decide(info("p"))
    assert (result.evaluated, result.feasible) == (3, 2)


def test_least_allocated_scores_what_is_free_once_the_pod_is_placed():
    cluster = Cluster(node("a", cpu="10", memory="10Gi"))
    cluster.run("running", on="a", requests={"cpu": "1", "memory": "2Gi"})
    [fit] = [plugin for plugin in cluster.plugins if plugin.name == "NodeResourcesFit"]
    score = fit.score(info("p", requests={"cpu": "3", "memory": "4Gi"}), cluster.cache, ())
    assert score(cluster.cache.get("a")) == (60 + 40) / 2


def test_the_result_counts_rejected_nodes_as_evaluated():
    result = Cluster(node("a"), node("b"), node("c", unschedulable=True)).algorithm.decide(info("new"))
    assert (result.evaluated, result.feasible) == (3, 2)
