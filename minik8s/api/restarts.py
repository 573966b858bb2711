"""The container restart decision, shared by the kubelet and the API server's status validation."""

from minik8s.apimachinery.meta import Object, ReadOnlyObject

RESTART_ALL = "RestartAllContainers"


def restarts(container: ReadOnlyObject, pod_policy: str, exit_code: int) -> bool:
    """Report whether a container that exited with ``exit_code`` must be restarted.

    It is if one of its ``restartPolicyRules`` matches the exit code. Otherwise its own ``restartPolicy`` decides or,
    if it has none, the pod's, ``pod_policy``.
    """
    if matching_rule(container, exit_code) is not None:
        return True
    policy = container.get("restartPolicy") or pod_policy
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)


def matching_rule(container: ReadOnlyObject, exit_code: int) -> Object | None:
    """Return the first of the container's ``restartPolicyRules`` that matches the exit code."""
    rules: list[Object] = container.get("restartPolicyRules") or []
    for rule in rules:
        codes = rule.get("exitCodes")
        if not codes:
            continue
        is_listed = exit_code in (codes.get("values") or ())
        if is_listed == (codes.get("operator") == "In"):
            return rule
    return None


def could_restart_all(pod_spec: ReadOnlyObject) -> bool:
    """Report whether any container has a rule that restarts the whole pod, and so also completed containers."""
    containers = (*(pod_spec.get("initContainers") or ()), *(pod_spec.get("containers") or ()))
    rules = (rule for container in containers for rule in container.get("restartPolicyRules") or ())
    return any(rule.get("action") == RESTART_ALL for rule in rules)
