"""CEL device selectors of ResourceClaims and DeviceClasses: ``device.attributes["gpu.example.com"].memory > 8``.

An attribute without a domain belongs to its driver's domain. Looking up an unknown domain gives an empty map, not an
error.
"""

from typing import Any, Final

from minik8s.apimachinery.cel.costs import Shape, estimate_cost
from minik8s.apimachinery.cel.environment import Dialect
from minik8s.apimachinery.cel.errors import CALL_LIMIT, Budget, CompileError, EvaluationError, Failure, NoSuchKey
from minik8s.apimachinery.cel.library.quantities import parse_quantity
from minik8s.apimachinery.cel.library.versions import parse
from minik8s.apimachinery.cel.program import Program
from minik8s.apimachinery.cel.types import ANY, BOOL, STRING, object_type, parse_type
from minik8s.apimachinery.cel.values import named
from minik8s.apimachinery.meta import Object

_DEVICE: Final = object_type(
    "kubernetes.DRADevice",
    {
        "driver": STRING,
        "attributes": parse_type("map<string,map<string,any>>"),
        "capacity": parse_type("map<string,map<string,kubernetes.Quantity>>"),
        "allowMultipleAllocations": BOOL,
    },
)
_DOMAIN: Final = Shape(63, 0)
_NAME: Final = Shape(32, 0)
_ATTRIBUTE: Final = Shape(64, 0)
#: The most attributes and capacities of a device.
_ENTRIES: Final = 32
_DEVICE_SHAPE: Final = Shape(
    0,
    0,
    {
        "driver": _DOMAIN,
        "attributes": Shape(
            _ENTRIES, 0, keys=_DOMAIN, items=Shape(_ENTRIES, 0, keys=_NAME, items=_ATTRIBUTE, other_fields=_ATTRIBUTE)
        ),
        "capacity": Shape(_ENTRIES, 0, keys=_DOMAIN, items=Shape(_ENTRIES, 0, keys=_NAME, items=Shape(0, 0))),
    },
)
_HINT = (
    "consider using CEL optional chaining (.? followed by orValue()) "
    "or guarding the check with has() for optional fields"
)


class Selector:
    """A compiled device selector. The constructor raises CompileError with upstream's message."""

    def __init__(self, expression: str, *, stored: bool = True) -> None:
        try:
            self._program = Program(expression, {"device": _DEVICE}, Dialect.DEVICES, stored=stored)
        except CompileError as error:
            raise CompileError(f"{error.stage} failed: {error}") from None
        if not stored and self._program.type not in (BOOL, ANY):
            raise CompileError(f"must evaluate to bool or the unknown type, not {self._program.type}")

    def matches(self, seen: Object, budget: Budget) -> bool:
        """Evaluate the selector on a device converted by :func:`device_variable`. Raises EvaluationError."""
        try:
            matched = self._program.evaluate({"device": seen}, budget)
        except NoSuchKey as error:
            raise EvaluationError(f"{error}. {_HINT}") from None
        except Failure as error:
            raise EvaluationError(str(error)) from None
        if type(matched) is not bool:
            raise EvaluationError("CEL result could not be converted to bool")
        return matched


def selector_error(expression: str) -> str:
    """Return the compile error of a selector expression, or "" if it is valid."""
    try:
        Selector(expression, stored=False)
    except CompileError as error:
        return str(error)
    return ""


def is_too_costly(expression: str) -> bool:
    """Return whether a valid selector could exceed the cost limit on the largest device."""
    return estimate_cost(expression, {"device": _DEVICE}, _DEVICE_SHAPE, Dialect.DEVICES) > CALL_LIMIT


@named("map")
class _Domains(dict[str, dict[str, Any]]):
    """Attributes or capacities by domain, where an unknown domain is empty."""

    def __missing__(self, domain: str) -> dict[str, Any]:
        return {}


def device_variable(driver: str, device: Object) -> Object:
    """Convert a ResourceSlice device to the value of the ``device`` variable. Raises EvaluationError for an invalid
    device.
    """
    attributes = _Domains()
    capacity = _Domains()
    for name, attribute in (device.get("attributes") or {}).items():
        domain, _, short_name = name.rpartition("/")
        attributes.setdefault(domain or driver, {})[short_name] = _attribute_value(attribute)
    for name, amount in (device.get("capacity") or {}).items():
        domain, _, short_name = name.rpartition("/")
        capacity.setdefault(domain or driver, {})[short_name] = parse_quantity(str(amount["value"]))
    is_shareable = bool(device.get("allowMultipleAllocations"))
    return {"driver": driver, "attributes": attributes, "capacity": capacity, "allowMultipleAllocations": is_shareable}


def _attribute_value(attribute: Object) -> Any:
    if "version" in attribute:
        return parse(attribute["version"])
    value = next((attribute[kind] for kind in ("int", "bool", "string") if kind in attribute), None)
    if value is None:
        raise EvaluationError("unsupported attribute value")
    return value
