"""Tracks pods' allocated resources and the resources applied to their containers.

A pod that was never resized needs no file, since each container is annotated with its initial resources. Later
changes are checkpointed in the pod's directory, so that they survive a kubelet restart.
"""

import logging
from pathlib import Path

import orjson

from minik8s.apimachinery import v1
from minik8s.kubelet.container.labels import RESOURCES, container_name
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import ContainerStatus
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.resize.plan import Resources, resources_of
from minik8s.util.host import statefile

log = logging.getLogger(__name__)


class Allocations:
    """The allocated and the actual resources of this node's pods."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._allocated: dict[str, Resources] = {}  # by the pod's uid
        self._actual: dict[str, dict[str, v1.ResourceRequirements]] = {}  # by the pod's uid and the container's id

    def allocated(self, pod: v1.Pod, observed: ObservedPod) -> Resources:
        """Return a pod's allocated resources. A new pod is allocated what its spec requests."""
        uid = pod["metadata"]["uid"]
        if uid not in self._allocated:
            desired = resources_of(pod)
            checkpoint = self._load(uid) if observed.containers and self._layout.on_disk else {}
            initial = {container_name(c): _initial_resources(c) for c in reversed(observed.containers)}
            known = {name: resources for name, resources in initial.items() if resources is not None}
            self._allocated[uid] = {**desired, **known, **checkpoint.get("allocated", {})}
            self._actual[uid] = checkpoint.get("given", {})
        return self._allocated[uid]

    def set_allocated(self, uid: str, resources: Resources) -> None:
        self._allocated[uid] = resources
        self._save(uid)

    def actual(self, uid: str, container: ContainerStatus) -> v1.ResourceRequirements:
        """Return the resources last applied to a container."""
        applied = self._actual.get(uid, {}).get(container.id)
        if applied is None:
            applied = _initial_resources(container)
        if applied is None:
            return self._allocated.get(uid, {}).get(container_name(container), {})
        return applied

    def set_actual(self, uid: str, container: str, resources: v1.ResourceRequirements) -> None:
        self._actual[uid][container] = resources
        self._save(uid)

    def forget(self, uid: str) -> None:
        self._allocated.pop(uid, None)
        self._actual.pop(uid, None)

    # --- on disk

    def _file(self, uid: str) -> Path:
        return self._layout.pod(uid) / "resources.json"

    def _save(self, uid: str) -> None:
        if not self._layout.on_disk:
            return
        content = {"allocated": self._allocated[uid], "given": self._actual[uid]}
        try:
            statefile.write(self._file(uid), orjson.dumps(content), durable=False)
        except OSError as error:
            log.error("cannot checkpoint the resize: %s", error)

    def _load(self, uid: str) -> dict[str, Resources]:
        try:
            content = orjson.loads(self._file(uid).read_bytes())
            return {key: dict(content[key]) for key in ("allocated", "given")}
        except FileNotFoundError:
            return {}
        except (OSError, ValueError, KeyError, TypeError) as error:
            log.error("%s cannot be read: %s", self._file(uid), error)
            return {}


def _initial_resources(container: ContainerStatus) -> v1.ResourceRequirements | None:
    """Return the resources that a container was created with, or None if it predates that annotation."""
    text = container.annotations.get(RESOURCES)
    return None if text is None else orjson.loads(text)
