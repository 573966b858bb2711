"""A project with an old pytest still runs its own tests once minik8s is installed."""

import sys

import pytest

from tests.testing.subpytest import run

pytestmark = pytest.mark.long  # it installs packages

TESTS = """
def test_plain(request):
    assert request.getfixturevalue("tmp_path").is_dir()

def test_with_a_cluster(cluster): ...

def test_with_a_simulation(simulated_cluster): ...
"""
REFUSAL = "minik8s's fixtures need pytest 7 and pluggy 1.2 or newer"


def old_pytest(tmp_path, *pins):
    """Install these versions, and return a function that runs the tests with them."""
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--no-warn-conflicts", "--target=old"]
    installed = run([*pip, *pins], tmp_path)
    assert installed.returncode == 0, installed.stderr
    (tmp_path / "test_project.py").write_text(TESTS)
    plugins = ["-p", "minik8s.testing.plugin", "-p", "minik8s.simulation.plugin"]
    command = [sys.executable, "-m", "pytest", "--assert=plain", *plugins, "test_project.py"]
    variables = {"PYTHONPATH": str(tmp_path / "old"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return lambda *arguments: run([*command, *arguments], tmp_path, **variables)


@pytest.mark.parametrize("pins", ["pytest==6.2.5 pluggy==0.13.1", "pytest==7.2.1 pluggy==1.0.0"])
def test_only_tests_with_our_fixtures_fail_and_say_why(tmp_path, pins):
    run_tests = old_pytest(tmp_path, *pins.split())
    output = run_tests().stdout
    assert "1 passed, 2 errors" in output
    assert output.count(f"\n{REFUSAL}") == 2
    assert REFUSAL in run_tests("-o", "mk8s_start_before_collection=true").stderr


def test_the_oldest_supported_pytest_has_the_fixtures(tmp_path):
    done = old_pytest(tmp_path, "pytest==7.0.0", "pluggy==1.2.0")("-k", "plain or simulation")
    assert "2 passed" in done.stdout, done.stdout + done.stderr
