"""The supervisor's decisions, with mock processes and a mock clock. ``test_supervisor`` has real ones."""

import signal
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from minik8s.cluster import supervisor
from minik8s.cluster.planning.parts import REST, Process
from minik8s.cluster.processes import runner
from minik8s.cluster.processes.managed import STABLE, ManagedProcess
from minik8s.cluster.state.home import Home


def process(name, *flags):
    return Process(name, "module", flags, REST, "")


@pytest.fixture
def host(tmp_path, monkeypatch):
    """A supervisor that has started ``a`` and ``b``."""
    host = SimpleNamespace(now=100.0, plan=[process("a"), process("b")], started=[], signals=[])
    for module in (supervisor, runner):
        monkeypatch.setattr(module, "time", Mock(monotonic=lambda: host.now))
    monkeypatch.setattr(supervisor, "selectors", Mock(DefaultSelector=lambda: Mock(select=lambda timeout: [])))
    monkeypatch.setattr(runner, "Handle", lambda pid: Mock(pidfd=None))
    monkeypatch.setattr(runner, "guard", Mock())
    monkeypatch.setattr(ManagedProcess, "reap", lambda entry: "exited with 1")
    monkeypatch.setattr(ManagedProcess, "send_signal", lambda entry, number: host.signals.append((entry.name, number)))
    monkeypatch.setattr(supervisor.zygote, "preload", Mock())
    monkeypatch.setattr(supervisor.zygote, "fork", lambda process, *_, **__: host.started.append(process.name))
    home = Home("mock", tmp_path)
    home.create()
    host.supervisor = supervisor.Supervisor(home, lambda home: (host.plan, bool), [])
    host.supervisor.chores = {lambda: 1000.0: 1000.0}
    host.supervisor.reload()
    assert host.started == ["a", "b"]
    assert host.supervisor.managed["guard"].running
    host.started.clear()
    return host


def test_the_back_off_doubles_until_a_process_has_been_stable(host):
    entry = host.supervisor.managed["a"]
    for uptime, delay in [(STABLE, 0), (1, 0.1), (1, 0.2), (1, 0.4), (60, 0), (1, 0.1)]:
        host.now += uptime
        host.supervisor._on_exit(entry)
        assert host.supervisor._timeout() == pytest.approx(delay)
        host.supervisor._run_once()
        assert entry.running == (delay == 0)
        host.now = entry.due
        host.supervisor._run_once()
    assert host.started == ["a"] * 6


@pytest.mark.parametrize(("second", "started"), [(process("b", "--new"), ["b"]), (process("c"), ["c"])])
def test_a_reload_touches_only_processes_that_differ(host, second, started):
    host.plan = [process("a"), second]
    host.supervisor.reload()
    host.supervisor._run_once()
    assert host.signals == [("b", signal.SIGTERM), ("b", signal.SIGKILL)]
    assert host.started == started
    assert set(host.supervisor.managed) == {"a", second.name, "guard"}


@pytest.mark.parametrize(
    ("flags", "adopt_running", "is_replaced"),
    [((), False, False), (("--old",), False, True), (("--old",), True, False)],
)
def test_a_survivor_is_adopted_unless_its_flags_are_outdated(host, monkeypatch, flags, adopt_running, is_replaced):
    record = Mock(command=process("c", *flags).command)
    monkeypatch.setattr(runner, "pidfile", Mock(load=lambda path: record))
    host.plan.append(process("c"))
    host.supervisor.reload(adopt_running=adopt_running)
    assert host.supervisor.managed["c"].running
    assert (record.kill.called, "c" in host.started) == (is_replaced, is_replaced)


def test_status_counts_failures_until_the_process_is_stable(host):
    entry = host.supervisor.managed["a"]
    entry.failures = 2
    for age, failures in [(1, 2), (STABLE, 0)]:
        host.now = entry.started + age
        row = next(row for row in host.supervisor.status()["processes"] if row["name"] == "a")
        assert (row["age"], row["failures"], row["waiting"]) == (age, failures, 0)


@pytest.mark.parametrize(("argument", "code"), [(None, 0), (3, 3), ("a message", 1)])
def test_a_forked_component_exits_as_the_interpreter_would(argument, code):
    assert supervisor.zygote._exit_code(Mock(side_effect=SystemExit(argument))) == code
