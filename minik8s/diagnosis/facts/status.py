"""Reads the conditions of an object of any kind. A custom kind's status may have any shape, so no type is trusted."""

from typing import Any

from minik8s.apimachinery.meta import Object

#: Endings of the condition types that are bad when True, and of those that are bad unless True.
_BAD = (
    "failed failure error degraded stalled pressure unavailable unhealthy notready denied conflicted invalid dangling "
    "nonstructuralschema"
)
_GOOD = (
    "ready available healthy established accepted programmed resolvedrefs synced valid reconciled succeeded applied "
    "scheduled abletoscale scalingactive disruptionallowed conformant"
)


def mapping(value: Any) -> Object:
    """Return the value if it is a JSON object, and else an empty one."""
    return value if isinstance(value, dict) else {}


def _mappings(value: Any) -> list[Object]:
    return [each for each in value if isinstance(each, dict)] if isinstance(value, list) else []


def conditions(obj: Object) -> list[Object]:
    """Return the object's conditions, with those for each listener of a Gateway and each parent of a route."""
    status = mapping(obj.get("status"))
    holders = [status, *_mappings(status.get("listeners")), *_mappings(status.get("parents"))]
    return [condition for holder in holders for condition in _mappings(holder.get("conditions"))]


def is_good(condition: Object) -> bool | None:
    """Return whether a condition reports health, or None if its type does not say which status is the good one."""
    kind = str(condition.get("type")).lower()
    is_true = str(condition.get("status")) == "True"
    if kind.endswith(tuple(_BAD.split())):
        return not is_true
    return is_true if kind.endswith(tuple(_GOOD.split())) else None


def summary(obj: Object) -> str:
    """Return the object's conditions or phase as a phrase that follows its name in a sentence."""
    if states := dict.fromkeys(f"{condition.get('type')}={condition.get('status')}" for condition in conditions(obj)):
        return f"reports {', '.join(states)}"
    phase = mapping(obj.get("status")).get("phase")
    return f"is {phase}" if phase else "exists, and reports no conditions"


def addresses(obj: Object) -> list[str]:
    """Return the load balancer addresses in the status of a Service or an Ingress."""
    given = ((obj.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    return [each.get("ip") or each.get("hostname", "") for each in given]
