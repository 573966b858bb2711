"""Paces the replacement of pods that a kubelet has rejected.

The next pod usually meets the same fate, for example with a forbidden sysctl. Upstream's client rate limit slows that
loop down. Our clients have none, so one such workload would keep the whole control plane busy.
"""

from minik8s.apimachinery import meta, v1

#: The least time from a rejected pod's creation to its replacement. Timestamps have whole seconds.
_PERIOD = 1.0


def replacement_delay(pod: v1.Pod, now: float) -> float:
    """Return the seconds until the pod may be replaced: 0, unless it is new and a kubelet has rejected it."""
    status = pod.get("status") or {}
    is_rejected = status.get("phase") == "Failed" and (status.get("message") or "").startswith("Pod was rejected")
    if not is_rejected:
        return 0.0
    age = now - meta.parse_time(pod["metadata"]["creationTimestamp"])
    # A negative age comes from a wrong clock, which must not delay the replacement for long.
    return _PERIOD - age if 0 <= age < _PERIOD else 0.0
