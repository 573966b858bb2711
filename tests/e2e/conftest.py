"""Clusters that tests start and stop by ``mk8s``. When such a test fails, the logs of the cluster's processes follow its report.

What is tested *in* a cluster takes that of our pytest plugin, as a user's tests do (docs/testing.md).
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
    """One to start and stop. It does not run yet."""
    yield from start_and_purge(tmp_path / "home", "e2e")


@pytest.fixture
def another(tmp_path: Path) -> Iterator[Running]:
    """A second one, in a home of its own."""
    yield from start_and_purge(tmp_path / "other-home", "e2e")


@pytest.fixture(scope="session")
def busybox_image() -> str:
    """An image with a shell and busybox in the Docker engine of this machine."""
    subprocess.run([str(ROOT / "tests" / "images" / "build.sh")], check=True, capture_output=True, timeout=300)
    return "mk8s.local/busybox"
