"""The latest probe results by container ID, read by pod workers and status generation."""

from collections.abc import Callable
from enum import Enum
from typing import Literal

type _Field = Literal["livenessProbe", "readinessProbe", "startupProbe"]
_FIELDS: dict[str, _Field] = {"Liveness": "livenessProbe", "Readiness": "readinessProbe", "Startup": "startupProbe"}


class ProbeType(Enum):
    LIVENESS = "Liveness"
    READINESS = "Readiness"
    STARTUP = "Startup"

    @property
    def field(self) -> _Field:
        """The name of the container field that defines this probe."""
        return _FIELDS[self.value]


class ResultsManager:
    """Caches probe results: True, False, or None while unknown. Calls ``on_change(uid)`` when one changes."""

    def __init__(self, on_change: Callable[[str], None] = lambda uid: None) -> None:
        self._results: dict[tuple[ProbeType, str], bool] = {}
        self._on_change = on_change

    def get(self, kind: ProbeType, container_id: str) -> bool | None:
        return self._results.get((kind, container_id))

    def set(self, kind: ProbeType, container_id: str, good: bool, pod_uid: str) -> None:
        if self._results.get((kind, container_id)) is not good:
            self._results[kind, container_id] = good
            self._on_change(pod_uid)

    def forget(self, kind: ProbeType, container_id: str) -> None:
        self._results.pop((kind, container_id), None)
