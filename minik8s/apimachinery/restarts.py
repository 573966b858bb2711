"""Whether a container that ended is started again: the kubelet does it, and the API server lets no other come back to life."""

from minik8s.apimachinery.meta import Object


def restarts(container: Object, pod_policy: str, exit_code: int) -> bool:
    """By a rule of its own, by its own policy, or by the pod's."""
    for rule in container.get("restartPolicyRules") or ():
        codes = rule.get("exitCodes")
        if codes and (exit_code in (codes.get("values") or ())) == (codes.get("operator") == "In"):
            return True
    policy = container.get("restartPolicy") or pod_policy
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)
