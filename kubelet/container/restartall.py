"""The restart rule ``RestartAllContainers``: one container's exit restarts the pod, keeping its sandbox and volumes.

The kubelet reports the condition ``AllContainersRestarting``, removes every container, and then finds a pod in which
nothing has run. The containers that caused the restart are removed last, so a restarted kubelet can finish it.
"""

from minik8s.api import restarts
from minik8s.apimachinery import v1
from minik8s.kubelet.container import labels, spec
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import ContainerState, ContainerStatus

CONDITION = "AllContainersRestarting"
#: The reason in the states of a container that was removed for the restart.
REASON = "RestartingAllContainers"
MESSAGE = "The container is removed because RestartAllContainers in place"


def causes(pod: v1.Pod, observed: ObservedPod) -> list[ContainerStatus]:
    """Return the containers whose latest exit restarts the whole pod."""
    triggers = []
    for container in (*spec.init_containers(pod), *spec.containers(pod)):
        latest = observed.container(container["name"]) if container.get("restartPolicyRules") else None
        if latest is not None and latest.state is ContainerState.EXITED:
            rule = restarts.matching_rule(container, latest.exit_code) or {}
            if rule.get("action") == restarts.RESTART_ALL:
                triggers.append(latest)
    return triggers


def removal_order(pod: v1.Pod, observed: ObservedPod) -> list[ContainerStatus]:
    """Return the containers to remove, or none if no restart is due. Ephemeral containers stay."""
    triggers = causes(pod, observed)
    if not triggers:
        return []
    ephemeral = {container["name"] for container in spec.ephemeral_containers(pod)}
    return [
        c for c in observed.containers if c not in triggers and labels.container_name(c) not in ephemeral
    ] + triggers
