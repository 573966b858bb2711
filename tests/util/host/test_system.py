"""Each function of ``system`` gives the same answers by Linux's means and by those that macOS uses."""

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from minik8s.cluster.processes.handle import Handle
from minik8s.util.host import system
from tests.waiting import eventually


@pytest.fixture(autouse=True, params=[True, False] if system.LINUX else [False], ids=lambda linux: f"linux={linux}")
def linux(request, monkeypatch):
    monkeypatch.setattr(system, "LINUX", request.param)


@pytest.fixture
def child():
    with subprocess.Popen(["sleep", "1000"]) as process:
        yield process
        process.kill()


def test_a_process_is_described_until_it_exits(child):
    assert system.start_time(child.pid) >= system.start_time(os.getpid()) > 0
    assert system.owner(child.pid) == os.geteuid()
    assert child.pid in system.children(os.getpid())
    eventually(lambda: 0 < system.age(child.pid) < 1000, "it has an age")
    virtual, resident = system.memory(os.getpid())
    assert virtual > resident > 1 << 20
    assert not system.is_stopped(child.pid)
    child.send_signal(signal.SIGSTOP)
    eventually(lambda: system.is_stopped(child.pid), "it is stopped")
    child.kill()
    eventually(lambda: system.start_time(child.pid) == 0, "a zombie counts as gone")
    child.wait()
    assert (system.start_time(child.pid), system.owner(child.pid), system.memory(child.pid)) == (0, None, (0, 0))


def test_a_start_time_does_not_move_with_the_clock(monkeypatch):
    before = system.start_time(os.getpid())
    booted = psutil.boot_time()
    monkeypatch.setattr(psutil._psplatform, "boot_time", lambda: booted + 3600)
    assert system.start_time(os.getpid()) == before


def test_a_handle_signals_its_process_and_sees_it_exit(child):
    handle = Handle(child.pid)
    assert not handle.has_exited(0.01)
    handle.signal(signal.SIGTERM)
    assert handle.has_exited(60)
    assert child.wait() == -signal.SIGTERM
    handle.signal(signal.SIGKILL)
    handle.close()
    with pytest.raises(ProcessLookupError):
        Handle(child.pid)


def test_a_secret_file_can_be_read_twice_and_is_then_gone():
    with system.secret_file(b"key") as path:
        assert [Path(path).read_bytes(), Path(path).read_bytes()] == [b"key", b"key"]
        assert path.startswith("/proc/self/") or os.stat(path).st_mode & 0o077 == 0
    assert not os.path.exists(path)


def test_a_socket_can_be_in_a_directory_of_any_depth(tmp_path):
    path = tmp_path / ("deep" * 40) / "a.sock"
    path.parent.mkdir()
    with socket.socket(socket.AF_UNIX) as server, system.socket_path(path) as short:
        server.bind(short)
    assert path.is_socket()
    assert not os.path.exists(short)


def test_allocation_adds_zeros_and_never_shortens_a_file(tmp_path):
    with open(tmp_path / "file", "w+b", buffering=0) as file:
        file.write(b"data")
        system.allocate(file.fileno(), 4, 4)
        system.allocate(file.fileno(), 0, 2)
        assert file.fileno() in system.open_descriptors()
    assert (tmp_path / "file").read_bytes() == b"data\0\0\0\0"


def test_the_root_is_a_mount_point():
    assert "/" in system.mount_points()


@pytest.mark.linux
@pytest.mark.parametrize("linux", [True], indirect=True)
def test_linux_starts_without_psutil():
    program = (
        "import sys, minik8s.cluster.supervisor as s; s.pidfile.system.start_time(1); sys.exit('psutil' in sys.modules)"
    )
    assert subprocess.run([sys.executable, "-c", program]).returncode == 0
