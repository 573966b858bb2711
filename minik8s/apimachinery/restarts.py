"""The container restart decision, shared by the kubelet and the API server's status validation."""

from minik8s.apimachinery.meta import Object


def restarts(container: Object, pod_policy: str, exit_code: int) -> bool:
    """Report whether a container that exited with ``exit_code`` must be restarted.

    It is if one of its ``restartPolicyRules`` matches the exit code. Otherwise its own ``restartPolicy`` decides or,
    if it has none, the pod's, ``pod_policy``.
    """
    for rule in container.get("restartPolicyRules") or ():
        codes = rule.get("exitCodes")
        if codes and (exit_code in (codes.get("values") or ())) == (codes.get("operator") == "In"):
            return True
    policy = container.get("restartPolicy") or pod_policy
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)
