"""The spans of admission: one for each phase, and one for each plugin that changes or rejects the object."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

from minik8s.apiserver.admission.chain import Attributes, Step
from minik8s.apiserver.endpoint import copy_of
from minik8s.componentbase.tracing import tracehooks
from minik8s.componentbase.tracing.spans import Span
from minik8s.util.formats import jsonvalue


@contextmanager
def traced_steps(steps: Sequence[Step], mutating: bool) -> Iterator[Sequence[Step]]:
    """Record a phase as a child of the active span, if there is one. Yield its steps, each wrapped in its own span."""
    parent = tracehooks.active()
    if not isinstance(parent, Span):
        yield steps
        return
    name = "Mutating admission" if mutating else "Validating admission"
    with parent.child(name, "", "minik8s.apiserver.admission.chain") as phase:
        phase.attributes["plugins"] = [_plugin_name(step) for step in steps]
        yield [partial(_trace_step, phase, step, mutating) for step in steps]


async def _trace_step(phase: Span, step: Step, mutating: bool, attributes: Attributes) -> None:
    before = _snapshot(attributes.obj) if mutating else None
    span = phase.child(_plugin_name(step), "", step)  # recorded only if it is ended
    try:
        await step(attributes)
    except Exception as error:
        span.summary = "rejected"
        span.error = str(error)
        span.end()
        raise
    if mutating and not jsonvalue.equal(attributes.obj, before):
        span.summary = "mutated"
        span.end()


def _plugin_name(step: Step) -> str:
    return type(getattr(step, "__self__", step)).__name__


def _snapshot(obj: Any) -> Any:
    return None if obj is None else copy_of(obj)
