"""Eviction signals and thresholds, and the pure logic that turns them into pressure conditions."""

from dataclasses import dataclass

from minik8s.apimachinery import quantity
from minik8s.util.host.diskspace import EVICTION_BYTES, EVICTION_INODES, Margin

#: Signal -> (the node condition that it causes, the starved resource).
SIGNALS = {
    "memory.available": ("MemoryPressure", "memory"),
    "nodefs.available": ("DiskPressure", "ephemeral-storage"),
    "nodefs.inodesFree": ("DiskPressure", "inodes"),
    "imagefs.available": ("DiskPressure", "ephemeral-storage"),
    "imagefs.inodesFree": ("DiskPressure", "inodes"),
    # Upstream accepts thresholds for these, and ignores them. Here they are never measured.
    "containerfs.available": ("DiskPressure", "ephemeral-storage"),
    "containerfs.inodesFree": ("DiskPressure", "inodes"),
    "pid.available": ("PIDPressure", "pids"),
}


@dataclass(frozen=True, slots=True)
class Observations:
    """Available amounts and capacities by eviction signal."""

    available: dict[str, int]
    capacity: dict[str, int]


@dataclass(frozen=True, slots=True)
class Threshold:
    """An eviction threshold, which is met when the ``signal`` falls below ``amount``.

    ``reclaim`` is how far above ``amount`` the signal must recover once evictions have begun. Both are quantities or
    percentages. ``grace`` is the seconds for which a soft threshold must be met before pods are evicted; None for a
    hard one.
    """

    signal: str
    amount: str
    grace: float | None = None
    reclaim: str = "0"

    @property
    def condition(self) -> str:
        return SIGNALS[self.signal][0]

    @property
    def resource(self) -> str:
        return SIGNALS[self.signal][1]

    def least(self, observations: Observations) -> int:
        """Return the smallest available amount at which the threshold is not met."""
        return units(self.amount, observations.capacity[self.signal])


def units(amount: str, capacity: int) -> int:
    """Resolve a quantity, or a percentage of ``capacity``, to a number."""
    return int(float(amount[:-1]) * capacity / 100) if amount.endswith("%") else quantity.value(amount)


def default_hard(size: int = 0, inodes: int = 0) -> str:
    """Return the default of ``--eviction-hard`` for a disk with this many bytes and inodes.

    It has ``nodefs.available<3%`` for a disk of 50 GB, and ``nodefs.available<2Gi`` for one of 2 TB.
    """
    disk = f"nodefs.available<{_amount(EVICTION_BYTES, size)},nodefs.inodesFree<{_amount(EVICTION_INODES, inodes)}"
    return f"memory.available<100Mi,{disk},pid.available<3%"


def _amount(margin: Margin, total: int) -> str:
    return margin.cap if margin.of(total) == margin.limit else f"{margin.percent}%"


class PressureTracker:
    """Tracks which eviction thresholds are met and the node conditions that they cause.

    A condition stays true for ``transition`` seconds after its thresholds were last met, so that it does not flap.
    """

    def __init__(self, thresholds: list[Threshold], transition: float) -> None:
        self._thresholds = thresholds
        self._transition = transition
        self._met_since: dict[Threshold, float] = {}
        self._due: list[Threshold] = []
        self._condition_last_met: dict[str, float] = {}
        self.conditions: set[str] = set()

    def synchronize(self, observations: Observations, now: float) -> list[Threshold]:
        """Update ``conditions`` and return the thresholds that call for an eviction now, memory first."""
        met = [t for t in self._thresholds if self._is_met(t, observations)]
        self._met_since = {t: self._met_since.get(t, now) for t in met}
        self._condition_last_met |= {t.condition: now for t in met}
        self.conditions = {
            condition
            for condition, last_met in self._condition_last_met.items()
            if last_met == now or now - last_met < self._transition
        }
        self._due = [t for t in met if now - self._met_since[t] >= (t.grace or 0)]
        return sorted(self._due, key=lambda t: t.resource != "memory")

    def _is_met(self, threshold: Threshold, observations: Observations) -> bool:
        capacity = observations.capacity.get(threshold.signal)
        if not capacity:  # not measured, or unlimited
            return False
        reclaim_margin = units(threshold.reclaim, capacity) if threshold in self._due else 0
        return observations.available[threshold.signal] < threshold.least(observations) + reclaim_margin
