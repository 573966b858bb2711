"""A node's mount namespace can be mounted, whichever CPUs have numbered it and its parent."""

import subprocess
import sys

import pytest

pytestmark = [pytest.mark.root, pytest.mark.binary("unshare")]

SCRIPT = """
import os, sys
from minik8s.cluster.host import mountns, filesystem
from minik8s.util.linux import syscalls

def create(cpu):
    os.sched_setaffinity(0, {cpu})
    os.sched_setaffinity(0, cpus)  # it stays on that CPU for now
    mountns.unshare()
    return os.open("/proc/thread-self/ns/mnt", os.O_RDONLY)

cpus = os.sched_getaffinity(0)
for outer, inner in [(min(cpus), max(cpus)), (max(cpus), min(cpus))]:
    os.sched_setaffinity(0, {outer})
    syscalls.unshare(syscalls.CLONE_NEWNS)
    descriptor = filesystem.in_thread(lambda: create(inner))
    syscalls.mount(f"/proc/self/fd/{descriptor}", sys.argv[1], flags=syscalls.MS_BIND)
    syscalls.unmount_lazily(sys.argv[1])
"""


def test_a_new_mount_namespace_can_be_mounted_from_any_cpu(tmp_path):
    pin = tmp_path / "pin"
    pin.touch()
    command = ["unshare", "--mount", sys.executable, "-c", SCRIPT, pin]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
