"""The scheduler's API writes: bindings, the PodScheduled condition, nominations and evictions."""

import logging
from collections.abc import Awaitable, Callable, Iterable
from typing import Any, Protocol

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, ResourceClient, TransportError
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)


class NotBound(Exception):
    """The pod's volumes or devices could not be bound, so it must be scheduled again."""


class Reservation(Protocol):
    """Volumes or devices reserved for a pod, which must be bound before the pod is (upstream's Reserve and PreBind)."""

    async def bind(self) -> None:
        """Write the reservation and wait until it is bound. Raises NotBound on failure."""


class Reservations:
    """A group of reservations that are bound in sequence."""

    def __init__(self, parts: Iterable[Reservation | None]) -> None:
        self._parts = [part for part in parts if part is not None]

    def __bool__(self) -> bool:
        return bool(self._parts)

    async def bind(self) -> None:
        for part in self._parts:
            await part.bind()


class PodWriter:
    """Makes the scheduler's writes to pods."""

    def __init__(self, client: Client, scheduler_name: str) -> None:
        self._client = client
        self._scheduler_name = scheduler_name
        self._pods: ResourceClient[v1.Pod] = client.resource("v1", "pods")

    async def bind(self, pod: PodInfo, node_name: str) -> None:
        """Bind the pod to the node. Raises ApiError: 409 if it is already bound, 404 if it was deleted."""
        binding = {
            "apiVersion": "v1",
            "kind": "Binding",
            "metadata": {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid},
            "target": {"kind": "Node", "name": node_name},
        }
        await self._client.request("POST", self._pods.path(pod.namespace, pod.name, "binding"), body=binding)

    async def report_unscheduled(
        self, pod: PodInfo, reason: str, message: str, nominated_node: str | None = None
    ) -> None:
        """Set the pod's PodScheduled condition to False, with this reason and message.

        ``nominated_node`` is written to ``status.nominatedNodeName``: an empty string clears it, and None leaves it
        unchanged.
        """
        status: Object = {}  # a patch, in which None removes a field
        current = pod.pod.get("status") or {}
        condition = _changed_condition(pod.pod, "PodScheduled", "False", reason, message)
        if condition is not None:
            status["conditions"] = [condition]
        if nominated_node is not None and nominated_node != (current.get("nominatedNodeName") or ""):
            status["nominatedNodeName"] = nominated_node or None
        if status:
            await self._patch_status(pod, status)

    async def clear_nomination(self, pod: PodInfo) -> None:
        await self._patch_status(pod, {"nominatedNodeName": None})

    async def evict(self, victim: PodInfo) -> bool:
        """Mark a preemption victim with DisruptionTarget and delete it. Return False if it no longer exists."""
        message = f"{self._scheduler_name}: preempting to accommodate a higher priority pod"
        condition = _changed_condition(victim.pod, "DisruptionTarget", "True", "PreemptionByScheduler", message)
        try:
            if condition is not None:
                await self._patch_status(victim, {"conditions": [condition]})
            await self._pods.delete(victim.name, victim.namespace, uid=victim.uid)
        except ApiError as error:
            if error.not_found:
                return False
            raise
        return True

    async def _patch_status(self, pod: PodInfo, status: Object) -> None:
        patch = {"metadata": {"uid": pod.uid}, "status": status}
        await self._pods.patch(pod.name, patch, pod.namespace, content_type=STRATEGIC_MERGE_PATCH, subresource="status")


async def write_best_effort(write: Callable[..., Awaitable[None]], pod: PodInfo, *arguments: Any) -> None:
    """Run a best-effort pod status write, logging API and transport errors instead of raising them."""
    try:
        await write(pod, *arguments)
    except ApiError as error:
        # Deleted or bound concurrently; the informer will report it.
        log.log(logging.DEBUG if error.not_found or error.conflict else logging.WARNING, "%s: %s", pod.key, error)
    except TransportError as error:
        log.info("status of %s not written: %s", pod.key, error_text(error))


def _changed_condition(pod: v1.Pod, type_: str, value: str, reason: str, message: str) -> v1.Condition | None:
    """Return the condition to write, or None when the pod already has exactly this one."""
    current = meta.get_condition(pod, type_) or {}
    wanted: v1.Condition = {"type": type_, "status": value, "reason": reason, "message": message}
    if generation := pod["metadata"].get("generation"):
        wanted["observedGeneration"] = generation
    if wanted.items() <= current.items():
        return None
    last_transition = current.get("lastTransitionTime") if current.get("status") == value else None
    return {**wanted, "lastProbeTime": None, "lastTransitionTime": last_transition or meta.now_rfc3339()}
