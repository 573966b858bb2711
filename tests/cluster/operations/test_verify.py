"""What the verification of every operation waits for."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock

import pytest

from minik8s.apimachinery import meta
from minik8s.cluster import ClusterError, deadline
from minik8s.cluster.operations.phases import firstsync, replicas, verify
from minik8s.cluster.operations.phases.firstsync import Restarts
from minik8s.cluster.operations.phases.replicas import Replicas
from minik8s.cluster.operations.workflow import baselines
from minik8s.cluster.providers.interface import Row
from minik8s.cluster.state.spec import Spec
from tests.cluster.specs import stored_spec

WEB = "replicaset/web -n default"


def pod(name, container, *, ready=True, node="node-1", policy="Always"):
    owner = {"kind": "ReplicaSet", "name": "web", "controller": True}
    return {
        "metadata": {"name": name, "namespace": "default", "ownerReferences": [owner]},
        "spec": {"nodeName": node, "restartPolicy": policy},
        "status": {
            "conditions": [{"type": "Ready", "status": str(ready)}],
            "containerStatuses": [{"containerID": container, "state": {"running": {"startedAt": "then"}}}],
        },
    }


@pytest.mark.parametrize(
    ("after", "is_missing"),
    [
        ([pod("a", "3"), pod("replacement", "4")], False),
        ([pod("a", "3")], False),  # scaled down
        ([pod("a", "3"), pod("b", "2")], True),  # the status from before the restart
        ([pod("a", "3"), pod("b", "4", ready=False)], True),
        ([pod("a", "3"), pod("unscheduled", "", ready=False, node=None)], True),
    ],
)
def test_a_workload_has_returned_with_as_many_newly_ready_pods(after, is_missing):
    ran = [pod("a", "1"), pod("b", "2"), pod("job", "9", policy="Never")]
    before = replicas.expected(ran, ran)
    assert before["ready"] == {WEB: 2}
    assert bool(replicas.missing(before, after, {}, ["node-1"])) == is_missing


@pytest.mark.parametrize(
    ("after", "controller", "is_missing"),
    [
        pytest.param([], Replicas(1, 0), True, id="no pod"),
        pytest.param([], Replicas(0, 0), False, id="scaled to zero"),
        pytest.param([pod("moved", "2", node="other")], Replicas(1, 1), False, id="on another machine"),
        pytest.param([pod("a", "2")], Replicas(5, 1), False, id="scaled up"),
        pytest.param([pod("a", "2")], Replicas(1, 0), True, id="not yet counted"),
    ],
)
def test_the_controller_says_how_many_pods_are_wanted_and_available(after, controller, is_missing):
    before = replicas.expected([pod("a", "1")], [pod("a", "1")])
    assert bool(replicas.missing(before, after, {WEB: controller}, ["node-1"])) == is_missing


@pytest.mark.parametrize(
    ("spec", "status", "counts"),
    [
        ({"replicas": 3}, {"readyReplicas": 2, "availableReplicas": 1}, (3, 1)),
        ({"replicas": 3, "minReadySeconds": 600}, {"readyReplicas": 2}, (3, 2)),
        ({}, {"desiredNumberScheduled": 2, "numberAvailable": 1}, (2, 1)),
    ],
)
def test_each_kind_of_controller_is_read(spec, status, counts):
    assert Replicas.of({"spec": spec, "status": status}) == counts


def test_a_repetition_keeps_what_the_first_attempt_saw():
    first = {"ready": {WEB: 2}, "containers": ["1"], "conditions": {"node-1": []}}
    second = {"ready": {WEB: 1, "pod/new": 1}, "containers": ["2"], "conditions": {"node-1": ["NotReady"]}}
    assert baselines.merged(first, second) == first | {"ready": {WEB: 2, "pod/new": 1}, "containers": ["1", "2"]}
    del first["conditions"]  # as 0.5.0 wrote it
    assert baselines.merged(first, second)["conditions"] == second["conditions"]


def lease(holder="new", renewed=None):
    return {"metadata": {"name": "any"}, "spec": {"holderIdentity": holder, "renewTime": renewed or meta.now_micro()}}


async def await_components(rows, leases, restarts=Restarts()):
    """Wait while a cluster answers with each of ``rows`` and ``leases`` in turn. Return the Leases' names, and the notes."""
    cluster = SimpleNamespace(spec=Spec("demo"), components=SimpleNamespace(health=AsyncMock(side_effect=rows)))
    get = AsyncMock(side_effect=leases)
    progress = MagicMock()
    await firstsync.await_components(
        cluster, MagicMock(resource=lambda *_: SimpleNamespace(get=get)), restarts, progress
    )
    assert cluster.components.health.call_count == len(rows)
    return [call.args[0] for call in get.mock_calls], [call.args[0] for call in progress.note.mock_calls]


def row(name, health="ok", age=60.0):
    return Row(name, 1, "", health, 0, 0, age)


@pytest.mark.parametrize(
    ("component", "name"),
    [("scheduler", "kube-scheduler"), ("controllers-1", "kube-controller-manager"), ("kubelet-node-1", "node-1")],
)
async def test_a_restarted_component_must_be_ready_and_then_renew_its_lease(monkeypatch, component, name):
    monkeypatch.setattr(firstsync, "_POLL_INTERVAL", 0)
    monkeypatch.setattr(firstsync, "_LEASE_SLACK", 3600)
    rows = [[row(component), row("proxy-node-1", health)] for health in ("first-sync failed", "ok")]
    leases = [lease(renewed="2020-01-01T00:00:00Z"), lease(holder=""), lease()]
    assert await await_components(rows, leases) == ([name] * 3, [])


async def test_a_component_without_a_lease_is_named_as_not_checked(monkeypatch):
    monkeypatch.setattr(firstsync, "_LEASE_SLACK", -1)
    _, [note] = await await_components([[row("scheduler")]], [lease(holder="")])
    assert note.startswith("not checked whether scheduler has acted")


async def test_only_what_the_operation_restarted_can_fail_it(monkeypatch):
    monkeypatch.setattr(deadline, "STALL_TIMEOUT", -1)
    restarts = Restarts(since=1.0, excused=["ingress"])
    others = [row("scheduler", "paused", age=1e12), row("ingress", "down"), row("etcd-0", "down")]
    assert await await_components([others], [], restarts) == ([], [])
    with pytest.raises(ClusterError, match="mk8s logs proxy-node-1"):
        await await_components([[*others, row("proxy-node-1", "down")]], [], restarts)


@pytest.mark.parametrize("remains", [True, False])
def test_a_worker_says_what_it_could_not_check(monkeypatch, remains):
    client = MagicMock()
    resources = {"pods": SimpleNamespace(list=AsyncMock(return_value={"items": [pod("a", "2")] * remains}))}
    client.__aenter__.return_value.resource = lambda _, plural: resources[plural]
    monkeypatch.setattr(verify, "admin_client", lambda _: client)
    worker = SimpleNamespace(
        home=None, spec=stored_spec("demo", settings={"names": ["node-1"], "joined": {"server": ""}})
    )
    progress = MagicMock()
    assert verify.await_return(worker, replicas.expected([pod("a", "1")]), progress) == remains
    notes = "\n".join(call.args[0] for call in progress.note.mock_calls)
    assert "may not ask their controllers" in notes
    assert (f"mk8s why {WEB}" in notes) != remains


def await_return_with(monkeypatch, list_, before, progress):
    client = MagicMock()
    client.__aenter__.return_value.resource = lambda *_: SimpleNamespace(list=list_)
    monkeypatch.setattr(verify, "admin_client", lambda _: client)
    cluster = SimpleNamespace(home=None, spec=Spec("demo"))
    return verify.await_return(cluster, replicas.expected([before]), progress, timeout=0)


def test_the_missing_pod_of_a_custom_resource_is_not_called_verified(monkeypatch):
    evicted = pod("a", "1")
    evicted["metadata"]["ownerReferences"][0]["kind"] = "Database"
    progress = MagicMock()
    assert not await_return_with(monkeypatch, AsyncMock(return_value={"items": []}), evicted, progress)
    assert "mk8s why database/web -n default" in progress.note.call_args.args[0]


def test_a_list_that_keeps_failing_is_reported_instead_of_the_workloads(monkeypatch):
    with pytest.raises(ClusterError, match="cannot be checked: no answer within"):
        await_return_with(monkeypatch, AsyncMock(side_effect=TimeoutError), pod("a", "1"), MagicMock())
