"""Selectors of devices, as claims and DeviceClasses have them: ``device.attributes["gpu.example.com"].memory > 8``.

What a driver names without a domain is in its own. A domain that the device has nothing of is empty, and no error.
"""

from functools import cache
from typing import Any, Final

from minik8s.apimachinery import quantity
from minik8s.apimachinery.cel.environment import Pool
from minik8s.apimachinery.cel.errors import Budget, CompileError, EvaluationError, Failure
from minik8s.apimachinery.cel.library.versions import parse
from minik8s.apimachinery.cel.program import Program
from minik8s.apimachinery.cel.schemas import Types
from minik8s.apimachinery.cel.values import named
from minik8s.apimachinery.meta import Object

_BY_DOMAIN: Final[Object] = {"type": "object", "additionalProperties": {"x-kubernetes-int-or-string": True}}
_DEVICE: Final[Object] = {
    "type": "object",
    "properties": {
        "driver": {"type": "string"},
        "attributes": _BY_DOMAIN,
        "capacity": _BY_DOMAIN,
        "allowMultipleAllocations": {"type": "boolean"},
    },
}
_HINT = "consider using CEL optional chaining (.? followed by orValue()) or guarding the check with has() for optional fields"


@cache
def _known() -> tuple[str, Pool]:
    types = Types()
    return types.of(_DEVICE), Pool(types.descriptors(), bindings=True)


class Selector:
    """One expression. Raises CompileError with upstream's text."""

    def __init__(self, expression: str) -> None:
        kind, pool = _known()
        try:
            self._program = Program(expression, {"device": kind}, pool)
        except CompileError as error:
            raise CompileError(f"compilation failed: {error}") from None
        if self._program.type not in ("bool", "dyn"):
            raise CompileError(f"must evaluate to bool or the unknown type, not {self._program.type}")

    def matches(self, seen: Object, budget: Budget) -> bool:
        """``seen`` is what :func:`as_seen` makes of a device. Raises EvaluationError."""
        try:
            found = self._program.evaluate({"device": seen}, budget)
        except Failure as error:
            raise EvaluationError(f"{error}. {_HINT}" if "no such key:" in str(error) else str(error)) from None
        if type(found) is not bool:
            raise EvaluationError("CEL result could not be converted to bool")
        return found


def wrong(expression: str) -> str:
    """What is wrong with a selector; empty for nothing."""
    try:
        Selector(expression)
    except CompileError as error:
        return str(error)
    return ""


@named("map")
class _Domains(dict[str, dict[str, Any]]):
    def __missing__(self, domain: str) -> dict[str, Any]:
        return {}


def as_seen(driver: str, device: Object) -> Object:
    """A device of a ResourceSlice as expressions see it. Raises EvaluationError for what validation would not have let in."""
    attributes, capacity = _Domains(), _Domains()
    for name, attribute in (device.get("attributes") or {}).items():
        domain, _, own = name.rpartition("/")
        attributes.setdefault(domain or driver, {})[own] = _value(attribute)
    for name, amount in (device.get("capacity") or {}).items():
        domain, _, own = name.rpartition("/")
        capacity.setdefault(domain or driver, {})[own] = quantity.parse(str(amount["value"]))
    shared = bool(device.get("allowMultipleAllocations"))
    return {"driver": driver, "attributes": attributes, "capacity": capacity, "allowMultipleAllocations": shared}


def _value(attribute: Object) -> Any:
    if "version" in attribute:
        return parse(attribute["version"])
    found = next((attribute[kind] for kind in ("int", "bool", "string") if kind in attribute), None)
    if found is None:
        raise EvaluationError("unsupported attribute value")
    return found
