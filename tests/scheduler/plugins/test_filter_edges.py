"""Filters at their boundaries: exact fits, several conditions at once, and nodes that a rule does not count."""

import pytest

from minik8s.scheduler.diagnosis import FitError
from minik8s.scheduler.framework.pod import PodInfo
from tests.scheduler.objects import Cluster, info, node, pod
from tests.scheduler.plugins.affinity import ZONE, expression, name_is, require

WEB = {"app": "web"}
TAINT = {"key": "dedicated", "effect": "NoSchedule"}


def feasible(cluster, **spec):
    """Return the nodes that fit. The scheduling cycle counts incrementally and preemption directly: they must agree."""
    try:
        found = {candidate.name for candidate in cluster.algorithm.feasible(info("asking", **spec))}
    except FitError:
        found = set()
    assert found == cluster.feasible(**spec)
    return found


@pytest.mark.parametrize("resource", ["cpu", "memory", "ephemeral-storage", "example.com/gpu"])
@pytest.mark.parametrize(("wanted", "resolvable"), [(4, None), (5, True), (10, True), (11, False)])
def test_a_request_must_fit_beside_running_pods_and_preemption_helps_up_to_allocatable(resource, wanted, resolvable):
    cluster = Cluster(node("a", **{resource: "10"}))
    cluster.run("there", on="a", requests={resource: "6"})
    requests = {resource: str(wanted)}
    if resolvable is None:
        assert feasible(cluster, requests=requests) == {"a"}
    else:
        rejection = cluster.refusal(requests=requests).rejections["a"]
        assert (rejection.reasons, rejection.resolvable) == ((f"Insufficient {resource}",), resolvable)


@pytest.mark.parametrize("resource", ["cpu", "memory", "ephemeral-storage"])
def test_an_overcommitted_resource_does_not_stop_a_pod_that_requests_none(resource):
    cluster = Cluster(node("a", **{resource: "1"}))
    cluster.run("there", on="a", requests={resource: "2"})
    assert feasible(cluster) == {"a"}


def test_preemption_helps_only_if_it_can_resolve_every_shortage():
    cluster = Cluster(node("a", pods="1"))
    assert cluster.place("there") == "a"
    assert cluster.refusal().rejections["a"].resolvable
    assert not cluster.refusal(requests={"cpu": "5"}).rejections["a"].resolvable


def terms(*found):
    return {"affinity": require(nodeSelectorTerms=list(found))}


SSD = {"key": "disk", "operator": "In", "values": ["ssd"]}
LARGE = {"key": "cores", "operator": "Gt", "values": ["8"]}


@pytest.mark.parametrize(
    ("spec", "fits"),
    [
        ({"nodeSelector": {"disk": "ssd", "cores": "16"}}, "a"),
        (terms({"matchExpressions": [SSD, LARGE]}), "a"),
        (terms({"matchExpressions": [SSD], "matchFields": [name_is("NotIn", "a")]}), "b"),
        (terms({"matchFields": [name_is("In", "a"), name_is("In", "b")]}), ""),
        (terms({"matchFields": [name_is("In", "a")]}, {"matchFields": [name_is("In", "c")]}), "ac"),
        (terms({"matchFields": [name_is("In", "c")]}, {"matchExpressions": [LARGE]}), "ac"),
        ({"affinity": require(**expression("cores", "Lt", "16"))}, "b"),
        ({"affinity": require(**expression("cores", "Gt", "many"))}, ""),
        ({"affinity": require(**expression("cores", "Lt", "many"))}, ""),
        ({"node_name": "b"}, "b"),
    ],
)
def test_node_selection(spec, fits):
    cluster = Cluster(
        node("a", labels={"disk": "ssd", "cores": "16"}),
        node("b", labels={"disk": "ssd", "cores": "8"}),
        node("c", labels={"cores": "many"}),
    )
    assert feasible(cluster, **spec) == set(fits)


def zones(**c):
    """Three nodes in a zone each, and one in none. ``c`` are options for the third."""
    a, b = (node(name, labels={ZONE: name, "pool": "main"}) for name in "ab")
    return Cluster(a, b, node("c", labels={ZONE: "c"}, **c), node("d"))


def term(labels, key=ZONE, **more):
    return {"topologyKey": key, "labelSelector": {"matchLabels": labels}, **more}


def required(kind, *found):
    return {kind: {"requiredDuringSchedulingIgnoredDuringExecution": list(found)}}


def test_the_first_pod_of_a_group_must_match_all_its_terms_and_needs_the_topology_label():
    assert feasible(zones(), labels=WEB, affinity=required("podAffinity", term(WEB))) == set("abc")
    assert feasible(zones(), labels=WEB, affinity=required("podAffinity", term(WEB), term({"tier": "db"}))) == set()


def test_one_existing_pod_must_match_all_affinity_terms():
    cluster = zones()
    for name in "ad":
        cluster.run(f"both-{name}", on=name, labels={**WEB, "tier": "db"})
        cluster.run(f"other-{name}", on=name)
    cluster.run("web", on="b", labels=WEB)
    cluster.run("db", on="b", labels={"tier": "db"})
    assert feasible(cluster, affinity=required("podAffinity", term(WEB), term({"tier": "db"}))) == {"a"}


def test_an_existing_pod_repels_only_matching_pods_and_only_from_its_own_domain():
    cluster = zones()
    for name in "ad":
        cluster.run(f"alone-{name}", on=name, affinity=required("podAntiAffinity", term(WEB)))
    assert feasible(cluster, labels=WEB) == set("bcd")
    assert feasible(cluster, labels={"app": "db"}) == set("abcd")


@pytest.mark.parametrize(
    ("more", "fits"),
    [
        ({}, "bcd"),
        ({"namespaces": ["other"]}, "acd"),
        ({"namespaceSelector": {}}, "cd"),
        ({"namespaceSelector": {"matchLabels": {"team": "x"}}}, "abcd"),
        ({"labelSelector": None}, "abcd"),
    ],
)
def test_anti_affinity_counts_only_pods_of_the_terms_namespaces(more, fits):
    cluster = zones()
    cluster.run("ours", on="a", labels=WEB)
    cluster.run("theirs", on="b", labels=WEB, namespace="other")
    assert feasible(cluster, affinity=required("podAntiAffinity", term(WEB, **more))) == set(fits)


def spread(labels=WEB, **more):
    constraint = {**term(WEB), "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", **more}
    return {"labels": labels, "topologySpreadConstraints": [constraint]}


def test_spread_counts_only_the_domains_that_its_policies_include():
    cluster = zones(taints=[TAINT])
    for name in "ab":
        cluster.run(f"web-{name}", on=name, labels=WEB)
    main = {"nodeSelector": {"pool": "main"}}
    tolerant = {"tolerations": [{"key": "dedicated", "operator": "Exists"}]}
    # One cluster for all cases: the counts that it caches for one policy must not serve another.
    assert feasible(cluster, **spread()) == set()
    assert feasible(cluster, **spread(), **main) == set("ab")
    assert feasible(cluster, **spread(nodeAffinityPolicy="Ignore"), **main) == set()
    assert feasible(cluster, **spread(nodeTaintsPolicy="Honor")) == set("ab")
    assert feasible(cluster, **spread(nodeTaintsPolicy="Honor"), **tolerant) == {"c"}
    cluster.run("second", on="a", labels=WEB)
    assert feasible(cluster, **spread(), **main) == {"b"}


@pytest.mark.parametrize(
    ("spec", "fits"),
    [
        (spread(), "bc"),
        (spread(maxSkew=2), "abc"),
        (spread(labels={"app": "db"}), "abc"),
        (spread(minDomains=3), "bc"),
        (spread(minDomains=4), ""),
        (spread(whenUnsatisfiable="ScheduleAnyway"), "abcd"),
        (spread(labels={**WEB, "version": "2"}, matchLabelKeys=["version"]), "abc"),
        (spread(matchLabelKeys=["version"]), "bc"),
    ],
)
def test_skew_is_measured_against_the_emptiest_domain(spec, fits):
    cluster = zones()
    for number, name in enumerate("aabc"):
        cluster.run(f"web-{number}", on=name, labels=WEB)
    assert feasible(cluster, **spec) == set(fits)


def test_a_pod_with_affinity_to_its_own_group_joins_it_even_while_it_terminates():
    cluster = zones()
    first = pod("first", node_name="a", labels=WEB)
    first["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    cluster.cache.set_pod(PodInfo(first))
    assert feasible(cluster, labels=WEB, affinity=required("podAffinity", term(WEB))) == {"a"}


def test_spread_ignores_nodes_that_lack_the_label_of_another_constraint():
    cluster = zones()
    for name in "ab":
        cluster.run(f"web-{name}", on=name, labels=WEB)
    spec = spread()
    spec["topologySpreadConstraints"] += spread(topologyKey="pool")["topologySpreadConstraints"]
    assert feasible(cluster, **spec) == set("ab")


def test_a_prefer_no_schedule_taint_excludes_no_node():
    assert feasible(zones(taints=[{**TAINT, "effect": "PreferNoSchedule"}])) == set("abcd")
