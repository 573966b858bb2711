"""A pytest plugin that names a nearly full disk as a cause of failures, which otherwise look like timeouts."""

import tempfile
from pathlib import Path

import pytest

from minik8s.util.formats.sizes import megabytes
from minik8s.util.host import diskspace

_disks_at_failures: list[diskspace.Disk] = []


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    """Look at the time of the failure, because later teardowns free space."""
    disk = diskspace.containing(Path(tempfile.gettempdir())) if report.failed else None
    if disk is not None and disk.free < diskspace.EVICTION_BYTES.of(disk.size):
        _disks_at_failures.append(disk)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    if _disks_at_failures:
        terminalreporter.section("disk pressure", red=True)
        terminalreporter.line(f"Tests failed while little space was left ({_disks_at_failures[-1]}).")
        least = megabytes(diskspace.EVICTION_BYTES.of(_disks_at_failures[-1].size), 0)
        terminalreporter.line(f"Kubelets evict pods below {least}. Free some space, and run them again.")
