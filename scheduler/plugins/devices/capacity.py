"""Consumable capacity: how much of a shared device a request uses, given the device's request policy."""

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.quantity import Quantity
from minik8s.scheduler.devices import Amounts


def taken(device: Object, asked: Object) -> Amounts | None:
    """Return the capacity that a request for the amounts ``asked`` consumes, or None if the device cannot provide it."""
    capacities = device.get("capacity") or {}
    if asked.keys() - capacities.keys():
        return None
    found = {}
    for name, capacity in capacities.items():
        amount = _rounded(asked.get(name), capacity)
        if amount is None:
            return None
        found[name] = amount
    return found


def fits(device: Object, *uses: Amounts) -> bool:
    """Return whether the sum of ``uses`` is within each of the device's capacities."""
    for name, capacity in (device.get("capacity") or {}).items():
        total = sum((use[name] for use in uses if name in use), Quantity(0))
        if quantity.parse(capacity["value"]) < total:
            return False
    return True


def _rounded(asked: str | None, capacity: Object) -> Quantity | None:
    """Round a requested amount up to one that the policy allows. Without a request, use the default or the whole
    capacity.
    """
    policy = capacity.get("requestPolicy") or {}
    if asked is None:
        return quantity.parse(policy.get("default") or capacity["value"])
    amount = quantity.parse(asked)
    if (among := policy.get("validRange")) is not None:
        return _in_range(amount, {name: quantity.parse(text) for name, text in among.items()})
    if values := policy.get("validValues"):
        return next((value for value in map(quantity.parse, values) if not value < amount), None)
    return amount


def _in_range(amount: Quantity, among: Amounts) -> Quantity | None:
    least = among.get("min", Quantity(0))
    most = among.get("max")
    step = among.get("step")
    if amount < least:
        amount = least
    elif step is not None:
        steps = -((least.value - amount.value) // step.value)
        amount = Quantity(least.value + steps * step.value, format=amount.format)
    return None if most is not None and most < amount else amount
