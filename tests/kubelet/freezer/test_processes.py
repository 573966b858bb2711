"""Signals stop all processes of a mount namespace, unnoticed by their parents."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.freezer import processes
from tests.waiting import eventually

pytestmark = pytest.mark.linux

# The parent waits as a shell does, and exits if it finds its child stopped. The orphan is no descendant of it.
CONTAINER = """
import os, signal
def sleeper():
    pid = os.fork()
    while not pid:
        signal.pause()
    return pid
if not os.fork():
    print(sleeper(), flush=True)
    os._exit(0)
os.wait()
child = sleeper()
print(child, sleeper(), flush=True)
os.waitpid(child, os.WUNTRACED)
"""


def is_stopped(pid):
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "T"


@pytest.mark.root
def test_all_processes_stop_and_only_those_continue_that_were_running():
    command = ["unshare", "--mount", sys.executable, "-c", CONTAINER]
    with subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True) as parent:
        try:
            orphan, child, suspended = map(int, (parent.stdout.readline() + parent.stdout.readline()).split())
            os.kill(suspended, signal.SIGSTOP)
            eventually(lambda: is_stopped(suspended), "one process is stopped beforehand")
            namespaces = {processes.namespace_of(parent.pid)}
            for _ in range(5):
                stopped = set()
                processes.stop(namespaces, stopped)
                assert stopped == {parent.pid, orphan, child}
                assert all(map(is_stopped, stopped))
                processes.resume(namespaces, stopped)
                assert list(filter(is_stopped, {*stopped, suspended})) == [suspended]
        finally:
            os.killpg(parent.pid, signal.SIGKILL)


def test_a_process_in_our_own_namespace_is_no_container():
    with pytest.raises(RuntimeServiceError, match="cannot be told from the machine's"):
        processes.namespace_of(os.getpid())


@pytest.mark.root
def test_a_process_whose_first_thread_has_exited_has_its_namespace():
    program = "import ctypes, threading; threading.Thread(target=input).start(); ctypes.CDLL(None).pthread_exit(None)"
    with subprocess.Popen(["unshare", "--mount", sys.executable, "-c", program], stdin=subprocess.PIPE) as process:
        try:
            eventually(lambda: not os.path.exists(f"/proc/{process.pid}/ns/mnt"), "the first thread has exited")
            assert processes.namespace_of(process.pid).startswith("mnt:")
        finally:
            process.kill()
