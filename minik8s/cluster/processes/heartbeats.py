"""Tells a Lease that a running component has renewed from a stored one."""

import time
from typing import Any

from minik8s.apimachinery import meta


class Heartbeats:
    """Tells whether a component on this machine has renewed its Lease since the Unix time ``began``."""

    def __init__(self, began: float) -> None:
        self._began = began
        self._first_seen: dict[str, float] = {}

    def is_new(self, lease: dict[str, Any]) -> bool:
        """A date in the future proves nothing, and a change proves a renewal however the clock has stepped."""
        stamp = lease.get("spec", {}).get("renewTime")
        renewed = meta.parse_time(stamp) if stamp else 0.0
        has_changed = self._first_seen.setdefault(lease["metadata"]["name"], renewed) != renewed
        return has_changed or self._began <= renewed <= time.time()
