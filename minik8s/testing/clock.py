"""The time of day in a cluster of tests."""

import contextlib
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError
from minik8s.componentbase import clock

if TYPE_CHECKING:
    from minik8s.testing.cluster import Cluster


class Clock:
    """For all components at once, but not for containers, nor for the test. It never goes back: the tests that follow are later, too."""

    def __init__(self, cluster: "Cluster") -> None:
        self._cluster, self._file = cluster, cluster.home.clock

    def now(self) -> datetime:
        return datetime.now(UTC) + timedelta(seconds=clock.ahead(self._file))

    def advance(self, **by: float) -> datetime:
        """``advance(days=1, hours=2)``, as for :class:`datetime.timedelta`; the time that it is then."""
        step = timedelta(**by).total_seconds()
        if step < 0:
            raise ValueError("a cluster's clock goes ahead only: objects would be younger than their changes")
        clock.move(self._file, clock.ahead(self._file) + step)
        for component in self._cluster.components:
            with contextlib.suppress(ClusterError):  # it just starts, and so knows the time
                self._cluster.kill(component, clock.MOVED)
        return self.now()
