"""The supervisor, tested with toy processes: any process that exits is restarted."""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.upgrade import kill_supervisor
from minik8s.cluster.processes import control
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.util.host import system
from tests.cluster.specs import stored_spec
from tests.ports import free_port
from tests.waiting import eventually, stretched

TOY = Path(__file__).parent / "toy.py"


class Toys:
    """A supervisor of dummy processes, in its own directory."""

    def __init__(self, folder: Path) -> None:
        self.home = Home("toys", folder)
        self.home.create()
        self.child: subprocess.Popen[bytes] | None = None

    def plan(self, *toys: dict[str, Any], api_ports: tuple[int, ...] = ()) -> None:
        (self.home.path / "toys.json").write_text(json.dumps({"toys": toys, "api_ports": api_ports}))

    def start(self, **how: Any) -> None:
        with open(self.home.log("supervisor"), "ab") as log:
            self.child = subprocess.Popen([sys.executable, str(TOY), str(self.home.path)], stdout=log, stderr=log)
        control.await_supervisor(self.home, self.child)
        control.ask_once(self.home, {"do": "reload", **how})

    def record(self, name: str) -> pidfile.Record | None:
        record = pidfile.load(self.home.run / f"{name}.pid")
        return record if record and record.alive else None

    def alive(self, name: str, *, other_than: int = 0) -> pidfile.Record:
        def living() -> pidfile.Record | None:
            record = self.record(name)
            return record if record and record.pid != other_than else None

        return eventually(living, f"{name} runs (not as pid {other_than})")

    def log(self, name: str) -> str:
        try:
            return self.home.log(name).read_text()
        except FileNotFoundError:
            return ""

    def clean_up(self) -> None:
        for _ in range(3):
            for name in ("guard", "supervisor", *self.home.processes_recorded()):
                record = self.record(name)
                if record:
                    record.kill()
        if self.child:
            self.child.wait(stretched(10))


@pytest.fixture
def toys(tmp_path: Path) -> Iterator[Toys]:
    made = Toys(tmp_path)
    yield made
    made.clean_up()


def test_a_killed_process_is_started_again(toys: Toys) -> None:
    toys.plan({"name": "a"}, {"name": "b"})
    toys.start()
    a, b = toys.alive("a"), toys.alive("b")
    a.kill()
    again = toys.alive("a", other_than=a.pid)
    assert again.restarts == 1
    assert again.last_exit == "was killed by SIGKILL"
    assert toys.alive("b").pid == b.pid, "its neighbour is left alone"


def test_an_upstream_binary_is_run_restarted_replaced_and_removed_like_a_module(toys: Toys) -> None:
    script = 'echo "started without a proxy for $NO_PROXY"; exec sleep 1000'
    toys.plan({"name": "a", "module": "", "program": "/bin/sh", "flags": ["-c", script]})
    stored_spec(toys.home.name, settings={"subnet": "172.30.0.0/16"}).save(toys.home)
    toys.start()

    def started(times: int) -> pidfile.Record:
        eventually(lambda: toys.log("a").count("started") == times, f"start number {times}")
        return toys.alive("a")

    first = started(1)
    assert first.command == ["/bin/sh", "-c", script]
    assert "10.96.0.0/16" in toys.log("a")
    assert "172.30.0.0/16" in toys.log("a")
    first.kill()
    second = started(2)
    control.ask_once(toys.home, {"do": "replace", "name": "a"})
    third = started(3)
    assert not second.alive
    control.ask_once(toys.home, {"do": "remove", "names": ["a", "unknown"]})
    eventually(lambda: not third.alive and not (toys.home.run / "a.pid").exists(), "it is removed")
    control.ask_once(toys.home, {"do": "reload"})
    started(4)


def test_crash_looping_process_is_restarted_with_back_off(toys: Toys) -> None:
    toys.plan({"name": "bad", "flags": ["--exit"]})
    toys.start()

    def failing() -> Any:
        rows = control.ask_once(toys.home, {"do": "status"})["processes"]
        row = next(r for r in rows if r["name"] == "bad")
        return row if row["failures"] >= 4 and row["waiting"] > 0.2 else None

    row = eventually(failing, "four failures in a row")
    assert row["last_exit"] == "exited with 3"


def test_a_killed_supervisor_is_replaced_and_its_processes_keep_running(toys: Toys) -> None:
    toys.plan({"name": "a"})
    toys.start()
    a, supervisor = toys.alive("a"), toys.alive("supervisor")
    supervisor.kill()
    successor = toys.alive("supervisor", other_than=supervisor.pid)
    control.await_supervisor(toys.home, None)
    eventually(lambda: "took over a" in toys.log("supervisor"), "the successor watches the survivors")
    assert toys.alive("a").pid == a.pid
    toys.alive("guard", other_than=successor.pid)
    a.kill()
    toys.alive("a", other_than=a.pid)


def test_a_killed_guard_is_replaced(toys: Toys) -> None:
    toys.plan({"name": "a"})
    toys.start()
    guard = toys.alive("guard")
    guard.kill()
    toys.alive("guard", other_than=guard.pid)


def test_process_keeps_running_if_its_successor_fails_to_start(toys: Toys) -> None:
    toys.plan({"name": "a"}, {"name": "b"})
    toys.start()
    a, b = toys.alive("a"), toys.alive("b")
    toys.alive("guard")
    kill_supervisor(toys.home)
    assert toys.child is not None
    toys.child.wait(stretched(10))
    toys.plan({"name": "a", "module": "no_such_module"}, {"name": "b", "flags": ["--new"]})
    toys.start(as_it_is=True)
    with pytest.raises(ClusterError, match="the new a failed to start; the old one is still running"):
        control.ask_once(toys.home, {"do": "replace", "name": "a"})
    assert toys.alive("a").pid == a.pid
    assert toys.alive("b").pid == b.pid
    control.ask_once(toys.home, {"do": "replace", "name": "b"})
    assert not b.alive
    assert toys.alive("b").command[-1] == "--new"


def test_stop_ends_everything_and_leaves_no_pid_file(toys: Toys) -> None:
    toys.plan({"name": "a"}, {"name": "store", "tier": 0})
    toys.start()
    pids = [toys.alive(name).pid for name in ("a", "store", "guard")]
    lines = list(control.ask(toys.home, {"do": "stop"}))
    assert [line.get("stopped") for line in lines] == ["a", "store", None], "in the reverse order of starting"
    assert lines[-1] == {"done": True}
    assert toys.child is not None
    assert toys.child.wait(stretched(10)) == 0
    assert not any(system.start_time(pid) for pid in pids)
    assert toys.home.processes_recorded() == []


def test_sigterm_to_the_supervisor_stops_everything_too(toys: Toys) -> None:
    toys.plan({"name": "a"})
    toys.start()
    a, guard = toys.alive("a"), toys.alive("guard")
    toys.alive("supervisor").kill(signal.SIGTERM)
    assert toys.child is not None
    assert toys.child.wait(stretched(10)) == 0
    assert not a.alive
    assert not guard.alive


def test_a_process_that_ignores_sigterm_is_killed(toys: Toys) -> None:
    toys.plan({"name": "a", "flags": ["--stubborn"]})
    toys.start()
    a = toys.alive("a")
    eventually(lambda: "running" in toys.log("a"), "the toy runs")
    [stopped, _] = control.ask(toys.home, {"do": "stop"})
    assert stopped == {"stopped": "a", "how": "was killed by SIGKILL"}
    assert not a.alive


def test_reload_starts_added_processes_and_stops_removed_ones(toys: Toys) -> None:
    toys.plan({"name": "a"}, {"name": "b"})
    toys.start()
    a, b = toys.alive("a"), toys.alive("b")
    toys.plan({"name": "a"}, {"name": "c"})
    control.ask_once(toys.home, {"do": "reload"})
    toys.alive("c")
    assert toys.alive("a").pid == a.pid
    assert not b.alive
    eventually(lambda: "b" not in toys.home.processes_recorded(), "the pid file of b is gone")


def test_components_wait_for_the_api_server_to_listen(toys: Toys) -> None:
    port = free_port()
    toys.plan({"name": "api", "tier": 1, "flags": ["--exit"]}, {"name": "late", "tier": 2}, api_ports=(port,))
    toys.start()
    toys.alive("late")
    eventually(lambda: "running" in toys.log("api"), "the API server was started")
    assert "running" not in toys.log("late")
    with socket.create_server(("127.0.0.1", port)):
        eventually(lambda: "running" in toys.log("late"), "the component runs once the port answers")


def test_second_supervisor_exits_while_the_first_holds_the_lock(toys: Toys) -> None:
    toys.plan({"name": "a"})
    toys.start()
    first = toys.alive("supervisor")
    second = subprocess.run(
        [sys.executable, str(TOY), str(toys.home.path)], capture_output=True, timeout=30, check=False
    )
    assert second.returncode == 0
    assert b"another supervisor" in second.stderr
    assert toys.alive("supervisor").pid == first.pid


def test_a_component_has_none_of_the_supervisors_files_open(toys: Toys) -> None:
    toys.plan({"name": "a"})
    toys.start()
    a = toys.alive("a")
    eventually(lambda: "running" in toys.log("a"), "the toy runs")
    assert sorted(os.listdir(f"/proc/{a.pid}/fd")) == ["0", "1", "2"]
    assert Path(f"/proc/{a.pid}/comm").read_text() == "a\n"
    assert Path(f"/proc/{a.pid}/cmdline").read_bytes().startswith(b"python -m toyprocess [a]")


def test_supervisor_without_components_exits_when_its_cluster_is_removed(tmp_path: Path) -> None:
    toys = Toys(tmp_path)
    toys.plan()
    toys.start()
    try:
        shutil.rmtree(toys.home.path)
        eventually(lambda: toys.child.poll() is not None, "the supervisor exits")
        assert toys.child.returncode == 0
    finally:
        toys.child.kill()
