"""A step of the wall clock is told from the passing of time."""

from types import SimpleNamespace

from minik8s.componentbase import clocksteps
from minik8s.util.world import World


def test_listeners_hear_of_each_step_once_and_waits_leave_it_out(monkeypatch):
    now = SimpleNamespace(wall=1000.0, uptime=10.0)
    world = World()
    jumps = []
    timers = []
    monkeypatch.setattr(clocksteps, "time", SimpleNamespace(time=lambda: now.wall, monotonic=lambda: now.uptime))
    monkeypatch.setattr(clocksteps, "MACHINE", world)
    monkeypatch.setattr(world, "notify_clock_jump", lambda: jumps.append(world.clock_steps()))
    clocksteps.watch(SimpleNamespace(call_later=lambda _, callback: timers.append(callback)))
    for step in (0, 600, 0, -900, 0):
        now.uptime += 60
        now.wall += 60 + step
        assert now.wall - world.clock_steps() == 990 + now.uptime
        timers.pop()()
    assert jumps == [600, -300]
