"""Records what becomes of a traced pod: it is ready, a container exits or cannot start, or the pod fails.

Imported by the first traced pod. A milestone is a span without duration, whose attribute ``milestone`` describes it.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple, cast

from minik8s.apimachinery import meta, v1
from minik8s.componentbase.tracing.spans import Span
from minik8s.util.world import current_world

if TYPE_CHECKING:
    from minik8s.componentbase.tracing.tracehooks import OpenSpan

#: A container without a readiness probe is ready as soon as it runs, so a crash at start-up comes after Ready.
_SECONDS_AFTER_READY = 30.0


class _Milestone(NamedTuple):
    name: str
    text: str
    failed: bool = False
    #: Tells the runs of a container apart.
    run: str = ""


class Milestones:
    """Adds the changes in one pod's status to the trace of its latest traced sync."""

    def __init__(self, pod: v1.Pod) -> None:
        self._seen = set(_reached(pod, pod.get("status") or {}, terminating=False))
        self._span: Span | None = None
        self._until: float | None = None

    def follow(self, span: OpenSpan) -> None:
        """Make ``span`` the parent of the milestones to come, which may be long after it has ended."""
        self._span = cast(Span, span)
        self._until = None

    def record(self, pod: v1.Pod, status: v1.PodStatus, *, terminating: bool) -> bool:
        """Record the milestones that are new in ``status``. Return False once the trace no longer follows the pod."""
        now = current_world().monotonic()
        if self._span is None or self._span.expired or meta.is_deleting(pod):
            return False
        if self._until is not None and now > self._until:
            return False
        if self._until is None and _is_ready(status):
            self._until = now + _SECONDS_AFTER_READY
        for milestone in _reached(pod, status, terminating=terminating):
            if milestone not in self._seen:
                self._seen.add(milestone)
                span = self._span.child(milestone.name, meta.name(pod), __name__, "consumer")
                span.attributes = {"milestone": milestone.text, "k8s.namespace.name": meta.namespace(pod)}
                span.error = milestone.text if milestone.failed else ""
                span.end(span.start)
        return True


def _is_ready(status: v1.PodStatus) -> bool:
    return meta.condition_is_true({"status": status}, "Ready")


def _reached(pod: v1.Pod, status: v1.PodStatus, *, terminating: bool) -> Iterator[_Milestone]:
    """Yield every milestone that ``status`` shows, new or not."""
    init_containers = pod["spec"].get("initContainers") or ()
    sidecars = {container["name"] for container in init_containers if container.get("restartPolicy") == "Always"}
    for container in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        name = container["name"]
        if terminating and name in sidecars:  # the kubelet stops them, so their exit code means nothing
            continue
        state = container.get("state") or {}
        last_state = container.get("lastState") or {}
        for ended in filter(None, (last_state.get("terminated"), state.get("terminated"))):
            code = ended["exitCode"]
            reason = ended.get("reason", "")
            detail = "" if reason in ("", "Error", "Completed") else f" ({reason})"
            run = ended.get("containerID", "")
            yield _Milestone("Exited", f"container {name} exited with {code}{detail}", code != 0, run)
        waiting = (state.get("waiting") or {}).get("reason", "")
        if waiting not in ("", "ContainerCreating", "PodInitializing"):
            yield _Milestone("Waiting", f"container {name} is waiting: {waiting}", failed=True)
    if _is_ready(status):
        yield _Milestone("Ready", "Ready")
    if status.get("phase") == "Failed" and status.get("reason"):
        yield _Milestone("Failed", f"failed: {status['reason']}: {status.get('message', '')}", failed=True)
