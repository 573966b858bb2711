import orjson
import pytest

from minik8s.api.nodeaffinity import matches
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.daemonset.backoff import FailedPodBackoff
from minik8s.controllers.daemonset.controller import _with_current_hash
from minik8s.controllers.daemonset.placement import make_pod, should_run, target_of, tolerations
from minik8s.controllers.daemonset.plan import reconcile
from minik8s.controllers.util.history import make
from tests.controllers.daemonsets import daemon, daemon_set, nodes, taint
from tests.controllers.objects import NOW, node, template


def test_every_node_without_a_pod_gets_one() -> None:
    plan = reconcile(daemon_set(), nodes(3), [daemon("n1")], "new", NOW)
    assert plan.create == ["n0", "n2"]
    assert plan.status["desiredNumberScheduled"] == 3
    assert plan.status["currentNumberScheduled"] == 1


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        (node(), (True, True)),
        (node(taints=[taint("NoSchedule")]), (False, True)),
        (node(taints=[taint("NoExecute")]), (False, False)),
        (node(taints=[taint("PreferNoSchedule")]), (True, True)),
        (node(taints=[taint("NoExecute", "node.kubernetes.io/unreachable")]), (True, True)),
        (node(unschedulable=True, taints=[taint("NoSchedule", "node.kubernetes.io/unschedulable")]), (True, True)),
    ],
)
def test_taints_decide_where_a_daemon_starts_and_where_it_may_stay(found: Object, expected: tuple[bool, bool]) -> None:
    assert should_run(daemon_set(), found) == expected


def test_selectors_and_affinity_choose_nodes() -> None:
    fast = node()
    fast["metadata"]["labels"] = {"disk": "fast"}
    assert matches({"nodeSelector": {"disk": "fast"}}, fast)
    assert not matches({"nodeSelector": {"disk": "slow"}}, fast)

    def required(*terms: Object) -> Object:
        chosen = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": list(terms)}}
        return {"affinity": {"nodeAffinity": chosen}}

    expression = {"key": "disk", "operator": "In", "values": ["fast"]}
    name = {"key": "metadata.name", "operator": "In", "values": ["node-1"]}
    assert matches(required({"matchExpressions": [expression], "matchFields": [name]}), fast)
    assert not matches(required({"matchExpressions": [{**expression, "operator": "NotIn"}]}), fast)
    assert not matches(required({}), fast), "an empty term chooses nothing"
    assert matches(required({}, {"matchFields": [name]}), fast), "one term of several is enough"


def test_a_revision_holds_its_template_as_go_writes_it() -> None:
    """kubectl compares bytes to tell whether a DaemonSet is at that revision already."""
    data = orjson.dumps(make(daemon_set(), 1, None)["data"])
    assert data.startswith(b'{"spec":{"template":{"$patch":"replace","metadata":')
    assert data == orjson.dumps(orjson.loads(data), option=orjson.OPT_SORT_KEYS)


def test_a_revision_has_the_label_of_its_pods() -> None:
    owner = daemon_set()
    revision = make(owner, 1, None)
    (suffix,) = {v for k, v in meta.labels(revision).items() if k != "app"}
    assert meta.labels(revision) == {"app": "agent", "controller-revision-hash": suffix}
    assert meta.labels(make_pod(owner, revision, "n"))["controller-revision-hash"] == suffix
    assert meta.name(revision) == f"agent-{suffix}"


def test_daemon_pod_is_pinned_to_its_node_and_gets_default_tolerations() -> None:
    revision = {  # as earlier versions wrote it
        "metadata": {"labels": {"controller.kubernetes.io/hash": "h"}},
        "data": {"spec": {"template": {**template(), "$patch": "replace"}}},
    }
    made = make_pod(daemon_set(), revision, "n7")
    assert target_of(made) == "n7"
    assert meta.labels(made)["controller-revision-hash"] == "h"
    assert {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute"} in made["spec"][
        "tolerations"
    ]


def test_misscheduled_pods_and_the_younger_of_duplicates_are_deleted() -> None:
    world = nodes(2)
    world[0]["spec"]["taints"] = [taint("NoExecute")]
    older, younger = daemon("n1", age=100), daemon("n1", age=10)
    younger["metadata"]["name"] = "younger"
    plan = reconcile(daemon_set(), world, [daemon("n0"), older, younger], "new", NOW)
    assert {meta.name(p) for p in plan.delete} == {"agent-n0-new", "younger"}


def test_failed_daemon_pod_is_deleted_and_reported() -> None:
    plan = reconcile(daemon_set(), nodes(1), [daemon("n0", phase="Failed", ready=False)], "new", NOW)
    assert len(plan.delete) == len(plan.failed) == 1
    assert plan.create == []


def test_rolling_update_respects_max_unavailable() -> None:
    own = [daemon(f"n{n}", "old") for n in range(5)]
    assert len(reconcile(daemon_set(), nodes(5), own, "new", NOW).delete) == 1
    rolling = {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": "50%"}}}
    assert len(reconcile(daemon_set(**rolling), nodes(5), own, "new", NOW).delete) == 3
    own[0] = daemon("n0", "new", ready=False)
    assert reconcile(daemon_set(), nodes(5), own, "new", NOW).delete == []


def test_unavailable_old_pod_is_replaced_regardless_of_max_unavailable() -> None:
    own = [daemon("n0", "old", ready=False), daemon("n1", "old")]
    plan = reconcile(daemon_set(), nodes(2), own, "new", NOW)
    assert [meta.name(p) for p in plan.delete] == ["agent-n0-old"]


def test_on_delete_leaves_old_pods_alone() -> None:
    own = [daemon("n0", "old")]
    plan = reconcile(daemon_set(updateStrategy={"type": "OnDelete"}), nodes(1), own, "new", NOW)
    assert plan.delete == []
    assert "updatedNumberScheduled" not in plan.status


def test_with_surge_the_new_pod_comes_before_the_old_one_goes() -> None:
    rolling = {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}}
    old = [daemon("n0", "old"), daemon("n1", "old")]
    plan = reconcile(daemon_set(**rolling), nodes(2), old, "new", NOW)
    assert (plan.create, plan.delete) == (["n0"], [])
    both = [*old, daemon("n0", "new", age=1)]
    plan = reconcile(daemon_set(**rolling), nodes(2), both, "new", NOW)
    assert [meta.name(p) for p in plan.delete] == ["agent-n0-old"]


def test_pods_that_keep_failing_are_replaced_ever_more_slowly() -> None:
    backoff, now, waits = FailedPodBackoff(), NOW, []
    for _ in range(12):
        assert backoff.wait("node", now) == 0
        waits.append(backoff.wait("node", now))
        now += waits[-1]
    assert waits == [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900]
    assert backoff.wait("other", now) == backoff.wait("node", now + 3600) == 0
    assert backoff.wait("node", now + 3600) == 1


def test_a_timed_toleration_does_not_evict_a_daemon_from_an_unhealthy_node() -> None:
    forever = {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute"}
    other = {**forever, "key": "gpu", "tolerationSeconds": 5}
    found = tolerations({"tolerations": [{**forever, "tolerationSeconds": 300}, other]})
    assert found[:2] == [forever, other]
    assert [each for each in found if each["key"] == forever["key"]] == [forever]


def test_a_failed_pod_does_not_hold_up_the_update_of_other_nodes() -> None:
    owner = daemon_set(updateStrategy={"rollingUpdate": {"maxUnavailable": 2}})
    failed, outdated = daemon("n0", "old", phase="Failed", ready=False), daemon("n1", "old")
    plan = reconcile(owner, nodes(3), [failed, outdated, daemon("n2", "old")], "new", NOW)
    assert plan.delete == [failed, outdated]


@pytest.mark.parametrize(("generation", "expected"), [("2", "new"), ("1", "old")])
def test_a_pod_with_the_template_generation_of_its_set_counts_as_updated(generation, expected):
    owner = {"metadata": {"annotations": {"deprecated.daemonset.template.generation": "2"}}, "spec": {"template": {}}}
    adopted = {"metadata": {"labels": {"controller-revision-hash": "old", "pod-template-generation": generation}}}
    [counted] = _with_current_hash(owner, [], [adopted], "new")
    assert counted["metadata"]["labels"]["controller-revision-hash"] == expected
