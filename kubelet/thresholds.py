"""When a node is under pressure: signals, thresholds, and how long a condition outlives its cause. Pure."""

from dataclasses import dataclass

from minik8s.apimachinery import quantity

#: Signal -> the condition that it causes, and what the node is then low on.
SIGNALS = {
    "memory.available": ("MemoryPressure", "memory"),
    "nodefs.available": ("DiskPressure", "ephemeral-storage"),
    "nodefs.inodesFree": ("DiskPressure", "inodes"),
    "imagefs.available": ("DiskPressure", "ephemeral-storage"),
    "imagefs.inodesFree": ("DiskPressure", "inodes"),
    "pid.available": ("PIDPressure", "pids"),
}


@dataclass(frozen=True, slots=True)
class Observations:
    """What is left, and of how much, by the signals that evictions are about."""

    available: dict[str, int]
    capacity: dict[str, int]


@dataclass(frozen=True, slots=True)
class Threshold:
    """``amount`` and ``reclaim`` are quantities or percentages. A soft one has ``grace``: seconds until somebody has to go."""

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

    def least(self, room: Observations) -> int:
        return units(self.amount, room.capacity[self.signal])


def units(amount: str, capacity: int) -> int:
    return int(float(amount[:-1]) * capacity / 100) if amount.endswith("%") else quantity.value(amount)


class PressureTracker:
    """What was seen so far. ``transition``: seconds that a condition stays after it was last seen, so that it does not flap."""

    def __init__(self, thresholds: list[Threshold], transition: float) -> None:
        self._thresholds, self._transition = thresholds, transition
        self._since: dict[Threshold, float] = {}
        self._last: dict[str, float] = {}
        self.conditions: set[str] = set()

    def synchronize(self, room: Observations, now: float) -> list[Threshold]:
        """Those for which somebody has to go now, memory first; ``conditions`` are as of now, too."""
        met = [t for t in self._thresholds if self._is_met(t, room)]
        self._since = {t: self._since.get(t, now) for t in met}
        self._last |= {t.condition: now for t in met}
        self.conditions = {c for c, last in self._last.items() if last == now or now - last < self._transition}
        due = [t for t in met if now - self._since[t] >= (t.grace or 0)]
        return sorted(due, key=lambda t: t.resource != "memory")

    def _is_met(self, threshold: Threshold, room: Observations) -> bool:
        capacity = room.capacity.get(threshold.signal)
        if not capacity:  # not measured, or without bounds
            return False
        more = units(threshold.reclaim, capacity) if threshold in self._since else 0
        return room.available[threshold.signal] < threshold.least(room) + more
