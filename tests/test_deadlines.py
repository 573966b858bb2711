import os

import pytest

from minik8s.testing import Cluster
from minik8s.testing.objects import NotInTime
from tests.deadlines import stretch_deadlines


@pytest.mark.parametrize(("timeout", "deadline"), [(30, 90), (1, 1)])
def test_only_long_deadlines_grow_with_the_load(monkeypatch, timeout, deadline):
    stretch_deadlines(Cluster)
    clock = iter(range(1000))
    with monkeypatch.context() as patch:
        patch.setattr(os, "getloadavg", lambda: (3 * len(os.sched_getaffinity(0)), 0, 0))
        patch.setattr("minik8s.util.wait.time", type("Clock", (), {"monotonic": clock.__next__, "sleep": id}))
        with pytest.raises(NotInTime, match=f"not within {deadline} s"):
            object.__new__(Cluster).wait_until(lambda: False, timeout)
