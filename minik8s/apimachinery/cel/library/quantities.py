"""The CEL quantity library: ``quantity("1Gi").isGreaterThan(quantity("500M"))``."""

import operator

from minik8s.apimachinery import quantity
from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.values import MAX_INT, MIN_INT
from minik8s.apimachinery.quantity import Quantity

quantities = Library()
_QUANTITY = "kubernetes.Quantity"


def _try_parse(text: str) -> Quantity | None:
    try:
        return quantity.parse(text)
    except ValueError:
        return None


@quantities(f"quantity(string) -> {_QUANTITY}", metered=True, base_cost=4)
def parse(budget: Budget, text: str) -> Quantity:
    budget.spend_scan(len(text))
    try:
        return quantity.parse(text)
    except ValueError as error:
        raise Failure(str(error)) from None


@quantities("isQuantity(string) -> bool", metered=True, base_cost=4)
def is_quantity(budget: Budget, text: str) -> bool:
    budget.spend_scan(len(text))
    return _try_parse(text) is not None


def _is_int64(amount: Quantity) -> bool:
    """Report whether a quantity is an integer that fits in 64 bits."""
    return amount == Quantity(amount.value) and MIN_INT <= amount.value <= MAX_INT


@quantities(f"({_QUANTITY}).asInteger() -> int")
def as_integer(amount: Quantity) -> int:
    if not _is_int64(amount):
        raise Failure("cannot convert value to integer")
    return amount.value


@quantities(f"({_QUANTITY}).asApproximateFloat() -> double")
def as_float(amount: Quantity) -> float:
    return float(amount.unscaled) * 10.0**amount.scale if amount.scale >= 0 else amount.unscaled / 10**-amount.scale


quantities.add(f"({_QUANTITY}).isInteger() -> bool", _is_int64)
quantities.add(f"sign({_QUANTITY}) -> int", lambda amount: amount.sign)
quantities.add(f"({_QUANTITY}).isGreaterThan({_QUANTITY}) -> bool", operator.gt)
quantities.add(f"({_QUANTITY}).isLessThan({_QUANTITY}) -> bool", operator.lt)
quantities.add(f"({_QUANTITY}).compareTo({_QUANTITY}) -> int", lambda one, other: (one > other) - (one < other))
quantities.add(f"({_QUANTITY}).add({_QUANTITY}) -> {_QUANTITY}", operator.add)
quantities.add(f"({_QUANTITY}).sub({_QUANTITY}) -> {_QUANTITY}", operator.sub)
quantities.add(f"({_QUANTITY}).add(int) -> {_QUANTITY}", lambda amount, number: amount + Quantity(number))
quantities.add(f"({_QUANTITY}).sub(int) -> {_QUANTITY}", lambda amount, number: amount - Quantity(number))
