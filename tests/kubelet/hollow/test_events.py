"""The event limit of a process of hollow nodes."""

from types import SimpleNamespace

from minik8s.kubelet.hollow import shared


def test_event_limiter_allows_a_burst_then_its_rate_separately_for_warnings(monkeypatch):
    now = 0.0
    monkeypatch.setattr(shared, "current_world", lambda: SimpleNamespace(monotonic=lambda: now))
    limiter = shared.EventLimiter(5)
    assert sum(limiter.allows("Normal") for _ in range(1000)) == 300
    assert limiter.allows("Warning")
    now = 2.0
    assert sum(limiter.allows("Normal") for _ in range(1000)) == 10
    unlimited = shared.EventLimiter(0)
    assert all(unlimited.allows("Normal") for _ in range(1000))
