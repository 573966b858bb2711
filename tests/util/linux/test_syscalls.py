"""The system calls that conda's and uv's Pythons do not wrap."""

import ast
import fcntl
import os
import select
import signal
import subprocess

import pytest

from minik8s import TOP_LEVEL
from minik8s.util.linux import syscalls
from tests.conftest import REPOSITORY

UNPORTABLE = (
    "pidfd_",
    "P_PIDFD",
    "memfd_",
    "MFD_",
    "F_SEAL_",
    "F_ADD_SEALS",
    "F_GET_SEALS",
    "eventfd",
    "copy_file_range",
)
#: They hold the fallbacks. The shim has its own, since it imports nothing of ours.
WRAPPERS = (
    "minik8s/util/linux/syscalls.py",
    "kubelet/cri/shim/syscalls.py",
)


@pytest.fixture(autouse=True, params=["as built", "like conda"])
def interpreter(request, monkeypatch):
    if request.param == "like conda":
        for module, name in ((os, "pidfd_open"), (os, "memfd_create"), (signal, "pidfd_send_signal")):
            monkeypatch.delattr(module, name, raising=False)


def test_a_pidfd_signals_and_watches_a_process():
    with subprocess.Popen(["sleep", "600"]) as process:
        pidfd = syscalls.pidfd_open(process.pid)
        syscalls.pidfd_send_signal(pidfd, signal.SIGTERM)
        assert select.select([pidfd], [], [], 60)[0] == [pidfd]
    assert process.returncode == -signal.SIGTERM
    assert not os.get_inheritable(pidfd)
    with pytest.raises(ProcessLookupError):
        syscalls.pidfd_send_signal(pidfd, signal.SIGTERM)
    os.close(pidfd)
    with pytest.raises(ProcessLookupError):
        syscalls.pidfd_open(2**22 + 1)  # above the kernel's largest pid


@pytest.mark.parametrize("numbers", [syscalls._MEMFD_CREATE, {}], ids=["by number", "through libc"])
def test_a_memfd_can_be_sealed(numbers, monkeypatch):
    monkeypatch.setattr(syscalls, "_MEMFD_CREATE", numbers)
    with open(syscalls.memfd_create("test", syscalls.MFD_CLOEXEC | syscalls.MFD_ALLOW_SEALING), "wb", 0) as file:
        file.write(b"data")
        assert os.readlink(f"/proc/self/fd/{file.fileno()}").startswith("/memfd:test")
        assert not os.get_inheritable(file.fileno())
        fcntl.fcntl(file, 1033, 8)  # F_ADD_SEALS and F_SEAL_WRITE, which some builds of Python lack
        with pytest.raises(PermissionError):
            file.write(b"more")


def unportable_uses(source):
    modules = ("os", "posix", "signal", "_signal", "fcntl")
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Attribute) and getattr(node.value, "id", "") in modules:
            names = [node.attr]
        elif isinstance(node, ast.ImportFrom) and node.module in modules:
            names = [alias.name for alias in node.names]
        elif isinstance(node, ast.keyword) and node.arg == "setsid":
            yield node.lineno
            continue
        else:
            continue
        if any(name.startswith(UNPORTABLE) for name in names):
            yield node.lineno


@pytest.mark.parametrize("interpreter", ["as built"], indirect=True)
def test_no_source_calls_unportable_syscall_wrappers_directly():
    assert list(unportable_uses("os.pidfd_open(1)\nos.posix_spawn(setsid=True)\nos.getpid()")) == [1, 2]
    found = []
    for package in ("minik8s", *TOP_LEVEL):
        for file in (REPOSITORY / package).rglob("*.py"):
            name, source = str(file.relative_to(REPOSITORY)), file.read_text()
            if name not in WRAPPERS and any(word in source for word in (*UNPORTABLE, "setsid=")):
                found += [f"{name}:{line}" for line in unportable_uses(source)]
    assert found == [], "use componentbase.linux.syscalls: conda's Python lacks these"
