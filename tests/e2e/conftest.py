"""Fixtures for clusters that tests start and stop with ``mk8s``. A failed test's report includes the cluster's logs.

Tests that only need a running cluster use our pytest plugin instead, as users do.
"""

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.running import ROOT, Running


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo):  # type: ignore[no-untyped-def]
    report = yield
    if report.failed and isinstance(item, pytest.Function):
        for name, value in item.funcargs.items():
            if isinstance(value, Running):
                report.sections.append((f"logs of cluster {value.name} (fixture {name})", value.logs()))
    return report


def start_and_purge(parent: Path, name: str) -> Iterator[Running]:
    made = Running(parent, name)
    try:
        yield made
    finally:
        made.mk8s("down", "--name", name, "--purge", check=False)
        shutil.rmtree(parent, ignore_errors=True)


@pytest.fixture
def mine(tmp_path: Path) -> Iterator[Running]:
    """Yield a cluster that is not started yet, and purge it afterwards."""
    yield from start_and_purge(tmp_path / "home", "e2e")


@pytest.fixture
def another(tmp_path: Path) -> Iterator[Running]:
    """Yield a second unstarted cluster, in a separate home."""
    yield from start_and_purge(tmp_path / "other-home", "e2e")


@pytest.fixture(scope="session")
def busybox_image() -> str:
    """Build a busybox image in the local Docker engine and return its name."""
    subprocess.run([str(ROOT / "tests" / "images" / "build.sh")], check=True, capture_output=True, timeout=300)
    return "mk8s.local/busybox"
