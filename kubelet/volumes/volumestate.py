"""The record of which volumes are set up. Upstream: ``ActualStateOfWorld`` and its reconstruction.

As upstream's, the record is kept in memory, and a new kubelet reconstructs it once for each pod. A sandbox is only
created after the pod's volumes are set up, so one that still runs proves that they are. After a reboot none runs, and
the volumes are set up again, except for emptyDirs that still have their data.
"""

from dataclasses import dataclass

from minik8s.apimachinery import meta, v1
from minik8s.kubelet.container import spec
from minik8s.kubelet.volumes import atomic
from minik8s.kubelet.volumes.volumeusage import volume_names
from minik8s.util.world import current_world

#: Seconds before the same failure of a refresh is reported again; upstream's longest back-off.
_REPEAT_SECONDS = 122.0


@dataclass(slots=True)
class MountedVolume:
    """A volume that is set up. ``files`` are those that this kubelet has last written to it, if any."""

    files: dict[str, atomic.File] | None = None
    failure: str = ""
    reported_at: float = 0.0

    def note_failure(self, message: str) -> bool:
        """Record that a refresh has failed, and return whether an event is due.

        A pod is synced at each change, and an event each time would use up the pod's share of events.
        """
        now = current_world().monotonic()
        if message == self.failure and now < self.reported_at + _REPEAT_SECONDS:
            return False
        self.failure = message
        self.reported_at = now
        return True


def held_by_sandbox(pod: v1.Pod) -> set[str]:
    """Return the names of the volumes that were set up for the pod's running sandbox; none if it has no such sandbox.

    The pod's status must be the one that the kubelet has just computed from the runtime.
    """
    if not meta.condition_is_true(pod, "PodReadyToStartContainers"):
        return set()
    statuses = pod["status"].get("ephemeralContainerStatuses") or ()
    created = {status["name"] for status in statuses if status.get("containerID")}
    ephemeral = [container for container in spec.ephemeral_containers(pod) if container["name"] in created]
    return volume_names([*spec.init_containers(pod), *spec.containers(pod), *ephemeral])
