"""Evaluates CEL device selectors, caching the result per expression and device."""

from collections import OrderedDict

from minik8s.api.resourceclaims import DeviceId
from minik8s.apimachinery.cel import Budget, CompileError, EvaluationError, OutOfBudget
from minik8s.apimachinery.cel.devices import Selector, device_variable
from minik8s.apimachinery.meta import Object
from minik8s.scheduler.plugins.devices.pools import Device

_MAX_SELECTORS = 256
_MAX_RESULTS = 100_000


class AllocationError(Exception):
    """The claims cannot be allocated until they, their classes or the pools change. The message is upstream's."""


class InvalidPools(AllocationError):
    """A node's pools are invalid. Unlike after other allocation errors, the pod may still get another node."""


class SelectorCache:
    """Caches compiled CEL selectors, and their result for each device."""

    def __init__(self) -> None:
        self._selectors: OrderedDict[str, Selector] = OrderedDict()
        self._results: dict[tuple[str, DeviceId], bool] = {}
        self._variables: dict[DeviceId, Object] = {}
        self._epoch = 0

    def renew(self, epoch: int) -> None:
        """Clear the result cache if the devices have changed (a new ``epoch``) or the cache is full."""
        if epoch != self._epoch or len(self._results) > _MAX_RESULTS:
            self._results.clear()
            self._variables.clear()
            self._epoch = epoch

    def all_match(self, whose: str, selectors: list[Object], device: Device, budget: Budget) -> bool:
        """Return whether the device matches all CEL ``selectors``. ``whose`` names their class or claim in error
        messages.

        Raises AllocationError if an expression fails, and OutOfBudget if evaluation exhausts ``budget``.
        """
        return all(
            self._matches(f"{whose}: selector #{index}", selector, device, budget)
            for index, selector in enumerate(selectors)
        )

    def _matches(self, error_prefix: str, selector: Object, device: Device, budget: Budget) -> bool:
        expression = selector["cel"]["expression"]
        key = expression, device.id
        if key not in self._results:
            try:
                self._results[key] = self._compile(expression).matches(self._device_variable(device), budget)
            except OutOfBudget:
                raise
            except CompileError as error:
                raise AllocationError(f"{error_prefix}: CEL compile error: {error}") from None
            except EvaluationError as error:
                raise AllocationError(
                    f"{error_prefix} on device {'/'.join(device.id)}: CEL runtime error: {error}"
                ) from None
        return self._results[key]

    def _compile(self, expression: str) -> Selector:
        compiled = self._selectors.get(expression) or Selector(expression)
        self._selectors[expression] = compiled
        self._selectors.move_to_end(expression)
        if len(self._selectors) > _MAX_SELECTORS:
            self._selectors.popitem(last=False)
        return compiled

    def _device_variable(self, device: Device) -> Object:
        if device.id not in self._variables:
            self._variables[device.id] = device_variable(device.driver, device.spec)
        return self._variables[device.id]
