"""Parses a ResourceClaim into device requests, each with its alternatives, and constraints across requests."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from minik8s.api.tolerations import tolerates
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.scheduler.plugins.devices.matching import AllocationError
from minik8s.scheduler.plugins.devices.pools import Device

#: Looks up a DeviceClass by name; None if it does not exist.
type Classes = Callable[[str], Object | None]


@dataclass(slots=True, eq=False)
class DeviceRequest:
    """A device request, or one alternative of it, named ``request`` or ``request/subrequest``.

    ``count`` is None for all matching devices.
    """

    name: str
    device_class: Object
    selectors: list[Object]
    tolerations: list[Object]
    count: int | None
    admin: bool = False
    capacity: Object = field(default_factory=dict)  # how much of a device, by the names of its capacities
    #: The matching devices, for allocation mode All.
    all_devices: list[Device] = field(default_factory=list)

    def tolerates_taints(self, device: Device) -> bool:
        """Return whether the request tolerates the device's NoSchedule and NoExecute taints."""
        return all(
            taint["effect"] not in ("NoSchedule", "NoExecute")
            or any(tolerates(t, taint["key"], taint.get("value") or "", taint["effect"]) for t in self.tolerations)
            for taint in device.taints
        )


def requests(claim: Object, classes: Classes) -> Iterator[list[DeviceRequest]]:
    """Yield the list of alternatives for each of the claim's requests. Raises AllocationError for a missing device
    class.
    """
    for request in (claim["spec"].get("devices") or {}).get("requests") or ():
        name = request["name"]
        if "exactly" in request:
            yield [_resolve_request(name, request["exactly"], classes)]
        elif request.get("firstAvailable"):
            yield [
                _resolve_request(f"{name}/{subrequest['name']}", subrequest, classes)
                for subrequest in request["firstAvailable"]
            ]
        else:
            raise AllocationError(f"resource claim {meta.key(claim)}, request {name}: unknown request type")


def _resolve_request(name: str, spec: Object, classes: Classes) -> DeviceRequest:
    device_class = classes(spec["deviceClassName"])
    if device_class is None:
        raise AllocationError(f"request {name}: device class {spec['deviceClassName']} does not exist")
    return DeviceRequest(
        name,
        device_class,
        spec.get("selectors") or [],
        spec.get("tolerations") or [],
        None if spec["allocationMode"] == "All" else int(spec["count"]),
        bool(spec.get("adminAccess")),
        (spec.get("capacity") or {}).get("requests") or {},
    )


class Constraint:
    """Requires the devices of some requests to have equal (``matchAttribute``) or distinct (``distinctAttribute``)
    values of an attribute.
    """

    def __init__(self, spec: Object) -> None:
        self._requests = frozenset(spec.get("requests") or ())
        self._must_match = "matchAttribute" in spec
        self._attribute: str = spec["matchAttribute"] if self._must_match else spec["distinctAttribute"]
        self._values: list[Object] = []

    def add(self, request: str, device: Device) -> bool:
        """Add the device if it satisfies the constraint together with those added before. Return whether it does."""
        if not self._applies_to(request):
            return True
        value = device.attribute(self._attribute)
        if value is None:
            return False
        if self._must_match:
            fits = not self._values or value == self._values[0]
        else:
            fits = value not in self._values
        if fits:
            self._values.append(value)
        return fits

    def remove(self, request: str) -> None:
        """Undo the last ``add`` for this request, when backtracking."""
        if self._applies_to(request):
            self._values.pop()

    def _applies_to(self, request: str) -> bool:
        return not self._requests or request in self._requests or request.partition("/")[0] in self._requests


def constraints(claim: Object) -> list[Constraint]:
    """Return the claim's device constraints. Raises AllocationError for an unsupported type."""
    specs = (claim["spec"].get("devices") or {}).get("constraints") or []
    for index, spec in enumerate(specs):
        if "matchAttribute" not in spec and "distinctAttribute" not in spec:
            error_prefix = f"claim {meta.key(claim)}, constraint #{index}"
            raise AllocationError(f"{error_prefix}: empty constraint (unsupported constraint type?)")
    return [Constraint(spec) for spec in specs]
