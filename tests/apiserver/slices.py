"""A clock that counts checkpoints, so that time slices do not depend on the machine."""

import itertools

from minik8s.apiserver import timeslice
from minik8s.util import preemption

CHECKPOINTS_A_SLICE = 10


def count_time(monkeypatch):
    """Make time pass by one at each reading of the clock, so that a slice lasts a fixed number of checkpoints."""
    clock = itertools.count().__next__
    monkeypatch.setattr(preemption, "monotonic", clock)
    monkeypatch.setattr(timeslice, "monotonic", clock)
    monkeypatch.setattr(timeslice, "SLICE_SECONDS", CHECKPOINTS_A_SLICE)
    monkeypatch.setattr(timeslice._BACKGROUND, "used", 0.0)
