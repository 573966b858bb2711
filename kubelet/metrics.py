"""Records the kubelet's own operations, for ``/metrics``. Upstream: ``pkg/kubelet/metrics``."""

from collections import Counter, defaultdict

from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.util.histogram import Histogram
from minik8s.util.world import World, current_world

#: Prometheus's default buckets, in seconds.
_BOUNDS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10)
_CONTAINER_TYPES = {
    "initContainerStatuses": "init_container",
    "containerStatuses": "container",
    "ephemeralContainerStatuses": "ephemeral_container",
}
#: A container's type, exit code and reason.
type _Termination = tuple[str, int, str]


class Operations:
    """The durations and counts of one kubelet process."""

    def __init__(self, world: World) -> None:
        self.relists = Histogram(_BOUNDS)
        #: By what caused the sync: ``create``, ``update``, ``kill``, or ``sync`` for anything else.
        self.pod_syncs: defaultdict[str, Histogram] = defaultdict(lambda: Histogram(_BOUNDS))
        #: By eviction signal, such as ``memory.available``.
        self.evictions: Counter[str] = Counter()
        self.terminations: Counter[_Termination] = Counter()
        #: Attempts to start a pod with ``hostUsers: false``, and those whose sandbox or a container failed to start.
        self.user_namespaced_starts = 0
        self.user_namespaced_errors = 0

    def count_terminations(self, old: ReadOnlyObject, new: ReadOnlyObject) -> None:
        """Count the container terminations that a pod's ``new`` status shows, and its ``old`` one does not."""
        if terminations := _terminations(new):
            self.terminations.update(terminations[key] for key in terminations.keys() - _terminations(old).keys())


def _terminations(status: ReadOnlyObject) -> dict[tuple[str, str], _Termination]:
    """Return the terminations in a pod's status, by container name and ID."""
    terminations = {}
    for field, container_type in _CONTAINER_TYPES.items():
        for entry in status.get(field) or ():
            for state in (entry.get("lastState"), entry.get("state")):  # a quick restart shows only in lastState
                if state and (terminated := state.get("terminated")):
                    key = entry["name"], terminated.get("containerID", "")
                    terminations[key] = container_type, terminated.get("exitCode", 0), terminated.get("reason", "")
    return terminations


def operations() -> Operations:
    """Return this process's metrics."""
    return current_world().local(Operations)
