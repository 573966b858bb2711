"""Reads and advances the wall clock of a test cluster."""

import contextlib
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Protocol

from minik8s.componentbase import clock
from minik8s.util.errors import ClusterError


class _Cluster(Protocol):
    """The part of :class:`testing.cluster.Cluster` that a clock uses."""

    @property
    def components(self) -> list[str]: ...
    def kill(self, component: str, number: int) -> int: ...


class Clock:
    """The wall clock shared by all cluster components. Containers and the test process keep the real time.

    It never moves back, so later tests on the same cluster see the advanced time too.
    """

    def __init__(self, cluster: _Cluster, file: Path) -> None:
        self._cluster = cluster
        self._file = file

    def now(self) -> datetime:
        """Return the cluster's time, in UTC."""
        return datetime.now(UTC) + timedelta(seconds=clock.ahead(self._file))

    def advance(self, **by: float) -> datetime:
        """Move the clock forward by :class:`datetime.timedelta` arguments, as in ``advance(days=1)``. Return the new
        time.
        """
        step = timedelta(**by).total_seconds()
        if step < 0:
            raise ValueError("the cluster's clock cannot move back: existing timestamps would lie in the future")
        clock.move(self._file, clock.ahead(self._file) + step)
        for component in self._cluster.components:
            with contextlib.suppress(ClusterError):  # it is restarting and will read the new time
                self._cluster.kill(component, clock.MOVED)
        return self.now()
