"""Which workloads a restore, or a switch of kubelets, waits for."""

import json
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock

import pytest

from minik8s.cluster import ClusterError, deadline
from minik8s.cluster.operations.lifecycle import down, restored
from minik8s.cluster.operations.lifecycle.up import phases
from minik8s.cluster.operations.phases import kubeletswitch, reconfiguration, verify
from minik8s.cluster.operations.workflow import baselines, runner
from minik8s.cluster.operations.workflow.journal import UPGRADE, Journal, journal_of_up, unfinished
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.cluster.specs import stored_spec

QUIET = Progress(quiet=True)
POD = "/registry/pods/shop/web-1"
BEFORE, STARTED, LATER = (f"2027-01-01T00:0{minute}:00Z" for minute in range(3))


def pod(container="old", *, node="node-1", exit_code=None, ready_changed=LATER):
    is_running = exit_code is None
    state = {"running" if is_running else "terminated": {"startedAt": STARTED, "exitCode": exit_code}}
    owner = {"kind": "ReplicaSet", "name": "web", "controller": True}
    return {
        "metadata": {"name": "web-1", "namespace": "shop", "ownerReferences": [owner]},
        "spec": {"nodeName": node},
        "status": {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": str(is_running), "lastTransitionTime": ready_changed}],
            "containerStatuses": [{"containerID": container, "state": state}],
        },
    }


def node(**conditions):
    listed = [{"type": name, "status": str(status)} for name, status in ({"Ready": True} | conditions).items()]
    return {"metadata": {"name": "node-1"}, "status": {"conditions": listed}}


def controller(replicas):
    return {
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"replicas": replicas},
        "status": {"availableReplicas": replicas},
    }


@pytest.fixture
def home(tmp_path):
    home = Home("demo", tmp_path)
    home.create()
    return home


@pytest.fixture
def items(monkeypatch):
    """The objects that the API lists, by resource."""
    items = {"nodes": [node()]}
    client = MagicMock()
    client.__aenter__.return_value.resource = lambda _, plural: SimpleNamespace(
        list=AsyncMock(return_value={"items": items.get(plural, [])}),
        get=AsyncMock(side_effect=lambda _: items[plural][0]),
    )
    monkeypatch.setattr(verify, "admin_client", lambda _: client)
    cluster = MagicMock()
    cluster.spec = Spec("demo")
    for module in (verify, restored, kubeletswitch):
        monkeypatch.setattr(module, "provider_of", lambda _: cluster)
    monkeypatch.setattr(verify, "probe_nodes", MagicMock())
    monkeypatch.setattr(deadline, "STALL_TIMEOUT", -1)
    return items


@pytest.mark.parametrize(
    ("saved", "present", "replicas", "is_missing"),
    [
        pytest.param(pod(), [pod("new", node="node-2")], 1, False, id="replaced on another node"),
        pytest.param(pod(), [pod()], 1, True, id="ready only by its saved status"),
        pytest.param(pod(), [], 1, True, id="never created"),
        pytest.param(pod(), [], 0, False, id="scaled down since"),
        pytest.param(pod(node="far"), [], 1, False, id="on another machine"),
        pytest.param(pod(exit_code=2), [], 1, True, id="ready until down stopped it"),
        pytest.param(pod("sick", exit_code=0), [], 1, False, id="not ready before down"),
    ],
)
def test_the_first_start_names_what_did_not_return(home, items, saved, present, replicas, is_missing):
    items.update(pods=present, replicasets=[controller(replicas)])
    home.node("node-1").mkdir(parents=True)
    home.ready_containers("node-1").write_text("old\nanother")
    restored.record({POD: json.dumps(saved).encode(), "/registry/pods/shop/corrupt": b"{"}, Spec("demo"), home)

    if is_missing:
        with pytest.raises(ClusterError, match="mk8s why replicaset/web -n shop"):
            restored.verify_recorded(home, QUIET)
    else:
        restored.verify_recorded(home, QUIET)
    assert home.unverified_restore.exists() == is_missing


@pytest.mark.parametrize(
    ("saved", "is_named"),
    [(pod(exit_code=143), True), (pod(exit_code=143, ready_changed=BEFORE), False), (pod(exit_code=1), False)],
)
def test_a_backup_without_a_record_of_readiness_gets_a_warning_and_no_error(home, items, saved, is_named):
    items["replicasets"] = [controller(1)]
    restored.record({POD: json.dumps(saved).encode()}, Spec("demo"), home)
    restored.verify_recorded(home, progress := MagicMock())
    assert any("mk8s why replicaset/web" in call.args[0] for call in progress.note.mock_calls) == is_named
    assert not home.unverified_restore.exists()


@pytest.mark.parametrize("was_under_pressure", [False, True])
def test_ready_workloads_do_not_count_on_a_node_that_has_come_under_pressure(home, items, was_under_pressure):
    items.update(pods=[pod()], nodes=[node(MemoryPressure=was_under_pressure)])
    phase = verify.workloads(journal_of_up(home), QUIET, restarts_pods=False)
    phase.check()
    items["nodes"] = [node(MemoryPressure=True)]
    if was_under_pressure:
        phase.run()
    else:
        with pytest.raises(ClusterError, match="node-1 has MemoryPressure now"):
            phase.run()


def test_a_restored_node_must_gain_no_condition(home, items):
    saved = {POD: json.dumps(pod()).encode(), "/registry/minions/node-1": json.dumps(node()).encode()}
    restored.record(saved, Spec("demo"), home)
    items.update(pods=[pod("new")], nodes=[node(Ready=False)])
    with pytest.raises(ClusterError, match="node-1 reports NotReady"):
        restored.verify_recorded(home, QUIET)


def test_restoring_one_key_keeps_the_record_of_an_unverified_restore(home, items):
    restored.record({POD: json.dumps(pod()).encode()}, Spec("demo"), home)
    key = "/registry/configmaps/shop/other"
    restored.record({key: b"{}"}, Spec("demo"), home, [key])
    items["replicasets"] = [controller(1)]
    with pytest.raises(ClusterError, match="mk8s why replicaset/web"):
        restored.verify_recorded(home, QUIET)


def test_a_missing_workload_outlasts_ctrl_c_fails_once_and_is_named_until_it_is_deleted(home, items, monkeypatch):
    items["replicasets"] = [controller(1)]
    restored.record({POD: json.dumps(pod()).encode()}, Spec("demo"), home)
    with monkeypatch.context() as patch:
        patch.setattr(verify, "admin_client", MagicMock(side_effect=KeyboardInterrupt))
        with pytest.raises(KeyboardInterrupt):
            restored.verify_recorded(home, QUIET)
    with pytest.raises(ClusterError):
        restored.verify_recorded(home, QUIET)

    monkeypatch.setattr(verify, "_RECHECK_TIMEOUT", -1)
    progress = MagicMock()
    restored.verify_recorded(home, progress)
    assert "mk8s why replicaset/web" in progress.note.call_args.args[0]

    items.clear()
    restored.verify_recorded(home, QUIET)
    assert not home.unverified_restore.exists()


def operate(home, *phases):
    """Run an irreversible operation that ends with the verification, and return what it says."""
    progress = MagicMock()
    journal = Journal(home, "test", "mk8s again")
    runner.run([*phases, verify.workloads(journal, progress, restarts_pods=False)], journal, progress)
    return str(progress.mock_calls)


def said_by_up(home):
    progress = MagicMock()
    runner.run(phases.after_restore(home, progress), journal_of_up(home), progress)
    return str(progress.mock_calls)


@pytest.mark.parametrize("is_interrupted", [False, True])
@pytest.mark.parametrize("end", [{"pods": [pod("new")]}, {"replicasets": []}, {"replicasets": [controller(0)]}])
def test_a_workload_that_an_operation_lost_is_named_until_it_is_ready_or_unwanted(
    home, items, monkeypatch, is_interrupted, end
):
    monkeypatch.setattr(verify, "_RECHECK_TIMEOUT", -1)
    items.update(pods=[pod()], replicasets=[controller(1)])
    phases = [runner.Phase("lose", "", lambda: items.update(pods=[]))]
    if is_interrupted:
        phases.append(
            runner.Phase("look", "", MagicMock(side_effect=KeyboardInterrupt), undo=runner.Undo.NOT_JOURNALLED)
        )
    with pytest.raises(KeyboardInterrupt if is_interrupted else ClusterError) as raised:
        operate(home, *phases)
    assert "mk8s again" not in str(raised.value)
    assert not unfinished(home)

    for said in (operate(home), said_by_up(home), operate(home)):
        assert "mk8s why replicaset/web -n shop" in said
        assert "ready again" not in said

    items.update(end)
    assert "are ready or deleted" in said_by_up(home)
    assert not home.unverified_workloads.exists()


def undo_it(home, journal, phases):
    with pytest.raises(ClusterError, match="the changes were undone"):
        runner.run([replace(phases[0], undo=lambda: None), phases[1]], journal, QUIET)


def kill(journal, phases):
    phases[1].check()
    journal.begin("lose")
    phases[0].run()


def kill_and_stop(home, journal, phases):
    kill(journal, phases)
    stored_spec("demo", bridged=False).save(home)
    inventory.record_location(home)
    down.take_down(home, QUIET, purge=False)


def kill_and_repeat_without_verification(home, journal, phases):
    """As ``up`` does, if it finds the cluster stopped or the settings saved."""
    kill(journal, phases)
    runner.run([runner.Phase("start", "", lambda: None)], Journal(home, UPGRADE, ""), QUIET)


def kill_and_commit(home, journal, phases):
    kill(journal, phases)
    repetition = Journal(home, UPGRADE, "")
    runner.run([runner.Phase("publish", "", lambda: repetition.commit("publish"))], repetition, QUIET)


@pytest.mark.parametrize("end", [undo_it, kill_and_stop, kill_and_repeat_without_verification, kill_and_commit])
@pytest.mark.parametrize("verification", [verify.workloads, partial(kubeletswitch.verification, ["node-1"])])
def test_no_end_of_a_journal_loses_its_unverified_record(home, items, monkeypatch, verification, end):
    monkeypatch.setattr(verify, "_RECHECK_TIMEOUT", -1)
    items.update(pods=[pod()], replicasets=[controller(1)])
    journal = Journal(home, UPGRADE, "mk8s again")
    end(home, journal, [runner.Phase("lose", "", lambda: items.update(pods=[])), verification(journal, QUIET)])
    assert not unfinished(home)
    assert "mk8s why replicaset/web -n shop" in said_by_up(home)

    items.update(pods=[pod()])  # the operation may have ended before it restarted this container
    assert "are ready or deleted" in said_by_up(home)


def test_a_verified_record_is_not_kept(home, items):
    items.update(pods=[pod()], replicasets=[controller(1)])
    assert "ready again" in operate(home, runner.Phase("change", "", lambda: None))
    assert not home.unverified_workloads.exists()


def test_up_with_new_settings_names_a_lost_workload_once(home, items, monkeypatch):
    monkeypatch.setattr(verify, "_RECHECK_TIMEOUT", -1)
    monkeypatch.setattr(reconfiguration.control, "supervisor_alive", lambda _: True)
    items.update(pods=[pod()], replicasets=[controller(1)])
    with pytest.raises(ClusterError):
        operate(home, runner.Phase("lose", "", lambda: items.update(pods=[])))
    spec = Spec("demo")
    spec.config.flags = {"scheduler": ["--v=2"]}
    progress = MagicMock()
    journal = journal_of_up(home)
    change = reconfiguration.Change(spec, Spec("demo"), journal, progress, is_requested=True)
    runner.run(change.verification(), journal, progress)
    assert (str(progress.mock_calls) + said_by_up(home)).count("since an earlier operation") == 1


def test_the_journal_stays_if_its_record_cannot_be_kept(home, items, monkeypatch):
    monkeypatch.setattr(baselines, "keep", MagicMock(side_effect=ClusterError("the disk is full")))
    items.update(pods=[pod()], replicasets=[controller(1)])
    with pytest.raises(ClusterError, match="repeat the command: mk8s again"):
        operate(home, runner.Phase("lose", "", lambda: items.update(pods=[])))
    assert unfinished(home)


def test_a_restore_into_a_running_cluster_keeps_what_did_not_return(home, items, monkeypatch):
    monkeypatch.setattr(verify, "_RECHECK_TIMEOUT", -1)
    items["replicasets"] = [controller(1)]
    saved = {POD: json.dumps(pod()).encode(), "/registry/leases/kube-node-lease/node-1": b"{}"}
    verification = restored.verify_now(saved, Spec("demo"), home, QUIET, keys=[], deleted=[])
    with pytest.raises(ClusterError):
        runner.run([runner.Phase("write", "", lambda: None), verification], Journal(home, "test", ""), QUIET)
    assert "mk8s why replicaset/web -n shop" in said_by_up(home)


def test_a_deployment_that_is_restored_alone_must_get_its_pods(home, items):
    key = "/registry/deployments/shop/web"
    saved = controller(1) | {"kind": "Deployment", "status": {"readyReplicas": 1, "availableReplicas": 1}}
    phase = restored.verify_now({key: json.dumps(saved).encode()}, Spec("demo"), home, QUIET, keys=[key], deleted=[key])
    items["deployments"] = [saved]
    with pytest.raises(ClusterError, match="mk8s why deployment/web -n shop"):
        phase.run()

    items["pods"] = [new := pod()]
    new["metadata"]["labels"] = {"pod-template-hash": "abc"}
    new["metadata"]["ownerReferences"][0]["name"] = "web-abc"
    phase.run()


def test_after_a_switch_of_kubelets_a_pod_needs_a_new_container_or_lacks_its_image(home, items):
    items.update(pods=[waiting := pod()], replicasets=[controller(1)])
    progress = Progress(quiet=True)
    progress.note = MagicMock()
    phase = kubeletswitch.verification(["node-1"], journal_of_up(home), progress)
    phase.check()
    with pytest.raises(ClusterError, match="mk8s why replicaset/web"):
        phase.run()

    waiting["status"] = {"containerStatuses": [{"state": {"waiting": {"reason": "ErrImagePull"}}}]}
    phase.run()
    assert "replicaset/web" in progress.note.call_args.args[0]
