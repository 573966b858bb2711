"""Consumable capacity: how much of a shared device a request uses, given the device's request policy."""

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.quantity import Quantity
from minik8s.scheduler.devices import Amounts


def taken(device: Object, requested: Object) -> Amounts | None:
    """Return the capacity that the ``requested`` amounts consume, or None if the device cannot provide them."""
    capacities = device.get("capacity") or {}
    if requested.keys() - capacities.keys():
        return None
    consumed = {}
    for name, capacity in capacities.items():
        amount = _rounded(requested.get(name), capacity)
        if amount is None:
            return None
        consumed[name] = amount
    return consumed


def fits(device: Object, *uses: Amounts) -> bool:
    """Return whether the sum of ``uses`` is within each of the device's capacities."""
    for name, capacity in (device.get("capacity") or {}).items():
        total = sum((use[name] for use in uses if name in use), Quantity(0))
        if quantity.parse(capacity["value"]) < total:
            return False
    return True


def _rounded(requested: str | None, capacity: Object) -> Quantity | None:
    """Round a requested amount up to one that the policy allows. Without a request, use the default or the whole
    capacity.
    """
    policy = capacity.get("requestPolicy") or {}
    if requested is None:
        return quantity.parse(policy.get("default") or capacity["value"])
    amount = quantity.parse(requested)
    if (valid_range := policy.get("validRange")) is not None:
        return _in_range(amount, {name: quantity.parse(text) for name, text in valid_range.items()})
    if values := policy.get("validValues"):
        return next((value for value in map(quantity.parse, values) if not value < amount), None)
    return amount


def _in_range(amount: Quantity, valid_range: Amounts) -> Quantity | None:
    """Round the amount up to the range's minimum or its next step. Return None if that exceeds the maximum."""
    minimum = valid_range.get("min", Quantity(0))
    maximum = valid_range.get("max")
    step = valid_range.get("step")
    if amount < minimum:
        amount = minimum
    elif step is not None:
        steps = -((minimum.value - amount.value) // step.value)
        amount = Quantity(minimum.value + steps * step.value, format=amount.format)
    return None if maximum is not None and maximum < amount else amount
