"""The ports of rootless clusters, and the fork that enters them. ``tests/e2e/test_rootless.py`` runs real ones."""

import os
import signal
import subprocess
import sys

from minik8s.cluster.host.networking import rootless
from minik8s.util.host import system
from tests.cluster.specs import stored_spec
from tests.waiting import eventually


def test_internal_ports_avoid_the_ports_chosen_on_the_host() -> None:
    """Port 2379 was taken on the host, so the store's client port became 2380, the default peer port."""
    spec = stored_spec("demo", rootless=True, ports={"etcd-0/client": 2380})
    for endpoint, preferred in spec.preferred_ports().items():
        if not rootless.is_reached_outside(endpoint):
            rootless.choose_port(spec, endpoint, preferred)
    assert (spec.port("etcd-0/peer"), spec.port("etcd-0/metrics"), spec.port("scheduler")) == (2381, 2382, 10259)
    assert len(set(spec.ports.values())) == len(spec.ports)
    before = dict(spec.ports)
    rootless.choose_port(spec, "etcd-0/peer", 2380)
    assert spec.ports == before, "peers know each other by it"


def start(program, **arguments):
    prelude = "import os, sys, time\nfrom minik8s.cluster.host.networking import rootless\n"
    return subprocess.Popen([sys.executable, "-c", prelude + program], text=True, **arguments)


def test_the_fork_dies_with_a_command_whose_process_group_is_killed():
    program = "rootless._run_in_fork(lambda: (print(os.getpid(), flush=True), time.sleep(600)))"
    with start(program, stdout=subprocess.PIPE, process_group=0) as command:
        fork = int(command.stdout.readline())
        os.killpg(command.pid, signal.SIGKILL)
    eventually(lambda: not system.start_time(fork), "the fork is dead")


def test_the_fork_returns_its_result_although_the_reader_of_the_output_has_left():
    reading, writing = os.pipe()
    os.close(reading)
    program = "print('before'); os._exit(rootless._run_in_fork(lambda: print('within') or 7))"
    environment = {**os.environ, "PYTHONUNBUFFERED": ""}
    with start(program, stdout=writing, env=environment) as command:
        os.close(writing)
    assert command.returncode == 7


def test_a_deleted_current_directory_is_not_taken_for_a_machine_without_namespaces(tmp_path, monkeypatch):
    (tmp_path / "gone").mkdir()
    monkeypatch.chdir(tmp_path / "gone")
    (tmp_path / "gone").rmdir()
    with rootless._keeping_current_directory():
        os.chdir(tmp_path)
    assert os.getcwd() == "/"
