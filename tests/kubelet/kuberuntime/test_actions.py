from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.container.labels import HASH
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import ContainerState
from minik8s.kubelet.kuberuntime.actions import PodActions, compute_pod_actions, should_restart
from minik8s.kubelet.probes.results import ProbeType, ResultsManager
from tests.kubelet.making import container, observed, pod, run, sandbox

PROBE = {"exec": {"command": ["true"]}}


def names(containers: list[Object]) -> list[str]:
    return [c["name"] for c in containers]


def decide(of: Object, seen: ObservedPod, probes: ResultsManager | None = None) -> PodActions:
    return compute_pod_actions(of, seen, probes or ResultsManager())


def sidecar(name: str, **fields: Any) -> Object:
    return container(name, restartPolicy="Always", **fields)


def test_a_new_pod_gets_a_sandbox_and_all_its_containers() -> None:
    of = pod("a", "b")
    actions = decide(of, observed(of))
    assert actions.create_sandbox
    assert actions.attempt == 0
    assert names(actions.containers) == ["a", "b"]


def test_running_pod_needs_no_actions() -> None:
    of = pod("a", "b")
    assert decide(of, observed(of, sandbox(of), run(of, "a"), run(of, "b"))).is_empty


def test_an_ended_container_is_restarted_by_policy() -> None:
    for policy, code, restarted in (
        ("Always", 0, True),
        ("Always", 1, True),
        ("OnFailure", 0, False),
        ("OnFailure", 1, True),
        ("Never", 0, False),
        ("Never", 1, False),
    ):
        of = pod("a", "b", restartPolicy=policy)
        actions = decide(of, observed(of, sandbox(of), run(of, "a", exit=code), run(of, "b")))
        assert names(actions.containers) == (["a"] if restarted else []), (policy, code)
        assert not actions.kill_pod


def test_container_restart_policy_and_rules_override_the_pods() -> None:
    rules = [{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]
    for its_own, code, restarted in (
        ({"restartPolicy": "Never"}, 1, False),
        ({"restartPolicy": "OnFailure"}, 1, True),
        ({"restartPolicy": "OnFailure"}, 0, False),
        ({"restartPolicy": "Never", "restartPolicyRules": rules}, 42, True),
        ({"restartPolicy": "Never", "restartPolicyRules": rules}, 1, False),
    ):
        for policy in ("Always", "Never"):
            of = pod(container("a", **its_own), "b", restartPolicy=policy)
            actions = decide(of, observed(of, sandbox(of), run(of, "a", exit=code), run(of, "b")))
            assert names(actions.containers) == (["a"] if restarted else []), (its_own, code)


def test_failed_non_restartable_init_container_kills_the_pod() -> None:
    of = pod("a", init=[container("i", restartPolicy="Never")])
    assert decide(of, observed(of, sandbox(of), run(of, "i", exit=1))).kill_pod
    of = pod("a", init=[container("i", restartPolicy="OnFailure")], restartPolicy="Never")
    assert names(decide(of, observed(of, sandbox(of), run(of, "i", exit=1))).init) == ["i"]


def test_nothing_is_restarted_in_a_pod_that_is_being_deleted() -> None:
    of = pod("a")
    of["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert not should_restart(of["spec"]["containers"][0], of, observed(of, sandbox(of), run(of, "a", exit=1)))


def test_pod_is_killed_when_all_its_containers_have_finished() -> None:
    of = pod("a", restartPolicy="Never")
    actions = decide(of, observed(of, sandbox(of), run(of, "a", exit=0)))
    assert actions.kill_pod
    assert not actions.create_sandbox


def test_dead_sandbox_is_replaced_and_its_containers_restarted() -> None:
    of = pod("a")
    actions = decide(of, observed(of, sandbox(of, ready=False), run(of, "a", exit=137)))
    assert actions.kill_pod
    assert actions.create_sandbox
    assert actions.attempt == 1
    assert names(actions.containers) == ["a"]


def test_a_dead_sandbox_is_not_replaced_when_the_pod_ran_and_never_restarts() -> None:
    of = pod("a", restartPolicy="Never")
    seen = observed(of, sandbox(of, ready=False, attempt=0), run(of, "a", exit=137))
    actions = decide(of, seen)
    assert actions.kill_pod
    assert not actions.create_sandbox


def test_a_dead_sandbox_of_a_job_that_is_done_is_not_replaced() -> None:
    of = pod("a", restartPolicy="OnFailure")
    actions = decide(of, observed(of, sandbox(of, ready=False), run(of, "a", exit=0)))
    assert not actions.create_sandbox


def test_two_ready_sandboxes_cause_a_new_sandbox() -> None:
    of = pod("a")
    actions = decide(of, observed(of, sandbox(of), sandbox(of, attempt=1), run(of, "a", box=1)))
    assert actions.kill_pod
    assert actions.attempt == 2


def test_a_changed_image_replaces_the_container() -> None:
    of = pod("a")
    old = run(of, "a")
    old.annotations[HASH] = "other"
    actions = decide(of, observed(of, sandbox(of), old))
    assert names(actions.containers) == ["a"]
    assert [k.message for k in actions.kill] == ["Container a definition changed, will be restarted"]


def test_a_failed_liveness_probe_kills_and_restarts_unless_the_policy_is_never() -> None:
    for policy, restarted in (("Always", True), ("Never", False)):
        of = pod(container("a", livenessProbe=PROBE), "b", restartPolicy=policy)
        running = run(of, "a")
        probes = ResultsManager()
        probes.set(ProbeType.LIVENESS, running.id, False, "")
        actions = decide(of, observed(of, sandbox(of), running, run(of, "b")), probes)
        assert len(actions.kill) == 1
        assert actions.kill[0].probe is ProbeType.LIVENESS
        assert ("will be restarted" in actions.kill[0].message) == restarted
        assert names(actions.containers) == (["a"] if restarted else [])


def test_init_containers_run_one_after_the_other() -> None:
    of = pod("a", init=[container("i1"), container("i2")])
    first = decide(of, observed(of))
    assert names(first.init) == ["i1"]
    assert first.containers == []
    assert decide(of, observed(of, sandbox(of), run(of, "i1"))).is_empty
    second = decide(of, observed(of, sandbox(of), run(of, "i1", exit=0)))
    assert names(second.init) == ["i2"]
    third = decide(of, observed(of, sandbox(of), run(of, "i1", exit=0), run(of, "i2", exit=0)))
    assert third.init == []
    assert names(third.containers) == ["a"]


def test_completed_last_init_container_implies_that_all_completed() -> None:
    of = pod("a", init=[container("i1"), container("i2")])
    actions = decide(of, observed(of, sandbox(of), run(of, "i2", exit=0)))
    assert names(actions.containers) == ["a"]


def test_a_failed_init_container_is_retried_or_ends_the_pod() -> None:
    for policy in ("Always", "OnFailure", "Never"):
        of = pod("a", init=[container("i1")], restartPolicy=policy)
        actions = decide(of, observed(of, sandbox(of), run(of, "i1", exit=1)))
        assert actions.kill_pod == (policy == "Never")
        assert names(actions.init) == ([] if policy == "Never" else ["i1"])


def test_running_sidecar_lets_the_next_init_container_start() -> None:
    of = pod("a", init=[sidecar("s"), container("i")])
    assert names(decide(of, observed(of, sandbox(of), run(of, "s"))).init) == ["i"]
    done = decide(of, observed(of, sandbox(of), run(of, "s"), run(of, "i", exit=0)))
    assert names(done.containers) == ["a"]


def test_a_sidecar_with_a_startup_probe_holds_the_next_one_until_it_has_started() -> None:
    of = pod("a", init=[sidecar("s", startupProbe=PROBE)])
    running = run(of, "s")
    probes = ResultsManager()
    assert decide(of, observed(of, sandbox(of), running), probes).is_empty
    probes.set(ProbeType.STARTUP, running.id, True, "")
    assert names(decide(of, observed(of, sandbox(of), running), probes).containers) == ["a"]


def test_a_sidecar_that_ends_is_restarted_beside_the_running_containers() -> None:
    of = pod("a", init=[sidecar("s")])
    actions = decide(of, observed(of, sandbox(of), run(of, "s", exit=0), run(of, "a")))
    assert names(actions.init) == ["s"]
    assert not actions.kill_pod


def test_sidecars_are_stopped_when_the_regular_containers_finish() -> None:
    of = pod("a", init=[sidecar("s")], restartPolicy="Never")
    actions = decide(of, observed(of, sandbox(of), run(of, "s"), run(of, "a", exit=0)))
    assert actions.kill_pod
    assert actions.init == []


def test_a_container_stuck_in_created_state_is_started() -> None:
    of = pod("a")
    actions = decide(of, observed(of, sandbox(of), run(of, "a", state=ContainerState.CREATED)))
    assert names(actions.containers) == ["a"]


def test_completed_init_containers_do_not_run_again_in_a_running_pod() -> None:
    of = pod("a", init=[container("i")])
    assert decide(of, observed(of, sandbox(of), run(of, "a"))).is_empty


def test_an_ephemeral_container_is_started_once() -> None:
    of = pod("a", ephemeralContainers=[container("debug")])
    seen = observed(of, sandbox(of), run(of, "a"))
    assert names(decide(of, seen).ephemeral) == ["debug"]
    ended = observed(of, sandbox(of), run(of, "a"), run(of, "debug", exit=0))
    assert decide(of, ended).ephemeral == []


def test_surplus_instances_are_stopped_before_anything_starts() -> None:
    of = pod("a", "b")
    copies = [run(of, "a", restarts=1, id=f"copy-{number}") for number in range(3)]
    actions = decide(of, observed(of, sandbox(of), *copies, run(of, "b", exit=1)))
    assert [kill.container.id for kill in actions.kill] == ["copy-1", "copy-0"]
    assert not actions.containers
    assert not actions.kill_pod


def test_an_ephemeral_container_does_not_run_again_in_a_new_sandbox() -> None:
    of = pod("a", ephemeralContainers=[container("debug")])
    before = (sandbox(of, ready=False), run(of, "debug", exit=137))
    assert decide(of, observed(of, *before, sandbox(of, attempt=1), run(of, "a", box=1))).ephemeral == []


def test_restart_rules_decide_after_a_failed_probe_has_ended_the_container() -> None:
    rules = [{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]
    of = pod(container(restartPolicy="Never", restartPolicyRules=rules, livenessProbe=PROBE))
    probes = ResultsManager()
    probes.set(ProbeType.LIVENESS, "c-0", False, "uid-web")
    actions = decide(of, observed(of, sandbox(of), run(of)), probes)
    assert [kill.message for kill in actions.kill] == ["Container c failed liveness probe"]
    assert not actions.containers
    assert not actions.kill_pod
    assert names(decide(of, observed(of, sandbox(of), run(of, exit=42))).containers) == ["c"]
    assert decide(of, observed(of, sandbox(of), run(of, exit=137))).kill_pod


def test_an_init_container_that_exits_with_0_after_an_oom_kill_has_failed() -> None:
    for policy, started in (("Always", ["i"]), ("OnFailure", []), ("Never", [])):
        of = pod("a", init=[container("i")], restartPolicy=policy)
        killed = run(of, "i", exit=0, reason="OOMKilled")
        actions = decide(of, observed(of, sandbox(of), killed))
        assert (names(actions.init + actions.containers), actions.kill_pod) == (started, not started), policy
        assert decide(of, observed(of, sandbox(of, ready=False), killed)).create_sandbox == (policy != "Never")
        assert decide(of, observed(of, sandbox(of), killed, run(of, "a"))).is_empty, "a running pod is left alone"


def test_containers_that_an_earlier_release_started_keep_running() -> None:
    of = pod("a", init=[sidecar("s")])
    running = [run(of, "a"), run(of, "s")]
    for instance, stored in zip(running, ("ea7b71ef", "069f5f31"), strict=True):
        instance.annotations = {"io.kubernetes.container.hash": stored}
    assert decide(of, observed(of, sandbox(of), *running)).is_empty
