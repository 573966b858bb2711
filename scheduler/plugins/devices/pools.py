"""Collects the devices that a node can access from the pools that drivers publish in ResourceSlices."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from minik8s.apimachinery import meta, quantity, resourceclaims
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.quantity import Quantity
from minik8s.apimachinery.resourceclaims import DeviceId
from minik8s.scheduler.devices import Devices, pool_of
from minik8s.scheduler.node import NodeInfo
from minik8s.scheduler.plugins.node_affinity import node_selector_matcher

#: A counter, by its set and its own name: partitions of one piece of hardware share some.
Counters = dict[tuple[str, str], Quantity]
UPDATED = "currently being updated"
INVALID = "currently invalid"


@dataclass(frozen=True, slots=True, eq=False)
class Device:
    """A device published in a ResourceSlice.

    ``place`` is the object whose ``nodeName``, ``nodeSelector`` or ``allNodes`` says which nodes can access it: the
    slice's spec or, with ``perDeviceNodeSelection``, the device's own. ``consumes`` are the shared counters that
    allocating it uses.
    """

    id: DeviceId
    spec: Object
    place: Object
    taints: tuple[Object, ...]
    consumes: Counters
    pool: "Pool"

    @property
    def shared(self) -> bool:
        """Whether the device may be allocated to several claims at once (``allowMultipleAllocations``)."""
        return bool(self.spec.get("allowMultipleAllocations"))

    def attribute(self, name: str) -> Object | None:
        """Return an attribute by its qualified name; attributes in the driver's own domain may be stored unqualified."""
        attributes = self.spec.get("attributes") or {}
        domain, _, own = name.rpartition("/")
        found: Object | None = attributes.get(name)
        return attributes.get(own) if found is None and domain == self.id[0] else found


@dataclass(slots=True, eq=False)
class Pool:
    """A driver's device pool, unusable if ``problem`` is set. ``left`` is what remains of its shared counters."""

    name: str
    problem: str = ""
    devices: list[Device] = field(default_factory=list)
    left: Counters = field(default_factory=dict)


def reaches(place: Object, node: NodeInfo) -> bool:
    if place.get("nodeName"):
        return bool(place["nodeName"] == node.name)
    if place.get("allNodes"):
        return True
    return "nodeSelector" in place and node_selector_matcher(place["nodeSelector"])(node)


def gather(known: Devices, node: NodeInfo) -> list[Pool]:
    """Return the pools accessible from the node, each in its newest generation. Incomplete pools are marked unusable."""
    near = [*known.slices.by_index("node", node.name), *known.slices.by_index("node", "")]
    names = {pool_of(found) for found in near if _is_relevant(found["spec"], node)}
    return [pool for name in sorted(names) if (pool := _pool(known, name, node)) is not None]


def _is_relevant(spec: Object, node: NodeInfo) -> bool:
    if spec.get("perDeviceNodeSelection"):
        return any(reaches(device, node) for device in spec.get("devices") or ())
    return reaches(spec, node)


def _pool(known: Devices, name: str, node: NodeInfo) -> Pool | None:
    slices = known.slices.by_index("pool", name)
    newest = max(_generation(found) for found in slices)
    current = sorted((found for found in slices if _generation(found) == newest), key=meta.name)
    if not any(_is_relevant(found["spec"], node) for found in current):
        return None  # this node's slices are being replaced
    if len(current) != current[0]["spec"]["pool"]["resourceSliceCount"]:
        return Pool(name, UPDATED)
    pool = Pool(name)
    for found in current:
        for counters in found["spec"].get("sharedCounters") or ():
            if any(key[0] == counters["name"] for key in pool.left):
                return Pool(name, INVALID)
            pool.left.update(_counters(counters["name"], counters))
    everywhere = [device for found in current for device in _devices(known, found["spec"], pool)]
    pool.devices = [device for device in everywhere if reaches(device.place, node)]
    unique = len({device.id for device in pool.devices}) == len(pool.devices)
    if not unique or any(device.consumes.keys() - pool.left.keys() for device in everywhere):
        return Pool(name, INVALID)
    for device in everywhere:
        if device.consumes and device.id in known.in_use:
            take(pool.left, device.consumes)
    return pool


def take(left: Counters, amounts: Counters) -> None:
    for key, amount in amounts.items():
        left[key] -= amount


def _generation(found: Object) -> int:
    return int(found["spec"]["pool"].get("generation") or 0)


def _counters(name: str, holder: Object) -> Counters:
    return {(name, own): quantity.parse(str(c["value"])) for own, c in (holder.get("counters") or {}).items()}


def _devices(known: Devices, spec: Object, pool: Pool) -> Iterator[Device]:
    rules = [rule["spec"] for rule in known.taint_rules.list()]
    apart = bool(spec.get("perDeviceNodeSelection"))
    for device in spec.get("devices") or ():
        identity = spec["driver"], spec["pool"]["name"], device["name"]
        consumes: Counters = {}
        for part in device.get("consumesCounters") or ():
            consumes |= _counters(part["counterSet"], part)
        more = (rule["taint"] for rule in rules if resourceclaims.is_selected(rule.get("deviceSelector"), identity))
        yield Device(
            identity, device, device if apart else spec, (*(device.get("taints") or ()), *more), consumes, pool
        )
