"""A pytest plugin that turns markers into skips on a machine that lacks something, and only there.

A test that needs root, a Docker engine or an executable says so by a marker. On a user's machine the missing
ones are left out and listed; under ``--no-skips`` (what CI passes) leaving anything out is a failure, so that a
green CI means that everything ran.
"""

import functools
import os
import socket
import sys
from collections import Counter

import pytest

from tests.runner.prerequisites import is_available

#: Whether this run is inside the guest (see tests/guest/test_ipvs.py), whose kernel has IPVS and SCTP.
IN_GUEST = bool(os.environ.get("MK8S_TEST_IN_GUEST"))
#: Programs that a marker stands for.
IMPLIED = {"root": ("ip", "iptables"), "docker": ("docker", "busybox")}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--no-skips", action="store_true", help="fail instead of leaving out a test that cannot run here")


def _request_engine() -> None:
    """Ask ``mk8s test``, if it started this run, for a Docker engine, and wait until it has tried to start one."""
    if address := os.environ.get("MK8S_TEST_ENGINE_SOCKET"):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(address)
            connection.recv(1)


@functools.cache
def _docker_answers() -> bool:
    _request_engine()
    path = os.environ.get("DOCKER_HOST", "unix:///var/run/docker.sock").removeprefix("unix://")
    with socket.socket(socket.AF_UNIX) as s:
        try:
            s.connect(path)
        except OSError:
            return False
    return True


def _missing(item: pytest.Item) -> str | None:
    """Why this item cannot run here, or None."""
    markers = list(item.iter_markers())
    marked = {marker.name for marker in markers}
    if "root" in marked and (os.geteuid() != 0 or sys.platform != "linux"):
        return "needs root on Linux"
    if "linux" in marked and sys.platform != "linux":
        return "needs Linux"
    if "docker" in marked and not _docker_answers():
        return "needs a running Docker engine"
    names = [name for marker in markers if marker.name == "binary" for name in marker.args]
    names += [name for marker, implied in IMPLIED.items() if marker in marked for name in implied]
    for name in names:
        if not is_available(name):
            return f"needs the executable {name}"
    return None


@pytest.hookimpl(trylast=True)  # after -k and -m have deselected
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("--collect-only"):
        return
    for item in items:
        if reason := _missing(item):
            item.add_marker(pytest.mark.skip(reason=reason))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item):
    report = yield
    if report.skipped and item.config.getoption("--no-skips") and not hasattr(report, "wasxfail"):
        report.outcome = "failed"
        report.longrepr = f"{item.nodeid} was left out, which --no-skips forbids: {report.longrepr}"
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Count the skipped tests by reason. ``-rs`` lists them, which takes pages for a plain user."""
    reports = terminalreporter.stats.get("skipped", ())
    for reason, count in Counter(report.longrepr[2].removeprefix("Skipped: ") for report in reports).most_common():
        terminalreporter.line(f"{count} skipped: {reason}")
