"""Records who ended each run of a container, in a file beside its termination message.

The kubelet writes the file before it stops a container, so the record outlives a shutdown that never reaches the API
server. The PLEG loads it into the container's status at the exit, and the pod's next status patch publishes it.
"""

import contextlib
import logging
import signal
from pathlib import Path

from minik8s.api import endedby
from minik8s.api.endedby import EndedBy
from minik8s.apimachinery import v1
from minik8s.kubelet.container import labels, spec
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import ContainerState, ContainerStatus
from minik8s.kubelet.layout import Layout

log = logging.getLogger(__name__)

_KILLED = 128 + signal.SIGKILL
_OOM_KILLED = ".oom-killed"


def _path(layout: Layout, container: ContainerStatus) -> Path | None:
    uid = labels.pod_uid(container)
    if not (layout.on_disk and uid):
        return None
    return layout.container(uid, labels.container_name(container)) / f"{labels.restart_count(container)}.ended-by"


def record(layout: Layout, container: ContainerStatus, ended_by: EndedBy) -> None:
    """Record who ends a container. A failure is only logged: a full disk must not keep it from being stopped."""
    try:
        if path := _path(layout, container):
            path.write_text(f"{ended_by} {container.id}")
    except OSError as error:
        log.info("cannot record who ended container %s: %s", container.id[:12], error.strerror)


def record_oom_kill(layout: Layout, container: ContainerStatus) -> None:
    """Record that the kubelet kills a container for its memory, which the runtime takes for any other SIGKILL."""
    try:
        if path := _path(layout, container):
            path.with_suffix(_OOM_KILLED).write_text(container.id)
    except OSError as error:
        log.info("cannot record the OOM kill of container %s: %s", container.id[:12], error.strerror)


def was_oom_killed(layout: Layout, container: ContainerStatus) -> bool:
    path = _path(layout, container) if container.exit_code == _KILLED else None
    with contextlib.suppress(OSError, UnicodeError):
        return path is not None and path.with_suffix(_OOM_KILLED).read_text() == container.id
    return False


def forget(layout: Layout, container: ContainerStatus) -> None:
    with contextlib.suppress(OSError):
        if path := _path(layout, container):
            path.unlink(missing_ok=True)
            path.with_suffix(_OOM_KILLED).unlink(missing_ok=True)


def read(layout: Layout, container: ContainerStatus) -> EndedBy | None:
    """Return the record of a container, or None if there is none."""
    try:
        path = _path(layout, container)
        name, _, container_id = (path.read_text() if path else "").partition(" ")
    except OSError, UnicodeError:
        return None
    return endedby.parse(name) if container_id == container.id else None


def annotations(pod: v1.Pod, observed: ObservedPod, runtime: str) -> dict[str, str]:
    """Return the pod's annotations for the last finished run of each container. ``runtime`` is the scheme of IDs.

    That the program ended a run is left out, unless a probe or hook could be blamed. So most pods never get one.
    """
    found: dict[str, str] = {}
    for instance in reversed(observed.containers):  # the newest is last, and wins
        ended_by = instance.state is ContainerState.EXITED and endedby.parse(instance.ended_by)
        if ended_by:
            name = labels.container_name(instance)
            if ended_by is not EndedBy.PROGRAM or _may_be_killed(spec.container_named(pod, name)):
                found |= endedby.annotation(name, f"{runtime}://{instance.id}", ended_by)
    return found


def _may_be_killed(container: v1.Container | None) -> bool:
    if container is None:
        return False
    has_hook = (container.get("lifecycle") or {}).get("postStart")
    return bool(container.get("livenessProbe") or container.get("startupProbe") or has_hook)
