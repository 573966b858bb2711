"""Finds nodes whose clocks differ, by the times with which their kubelets stamp their Leases."""

from minik8s.api import hollow
from minik8s.apimachinery import meta
from minik8s.apimachinery.duration import human
from minik8s.apimachinery.meta import Object

LEASES = "kube-node-lease"
REMEDY = "set the wrong clock, for example with: timedatectl set-ntp true"
#: Seconds. A node stays Ready for 50 after its last heartbeat, and longer while the controllers elect a leader.
_TOLERANCE = 120.0


def describe(seconds_ahead: float, reference: str) -> str:
    """Describe a difference from the clock of ``reference``; empty if it is small."""
    if abs(seconds_ahead) < _TOLERANCE:
        return ""
    return f"{human(abs(seconds_ahead))} {'ahead of' if seconds_ahead > 0 else 'behind'} that of {reference}"


def kernels(nodes: list[Object]) -> dict[str, str]:
    """Return the boot ID of each real node that is Ready. Nodes with the same one share a clock."""
    ready = [node for node in nodes if meta.condition_is_true(node, "Ready") and hollow.LABEL not in meta.labels(node)]
    return {meta.name(node): (node["status"].get("nodeInfo") or {}).get("bootID", "") for node in ready}


def of_nodes(nodes: list[Object], leases: list[Object]) -> dict[str, str]:
    """Describe, by node, each clock that is far from the median of the Ready nodes."""
    kernel = kernels(nodes)
    stamps = {meta.name(lease): (lease.get("spec") or {}).get("renewTime") for lease in leases}
    times = sorted((meta.parse_time(stamp), name) for name, stamp in stamps.items() if stamp and name in kernel)
    if not times:
        return {}
    median, reference = times[len(times) // 2]
    skews = {name: describe(time - median, reference) for time, name in times if kernel[name] != kernel[reference]}
    return {name: skew for name, skew in skews.items() if skew}
