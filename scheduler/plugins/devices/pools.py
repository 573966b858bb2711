"""Collects the devices that a node can access from the pools that drivers publish in ResourceSlices."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from minik8s.api import resourceclaims
from minik8s.api.resourceclaims import DeviceId
from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.quantity import Quantity
from minik8s.scheduler.devices import Devices, pool_of
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.plugins.node_affinity import node_selector_matcher

#: Amounts by counter set and counter name. The partitions of one piece of hardware share a counter set.
type Counters = dict[tuple[str, str], Quantity]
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
    pool: Pool

    @property
    def driver(self) -> str:
        driver, _pool, _name = self.id
        return driver

    @property
    def shared(self) -> bool:
        """Whether the device may be allocated to several claims at once (``allowMultipleAllocations``)."""
        return bool(self.spec.get("allowMultipleAllocations"))

    def attribute(self, name: str) -> Object | None:
        """Return an attribute by its qualified name. Those in the driver's own domain may be stored unqualified."""
        attributes = self.spec.get("attributes") or {}
        domain, _, short_name = name.rpartition("/")
        value: Object | None = attributes.get(name)
        return attributes.get(short_name) if value is None and domain == self.driver else value


@dataclass(slots=True, eq=False)
class Pool:
    """A driver's device pool, unusable if ``problem`` is set. ``left`` is what remains of its shared counters."""

    name: str
    problem: str = ""
    devices: list[Device] = field(default_factory=list)
    left: Counters = field(default_factory=dict)


def reaches(place: Object, node: NodeInfo) -> bool:
    """Return whether the node matches the ``nodeName``, ``allNodes`` or ``nodeSelector`` in ``place``."""
    if place.get("nodeName"):
        return bool(place["nodeName"] == node.name)
    if place.get("allNodes"):
        return True
    return "nodeSelector" in place and node_selector_matcher(place["nodeSelector"])(node)


def gather(known: Devices, node: NodeInfo) -> list[Pool]:
    """Return the pools accessible from the node, each in its newest generation. Incomplete ones are unusable."""
    candidates = [*known.slices.by_index("node", node.name), *known.slices.by_index("node", "")]
    names = {pool_of(slice_) for slice_ in candidates if _is_relevant(slice_["spec"], node)}
    return [pool for name in sorted(names) if (pool := _pool(known, name, node)) is not None]


def _is_relevant(spec: Object, node: NodeInfo) -> bool:
    if spec.get("perDeviceNodeSelection"):
        return any(reaches(device, node) for device in spec.get("devices") or ())
    return reaches(spec, node)


def _pool(known: Devices, name: str, node: NodeInfo) -> Pool | None:
    """Build the named pool from its newest slices. Return None if the node can access none of them."""
    slices = known.slices.by_index("pool", name)
    newest = max(_generation(slice_) for slice_ in slices)
    current = sorted((slice_ for slice_ in slices if _generation(slice_) == newest), key=meta.name)
    if not any(_is_relevant(slice_["spec"], node) for slice_ in current):
        return None  # this node's slices are being replaced
    if len(current) != current[0]["spec"]["pool"]["resourceSliceCount"]:
        return Pool(name, UPDATED)
    pool = Pool(name)
    if not _add_shared_counters(pool, current):
        return Pool(name, INVALID)
    all_devices = [device for slice_ in current for device in _devices(known, slice_["spec"], pool)]
    pool.devices = [device for device in all_devices if reaches(device.place, node)]
    unique = len({device.id for device in pool.devices}) == len(pool.devices)
    if not unique or any(device.consumes.keys() - pool.left.keys() for device in all_devices):
        return Pool(name, INVALID)
    for device in all_devices:
        if device.consumes and device.id in known.in_use:
            take(pool.left, device.consumes)
    return pool


def _add_shared_counters(pool: Pool, slices: list[Object]) -> bool:
    """Add the slices' counter sets to the pool. Return False if two of them have the same name."""
    for slice_ in slices:
        for counter_set in slice_["spec"].get("sharedCounters") or ():
            if any(set_name == counter_set["name"] for set_name, _ in pool.left):
                return False
            pool.left.update(_counters(counter_set["name"], counter_set))
    return True


def take(left: Counters, amounts: Counters) -> None:
    for key, amount in amounts.items():
        left[key] -= amount


def _generation(slice_: Object) -> int:
    return int(slice_["spec"]["pool"].get("generation") or 0)


def _counters(name: str, holder: Object) -> Counters:
    return {
        (name, counter_name): quantity.parse(str(counter["value"]))
        for counter_name, counter in (holder.get("counters") or {}).items()
    }


def _devices(known: Devices, spec: Object, pool: Pool) -> Iterator[Device]:
    rules = [rule["spec"] for rule in known.taint_rules.list()]
    per_device = bool(spec.get("perDeviceNodeSelection"))
    for device in spec.get("devices") or ():
        identity = spec["driver"], spec["pool"]["name"], device["name"]
        consumes: Counters = {}
        for part in device.get("consumesCounters") or ():
            consumes |= _counters(part["counterSet"], part)
        rule_taints = (
            rule["taint"] for rule in rules if resourceclaims.is_selected(rule.get("deviceSelector"), identity)
        )
        taints = (*(device.get("taints") or ()), *rule_taints)
        yield Device(identity, device, device if per_device else spec, taints, consumes, pool)
