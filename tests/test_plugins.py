"""Tests of the suite's own pytest plugins, each in a small project."""

import os
import re
import subprocess
import sys

from minik8s.util.host import diskspace
from tests.conftest import REPOSITORY

HANGING = """
import asyncio, time, pytest

@pytest.fixture
def stuck():
    time.sleep(1000)

def test_in_a_fixture(stuck):
    pass

def test_in_a_callback_and_after_it():
    async def main():
        asyncio.get_running_loop().call_soon(time.sleep, 1000)
        await asyncio.Event().wait()
    asyncio.run(main())

def test_that_catches_everything():
    try:
        time.sleep(1000)
    except BaseException:
        pass
"""

DRAWING = """
from hypothesis import given, strategies as st

@given(st.integers(), st.text())
def test_draws(number, text):
    print("drew", number, ascii(text))
"""

FAILING_ON_A_DISK = """
from minik8s.util.host import diskspace

def test_fails():
    diskspace.containing = lambda _: diskspace.Disk("/", 100 * 10**6, {free} * 10**6, True)
    assert False
"""


def _pytest(directory, plugin, source, *arguments):
    (directory / "test_it.py").write_text(source)
    environment = {**os.environ, "PYTHONPATH": str(REPOSITORY), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "FUZZ_SEED": ""}
    command = [sys.executable, "-m", "pytest", "-p", plugin, *arguments]
    return subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True).stdout


def test_a_hanging_test_fails_with_its_stack(tmp_path):
    output = _pytest(tmp_path, "tests.timeouts", HANGING, "--test-timeout=0.5")
    assert re.findall(r"^(?:FAILED|ERROR) test_it.py::(\w+)", output, re.MULTILINE) == [
        "test_in_a_callback_and_after_it",
        "test_that_catches_everything",
        "test_in_a_fixture",
    ]
    assert "timed out after 0.5 s" in output
    assert "most recent call first" in output


def test_examples_change_only_when_exploring(tmp_path):
    def run(source, *arguments):
        output = _pytest(tmp_path, "tests.seeds", source, "-p", "_hypothesis_pytestplugin", "-s", *arguments)
        return re.findall("drew .*", output), re.findall(r"--hypothesis-seed=\d+", output)

    seeded, _ = run(DRAWING)
    assert len(seeded) == 100
    (tmp_path / "unrelated.py").write_text(f"LITERALS = {[*range(5000, 5100), 'some', 'words']}")
    assert run(f"import unrelated\n{DRAWING}") == (seeded, [])
    explored, again = run(DRAWING, "--explore")
    assert explored != seeded
    assert run(DRAWING, *again) == (explored, again)


LOGGING = r"""
from tests import cleanlogs

def test_one():
    cleanlogs.check("kubelet", "I0101 1 fine\nE0101 2 pod web-1 failed\nW0101 3 slow\nE0101 4 pod web-2 failed\n")

def test_two():
    cleanlogs.check("proxy", "Traceback (most recent call last):\n  File x\nOSError: no\nI0101 5 fine\n")

def test_exit_status(request):
    request.config.add_cleanup(lambda: print("exit", int(request.session.exitstatus)))
"""


def test_logged_errors_fail_the_run_and_are_listed_together(tmp_path):
    output = _pytest(tmp_path, "tests.cleanlogs", LOGGING)
    assert "2 of this kind, first seen after test_it.py::test_one\nkubelet: E0101 2 pod web-1 failed\n\n" in output
    assert "proxy: Traceback (most recent call last):\n  File x\nOSError: no\n\n" in output
    assert output.endswith("exit 1\n")


HANDLING = """
from minik8s.componentbase import handlererrors

def test_survives():
    handlererrors.report("pods", "d/a", "add handler", KeyError("spec"))

def test_expects_it(handler_errors):
    test_survives()

def test_next():
    pass
"""


def test_a_handler_error_fails_the_test_that_does_not_expect_it(tmp_path):
    output = _pytest(tmp_path, "tests.handlererrors", HANDLING)
    assert re.findall(r"^(?:FAILED|ERROR) test_it.py::(\w+)", output, re.MULTILINE) == ["test_survives"]
    assert "pods d/a: add handler failed" in output


def test_failure_below_the_kubelets_disk_threshold_names_the_disk(tmp_path):
    threshold = diskspace.EVICTION_BYTES.percent
    below = _pytest(tmp_path, "tests.diskpressure", FAILING_ON_A_DISK.format(free=threshold - 1))
    assert f"(disk /: {threshold - 1} MB of 100 MB free)" in below
    assert f"evict pods below {threshold} MB" in below
    at_threshold = _pytest(tmp_path, "tests.diskpressure", FAILING_ON_A_DISK.format(free=threshold))
    assert "1 failed" in at_threshold
    assert "disk pressure" not in at_threshold
