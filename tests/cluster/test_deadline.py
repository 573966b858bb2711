"""Deadlines that measure time without progress."""

from types import SimpleNamespace

import pytest

from minik8s.cluster import deadline as stall


@pytest.fixture
def clock(monkeypatch):
    fake = SimpleNamespace(now=0.0, monotonic=lambda: fake.now)
    monkeypatch.setattr(stall, "time", fake)
    return fake


def test_progress_extends_the_deadline_but_repetition_does_not(clock):
    deadline = stall.Deadline()
    for step in range(10):
        clock.now += 100
        assert not deadline.expired
        deadline.observe(step)
    clock.now += 121
    deadline.observe(3)
    assert deadline.expired
    assert str(deadline) == "120 s without progress"


def test_an_explicit_timeout_is_a_hard_limit(clock):
    deadline = stall.Deadline(300)
    clock.now = 299
    assert not deadline.expired
    deadline.extend()
    clock.now = 301
    assert deadline.expired
