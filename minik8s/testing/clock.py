"""Reads and advances the wall clock of a test cluster."""

import contextlib
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError
from minik8s.componentbase import clock

if TYPE_CHECKING:
    from minik8s.testing.cluster import Cluster


class Clock:
    """The wall clock shared by all cluster components. Containers and the test process keep the real time.

    It never moves back, so later tests on the same cluster see the advanced time too.
    """

    def __init__(self, cluster: "Cluster") -> None:
        self._cluster, self._file = cluster, cluster.home.clock

    def now(self) -> datetime:
        return datetime.now(UTC) + timedelta(seconds=clock.ahead(self._file))

    def advance(self, **by: float) -> datetime:
        """Move the clock forward by :class:`datetime.timedelta` arguments, as in ``advance(days=1)``. Return the new
        time.
        """
        step = timedelta(**by).total_seconds()
        if step < 0:
            raise ValueError("a cluster's clock goes ahead only: objects would be younger than their changes")
        clock.move(self._file, clock.ahead(self._file) + step)
        for component in self._cluster.components:
            with contextlib.suppress(ClusterError):  # it is restarting and will read the new time
                self._cluster.kill(component, clock.MOVED)
        return self.now()
