"""Which random faults the injector draws."""

import types

import pytest

from minik8s.apiserver.faults import injector
from minik8s.apiserver.faults.injector import EVENT_FAULTS, Injector, Settings, Target

EVENT = Target("admin", "manager/v0", "Pod", "pods", "MODIFIED", "default", "web")


def drawn(faults, count=1000):
    return [choice.fault for _ in range(count) if (choice := faults.choose(EVENT, EVENT_FAULTS))]


def configured(**rates):
    faults = Injector()
    faults.configure(Settings(seed="1", rates=rates))
    return faults


def test_a_rate_is_the_share_of_events_that_get_the_fault():
    faults = drawn(configured(delay=0.5, expire=0.2))
    assert set(faults) == {"delay", "expire"}
    assert faults.count("delay") == pytest.approx(500, abs=50)
    assert faults.count("expire") == pytest.approx(200, abs=50)


def test_at_the_default_rate_expiries_pause_until_client_go_has_reset_its_back_off(monkeypatch):
    now = 0.0
    monkeypatch.setattr(injector, "current_world", lambda: types.SimpleNamespace(monotonic=lambda: now))
    faults = configured(expire=None)
    assert drawn(faults) == ["expire"] * 2
    now = 119.0
    assert drawn(faults) == []
    now = 130.0
    assert drawn(faults) == ["expire"] * 2


def test_the_supervisor_is_no_program_under_test():
    faults = configured(close=1)
    watch = EVENT._replace(agent="mk8s-supervisor")
    faults.count(watch)
    assert faults.status()["requests"] == 0
    assert faults.choose(watch, EVENT_FAULTS) is None
