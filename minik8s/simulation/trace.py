"""Formats the store's changes as the lines of a trace: one line a write, with what matters about the object."""

from collections.abc import Iterator

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.simulation.history import Change
from minik8s.util.formats.printable import printable

_MESSAGE_LENGTH = 160


def line(change: Change) -> str:
    """Return the line for a change, such as ``412 MODIFIED Pod default/web-0 node=hollow-1 phase=Running Ready``."""
    facts = () if change.new is None else _facts(change.kind, change.new)
    return printable(" ".join((str(change.revision), change.type, change.kind, meta.key(change.obj), *facts)))


def _section(obj: Object, name: str) -> Object:
    """Return an object's spec or status. In a custom resource these may be of any type."""
    section = obj.get(name)
    return section if isinstance(section, dict) else {}


def _facts(kind: str, obj: Object) -> Iterator[str]:
    """Yield the words that sum up an object's state."""
    if kind == "Event":
        yield f"{obj.get('reason')}: {str(obj.get('message') or '')[:_MESSAGE_LENGTH]}"
        return
    spec = _section(obj, "spec")
    status = _section(obj, "status")
    if "nodeName" in spec:
        yield f"node={spec['nodeName']}"
    if "replicas" in spec:
        yield f"desired={spec['replicas']}"
    if kind == "Node":
        yield from (f"taint={taint['key']}:{taint['effect']}" for taint in spec.get("taints") or ())
    yield from (f"{name}={value}" for name, value in status.items() if name == "phase" or type(value) is int)
    conditions = status.get("conditions")
    for condition in conditions if isinstance(conditions, list) else ():
        if isinstance(condition, dict) and condition.get("status") == "True":
            yield str(condition.get("type"))
    if meta.is_deleting(obj):
        yield "terminating"
    if finalizers := obj["metadata"].get("finalizers"):
        yield f"finalizers={','.join(finalizers)}"
