"""Computes a pod's next actions as a pure function of its spec, runtime state and probe results.

Upstream: ``computePodActions``. The caller applies the actions and calls again until none are left; it also handles
back-off.

An ``ObservedPod`` lists the runtime's sandboxes and containers of one pod, newest first. ``container(name)`` is the
latest run of a container, and ``active(name)`` the latest in the current sandbox. A probe's result is True, False, or
None while there is none.
"""

from dataclasses import dataclass, field

from minik8s.apimachinery import meta, v1
from minik8s.kubelet.container import restartall, spec
from minik8s.kubelet.container.labels import HASH, container_hash, container_name
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import ContainerState, ContainerStatus
from minik8s.kubelet.probes.results import ProbeType, ResultsManager

UNKNOWN_STATE = "is in unknown state, try killing it before restart"


@dataclass(slots=True)
class ContainerToKill:
    """A container to stop. ``probe`` is the probe that failed, if any, which may have its own grace period."""

    container: ContainerStatus
    name: str
    message: str
    probe: ProbeType | None = None


@dataclass(slots=True)
class PodActions:
    """What to do to a pod: whether to replace its sandbox, the containers of each type to start, and those to kill.

    ``reset`` are the containers to kill and remove because the whole pod restarts.
    """

    kill_pod: bool = False
    create_sandbox: bool = False
    attempt: int = 0
    init: list[v1.Container] = field(default_factory=list)
    containers: list[v1.Container] = field(default_factory=list)
    ephemeral: list[v1.Container] = field(default_factory=list)
    kill: list[ContainerToKill] = field(default_factory=list)
    reset: list[ContainerStatus] = field(default_factory=list)

    @property
    def is_empty(self) -> bool:
        starts = self.create_sandbox or self.init or self.containers or self.ephemeral
        return not (starts or self.kill_pod or self.kill or self.reset)


def compute_pod_actions(pod: v1.Pod, observed: ObservedPod, probes: ResultsManager) -> PodActions:
    """Return which sandbox and containers to kill and start so that the pod matches its spec."""
    # A restart rule with the action RestartAllContainers has matched: every container goes, and the sandbox stays.
    if reset := restartall.removal_order(pod, observed):
        # Until the status says so, removed containers would be taken for lost.
        return PodActions(reset=reset if meta.condition_is_true(pod, restartall.CONDITION) else [])
    changed, attempt = _sandbox_changed(pod, observed)
    if changed:
        return _actions_for_new_sandbox(pod, observed, attempt)
    actions = PodActions(attempt=attempt, kill=_surplus_instances(observed))
    if actions.kill:
        return actions
    actions.ephemeral = [
        c
        for c in spec.ephemeral_containers(pod)
        if observed.container(c["name"]) is None and not _was_removed_after_finishing(pod, c, observed)
    ]
    if not _compute_init_actions(pod, observed, probes, actions) or actions.kill_pod:
        return actions
    keep_count = sum(
        _compute_container_actions(pod, container, observed, probes, actions) for container in spec.containers(pod)
    )
    may_restart = any(c.get("restartPolicyRules") for c in spec.containers(pod) if _is_killed(c, actions))
    if not keep_count and not actions.containers and not may_restart:
        actions.kill_pod = True  # all finished: stop the sidecars and the sandbox too
        actions.init = []
    return actions


def _is_killed(container: v1.Container, actions: PodActions) -> bool:
    return any(kill.name == container["name"] for kill in actions.kill)


def should_restart(container: v1.Container, pod: v1.Pod, observed: ObservedPod) -> bool:
    """Return whether a container needs to be started or restarted."""
    if spec.is_deleting(pod):
        return False
    status = observed.container(container["name"])
    if status is None:
        return not _was_removed_after_finishing(pod, container, observed)
    if status.state is ContainerState.RUNNING:
        return False
    if status.state in (ContainerState.CREATED, ContainerState.UNKNOWN):
        return True
    return spec.restarts(pod, container, status.exit_code)


def _was_removed_after_finishing(pod: v1.Pod, container: v1.Container, observed: ObservedPod) -> bool:
    """Return whether only the pod's status knows that a container has ended for good, as after a prune of Docker."""
    if observed.container(container["name"]) is not None or meta.condition_is_true(pod, restartall.CONDITION):
        return False
    for entry in spec.container_statuses(pod.get("status") or {}):
        if entry["name"] == container["name"] and (terminated := (entry.get("state") or {}).get("terminated")):
            is_ephemeral = container in spec.ephemeral_containers(pod)
            return is_ephemeral or not spec.restarts(pod, container, terminated["exitCode"])
    return False


def _surplus_instances(observed: ObservedPod) -> list[ContainerToKill]:
    """Return the running instances that are not the latest of their container. They stop before anything starts."""
    surplus = []
    for instance in observed.containers:
        name = container_name(instance)
        if instance.state is ContainerState.RUNNING and instance is not observed.container(name):
            surplus.append(ContainerToKill(instance, name, f"Stopping a surplus instance of container {name}"))
    return surplus


def _sandbox_changed(pod: v1.Pod, observed: ObservedPod) -> tuple[bool, int]:
    """Return whether the pod needs a new sandbox, and that sandbox's attempt number."""
    latest = observed.sandbox
    if latest is None:
        return True, 0
    ready = observed.ready_sandboxes
    if len(ready) != 1 or ready[0].id != latest.id:
        return True, latest.metadata.attempt + 1
    return False, latest.metadata.attempt


def _actions_for_new_sandbox(pod: v1.Pod, observed: ObservedPod, attempt: int) -> PodActions:
    actions = PodActions(kill_pod=True, create_sandbox=True, attempt=attempt)
    if attempt and observed.containers and all(spec.runs_once(pod, c) for c in spec.containers(pod)):
        # It has already run and must not restart.
        actions.create_sandbox = False
        return actions
    to_start = []
    for container in spec.containers(pod):
        if _was_removed_after_finishing(pod, container, observed):
            continue
        status = observed.container(container["name"])
        succeeded = status is not None and status.state is ContainerState.EXITED and status.exit_code == 0
        if not succeeded or spec.restarts(pod, container, 0):
            to_start.append(container)
    if not to_start:
        actions.create_sandbox = False
        return actions
    if spec.init_containers(pod):
        actions.init = [spec.init_containers(pod)[0]]
    else:
        actions.containers = to_start
    return actions


def _any_regular_started(pod: v1.Pod, observed: ObservedPod) -> bool:
    for container in spec.containers(pod):
        status = observed.active(container["name"])
        if status is not None and status.state is not ContainerState.CREATED:
            return True
    return False


def _compute_init_actions(pod: v1.Pod, observed: ObservedPod, probes: ResultsManager, actions: PodActions) -> bool:
    """Add the init containers to start to ``actions.init``, and return whether the regular containers may run.

    The init containers are scanned from last to first: completed ones may have been removed from the runtime, so the
    last one that has a status shows how far the pod got.
    """
    containers = spec.init_containers(pod)
    if not containers:
        return True
    initialized = _any_regular_started(pod, observed)
    reached_later = initialized  # whether a later container than the current one has run
    to_start: list[int] = []
    for i in range(len(containers) - 1, -1, -1):
        container = containers[i]
        is_sidecar = spec.is_sidecar(container)
        status = observed.active(container["name"])
        if status is None:
            if reached_later and is_sidecar:
                to_start.append(i)
            continue
        if reached_later and not is_sidecar:
            continue
        done = False
        if is_sidecar:
            done = _compute_sidecar_actions(container, i, status, probes, actions, to_start)
        elif _has_succeeded(status):
            done = True
        elif status.state is not ContainerState.RUNNING:
            # A container is still CREATED if the kubelet was killed between create and start.
            if not _prepare_init_retry(pod, container, status, actions):
                return False
            to_start.append(i)
        if done and i == len(containers) - 1:
            initialized = True
        elif done and not reached_later:
            to_start.append(i + 1)
        reached_later = True
    if not reached_later:
        to_start.append(0)
    actions.init = [containers[i] for i in sorted(set(to_start))]
    return initialized


def _has_succeeded(status: ContainerStatus) -> bool:
    """Return whether an init container has done its work. After an OOM kill it has not, whatever its exit code."""
    return status.state is ContainerState.EXITED and status.exit_code == 0 and status.reason != "OOMKilled"


def _prepare_init_retry(pod: v1.Pod, container: v1.Container, status: ContainerStatus, actions: PodActions) -> bool:
    """Return whether an init container that neither runs nor has succeeded may be started. If not, kill the pod."""
    if status.state is ContainerState.CREATED:
        return True
    exit_code = status.exit_code if status.state is ContainerState.EXITED else status.exit_code or 1
    if not spec.restarts(pod, container, exit_code):
        actions.kill_pod = True
        actions.init = []
        return False
    if status.state is ContainerState.UNKNOWN:
        actions.kill.append(ContainerToKill(status, container["name"], f"Init container {UNKNOWN_STATE}"))
    return True


def _compute_sidecar_actions(
    container: v1.Container,
    index: int,
    status: ContainerStatus,
    probes: ResultsManager,
    actions: PodActions,
    to_start: list[int],
) -> bool:
    """Decide whether to kill or restart a sidecar that already has a container, and return whether it has started.

    Kills go into ``actions``. For a restart, its ``index`` among the init containers is appended to ``to_start``.
    """
    name = container["name"]
    if status.state is not ContainerState.RUNNING:
        if status.state is ContainerState.UNKNOWN:
            actions.kill.append(ContainerToKill(status, name, f"Init container {UNKNOWN_STATE}"))
        to_start.append(index)
        return False
    # A container is annotated with a hash of the definition from which it was created.
    expected_hash = container_hash(container)
    if status.annotations.get(HASH, expected_hash) != expected_hash:
        actions.kill.append(ContainerToKill(status, name, f"Init container {name} definition changed"))
        to_start.append(index)
        return False
    if container.get("startupProbe"):
        startup = probes.get(ProbeType.STARTUP, status.id)
        if startup is False:
            message = f"Init container {name} failed startup probe, will be restarted"
            actions.kill.append(ContainerToKill(status, name, message, ProbeType.STARTUP))
            to_start.append(index)
        if not startup:
            return False
    if container.get("livenessProbe") and probes.get(ProbeType.LIVENESS, status.id) is False:
        message = f"Init container {name} failed liveness probe, will be restarted"
        actions.kill.append(ContainerToKill(status, name, message, ProbeType.LIVENESS))
        to_start.append(index)
    return True


def _compute_container_actions(
    pod: v1.Pod, container: v1.Container, observed: ObservedPod, probes: ResultsManager, actions: PodActions
) -> bool:
    """Add the actions for a regular container, and return whether it keeps running."""
    name = container["name"]
    status = observed.container(name)
    if status is None or status.state is not ContainerState.RUNNING:
        if should_restart(container, pod, observed):
            actions.containers.append(container)
            if status is not None and status.state is ContainerState.UNKNOWN:
                actions.kill.append(ContainerToKill(status, name, f"Container {UNKNOWN_STATE}"))
        return False
    # With the policy Never, restart rules decide once the exit code is known.
    restart = (container.get("restartPolicy") or spec.restart_policy(pod)) != "Never"
    probe = None
    expected_hash = container_hash(container)
    if status.annotations.get(HASH, expected_hash) != expected_hash:
        message = f"Container {name} definition changed"
        restart = True
    elif probes.get(ProbeType.LIVENESS, status.id) is False:
        message = f"Container {name} failed liveness probe"
        probe = ProbeType.LIVENESS
    elif probes.get(ProbeType.STARTUP, status.id) is False:
        message = f"Container {name} failed startup probe"
        probe = ProbeType.STARTUP
    else:
        return True
    if restart:
        message += ", will be restarted"
        actions.containers.append(container)
    actions.kill.append(ContainerToKill(status, name, message, probe))
    return False
