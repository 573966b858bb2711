"""A pytest plugin that records what each test costs: ``--record-times FILE`` appends a line of JSON for each.

The CPU time is that of the worker and of all that descends from it, such as clusters, pods and private engines. It comes
from the kernel's task clock, which follows processes that detach or change their cgroup. The machine's own Docker
engine descends from no worker, so it and its containers are not counted.
"""

import ctypes
import json
import os
import platform
import struct
import sys
import time
from collections.abc import Generator
from pathlib import Path

import pytest

_PERF_EVENT_OPEN = {"x86_64": 298, "aarch64": 241}
_PERF_TYPE_SOFTWARE = 1
_PERF_COUNT_SW_TASK_CLOCK = 1
_INHERIT = 1 << 1
_PERF_FLAG_FD_CLOEXEC = 1 << 3
#: ``perf_event_attr`` in its first version: the type, size and event, three sampling fields, and the flags.
_ATTRIBUTES = struct.Struct("IIQ24xQ16x")


class TaskClock:
    """Counts the CPU time of this thread, and of the threads and processes that it starts from now on."""

    def __init__(self):
        number = _PERF_EVENT_OPEN.get(platform.machine())
        if sys.platform != "linux" or number is None:
            raise OSError("it needs Linux on x86-64 or arm64")
        attributes = _ATTRIBUTES.pack(_PERF_TYPE_SOFTWARE, _ATTRIBUTES.size, _PERF_COUNT_SW_TASK_CLOCK, _INHERIT)
        libc = ctypes.CDLL(None, use_errno=True)
        self._descriptor = libc.syscall(number, attributes, *map(ctypes.c_long, (0, -1, -1, _PERF_FLAG_FD_CLOEXEC)))
        if self._descriptor < 0:
            raise OSError(f"perf_event_open: {os.strerror(ctypes.get_errno())}; run it as root")

    def seconds(self):
        return struct.unpack("Q", os.read(self._descriptor, 8))[0] / 1e9

    def close(self):
        os.close(self._descriptor)


class _Recorder:
    def __init__(self, file, clock):
        self._file = file
        self._clock = clock

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        cpu_before = self._clock.seconds()
        began = time.monotonic()
        try:
            return (yield)
        finally:
            cpu = self._clock.seconds() - cpu_before
            row = {"test": item.nodeid, "cpu": round(cpu, 3), "wall": round(time.monotonic() - began, 3)}
            with self._file.open("a") as file:
                file.write(json.dumps(row) + "\n")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record-times", metavar="FILE", help="append each test's CPU time and duration to this file")


def pytest_configure(config: pytest.Config) -> None:
    if not config.option.record_times:
        return
    try:
        clock = TaskClock()
    except OSError as error:
        raise pytest.UsageError(f"--record-times cannot count CPU time: {error}") from None
    config.add_cleanup(clock.close)
    file = Path(config.invocation_params.dir, config.option.record_times)
    file.parent.mkdir(parents=True, exist_ok=True)
    config.pluginmanager.register(_Recorder(file, clock))
