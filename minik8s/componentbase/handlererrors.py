"""Logs and counts an exception that a handler raised for one object. Upstream: ``utilruntime.HandleError``.

Such an exception is a bug. Its caller goes on with the other handlers and objects: the object is stored, so a process
that ended would meet it again at each start.
"""

import logging
from typing import TYPE_CHECKING

from minik8s.util.world import World, current_world

if TYPE_CHECKING:
    from prometheus_client import Counter

log = logging.getLogger(__name__)

METRIC = "minik8s_handler_errors_total"
HELP = "Exceptions raised by a handler, an index function or a transform for one object."
LABELS = ("resource", "operation")


def report(resource: str, key: str, operation: str, error: Exception) -> None:
    """Log ``error`` with its traceback, and count it. ``operation`` says what raised it, such as ``add handler``."""
    log.error("%s %s: %s failed", resource, key, operation, exc_info=error, stacklevel=2)
    current_world().local(_counter).labels(resource, operation).inc()


def samples() -> dict[tuple[str, ...], float]:
    """Return the counts by resource and operation, for a process that does not serve its world's registry."""
    (family,) = current_world().local(_counter).collect()
    return {tuple(sample.labels.values()): sample.value for sample in family.samples if sample.name == METRIC}


def _counter(world: World) -> Counter:
    from prometheus_client import Counter  # noqa: PLC0415 - a process without errors may never need it

    return Counter(METRIC, HELP, LABELS, registry=world.metrics_registry)
