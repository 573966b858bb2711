"""Checks that every loop comes to rest: nothing but heartbeats is written, and no request is retried in a hurry."""

from collections import Counter

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.simulation.history import Change, History, describe
from minik8s.simulation.traffic import Request

#: A cluster rests if it is quiet for this long. It fits between two runs of a CronJob.
QUIET_SECONDS = 20.0
#: A client that sends one request more often than this in that time is not backing off.
_MAX_REPEATS = 15


class Rest:
    """Records API activity since the last ``reset``, to check that all controllers become idle."""

    def __init__(self, history: History) -> None:
        self._last_write = ""
        self._requests: Counter[tuple[str, str, str]] | None = None
        history.listeners.append(self._changed)

    def reset(self) -> None:
        """Forget the activity so far."""
        self._last_write = ""
        self._requests = Counter()

    def requested(self, request: Request) -> None:
        """Count a request."""
        if self._requests is not None and not request.is_heartbeat and not request.target.endswith("/events"):
            self._requests[request.socket.host.name, request.method, request.target.partition("?")[0]] += 1

    def _changed(self, change: Change) -> None:
        if change.kind not in ("Lease", "Event") and not _is_node_heartbeat(change):
            self._last_write = f"{describe(change.obj)} is still being written (revision {change.revision})"

    def activity(self) -> str:
        """Describe why the cluster has not rested since ``reset``; empty if it has."""
        for (client, method, path), count in (self._requests or Counter()).most_common(1):
            if count > _MAX_REPEATS:
                return f"{client} sent {method} {path} {count} times within {QUIET_SECONDS:g} s"
        return self._last_write


def _is_node_heartbeat(change: Change) -> bool:
    if change.kind != "Node" or not change.old or not change.new:
        return False
    return _node_state(change.old) == _node_state(change.new)


def _node_state(node: Object) -> tuple[object, ...]:
    return node["spec"], meta.labels(node), meta.condition_is_true(node, "Ready")
