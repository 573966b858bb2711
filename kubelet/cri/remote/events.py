"""Watches a CRI runtime for container events: with ``GetContainerEvents`` (containerd 1.7, CRI-O 1.26), or else by
relisting every second like upstream's PLEG.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.events import EventHub
from minik8s.kubelet.cri.remote.connection import Connection, Unimplemented
from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb
from minik8s.util.retrylog import RetryLog

logger = logging.getLogger(__name__)

RELIST = 1.0  # seconds
_KINDS = {
    "CONTAINER_CREATED": "CONTAINER_CREATED_EVENT",
    "CONTAINER_RUNNING": "CONTAINER_STARTED_EVENT",
    "SANDBOX_READY": "CONTAINER_STARTED_EVENT",
}

#: ``{id: (sandbox, state)}`` of all sandboxes and containers
type Seen = dict[str, tuple[str, str]]


def changes(before: Seen, now: Seen) -> list[tuple[str, str, str]]:
    """Diff two listings into ``(sandbox id, container id, event type)`` tuples. A sandbox's event has its id twice."""
    events = []
    for object_id, (sandbox, state) in now.items():
        if before.get(object_id) != (sandbox, state):
            events.append((sandbox, object_id, _KINDS.get(state, "CONTAINER_STOPPED_EVENT")))
    for object_id, (sandbox, _state) in before.items():
        if object_id not in now:
            events.append((sandbox, object_id, "CONTAINER_DELETED_EVENT"))
    return events


async def watch(
    connection: Connection, relist: Callable[[], Awaitable[Seen]], hub: EventHub, *, stream: bool = True
) -> None:
    """Publish the runtime's container events to ``hub`` until cancelled.

    Events come from ``GetContainerEvents``, which may include other nodes' containers. If ``stream`` is false or the
    runtime lacks that call, they are derived by comparing successive results of ``relist()``, which lists
    all sandboxes and containers with their states.
    """
    previous: Seen = {}
    use_stream = stream
    retries = RetryLog(logger)
    while True:
        try:
            if use_stream:
                async for event in connection.events():
                    sandbox = event.pod_sandbox_status.id or event.container_id
                    hub.publish(sandbox, event.container_id, pb.ContainerEventType.Name(event.container_event_type))
        except Unimplemented:
            use_stream = False
        except RuntimeServiceError as error:
            retries.failed("the container runtime's events broke off", error, logging.WARNING)
        except Exception:
            logger.exception("the container runtime's event stream failed")
        await asyncio.sleep(RELIST)
        try:
            current = await relist()
        except RuntimeServiceError as error:
            retries.failed("relist", error, logging.WARNING)
            continue
        except Exception:
            logger.exception("relist failed")
            continue
        for change in changes(previous, current):
            hub.publish(*change)
        previous = current
