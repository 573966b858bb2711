"""Tests of ``mk8s test`` itself, on a small project and with a fake Docker engine."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.cli import root
from tests.runner import command
from tests.waiting import eventually

TESTS = """
import pathlib, time, pytest

HERE = pathlib.Path(__file__).parent

@pytest.fixture
def server():
    (HERE / "set-up").touch()
    yield
    time.sleep(0.5)
    (HERE / "torn-down").touch()

@pytest.mark.docker
def test_docker():
    pass

def test_plain():
    pass

def test_endless(server):
    time.sleep(1000)
"""


@pytest.fixture
def start(tmp_path):
    """Return a function that starts ``mk8s test`` on ``TESTS``. The fake engine writes its pid to ``engine``."""
    (tmp_path / "test_it.py").write_text(TESTS)
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers = docker")
    scripts = {"dockerd": f"echo $$ >{tmp_path}/engine; exec sleep 1000", "docker": f"test -s {tmp_path}/engine"}
    for name, script in scripts.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("DOCKER_", "PYTEST_"))}
    environment["PATH"] = f"{tmp_path}:{os.environ['PATH']}"
    environment["PYTEST_DEBUG_TEMPROOT"] = str(tmp_path)
    environment["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    started = []

    def start(*arguments):
        plugins = ("-p", "xdist.plugin", "-p", "tests.needs", "-p", "tests.interrupts")
        command = [sys.executable, "-m", "minik8s", "test", *plugins, str(tmp_path / "test_it.py"), *arguments]
        started.append(subprocess.Popen(command, env=environment, start_new_session=True))
        return started[-1]

    yield start
    for process in started:
        process.terminate()
        process.wait()


def _engine_runs(tmp_path):
    return Path("/proc", (tmp_path / "engine").read_text().strip()).exists()


@pytest.mark.root
def test_the_engine_runs_only_for_a_selection_that_needs_it(start, tmp_path):
    assert start("-n0", "-k", "test_plain").wait() == 0
    assert not (tmp_path / "engine").exists()
    assert start("-n0", "-k", "test_docker").wait() == 0
    assert not _engine_runs(tmp_path)


@pytest.mark.root
@pytest.mark.parametrize("send", [os.kill, os.killpg])
def test_sigterm_tears_fixtures_down_and_stops_the_engine(start, tmp_path, send):
    process = start("-n1")
    eventually((tmp_path / "set-up").exists, "the endless test runs")
    assert _engine_runs(tmp_path)
    send(process.pid, signal.SIGTERM)
    assert process.wait() == 128 + signal.SIGTERM
    assert (tmp_path / "torn-down").exists()
    assert not _engine_runs(tmp_path)


@pytest.mark.parametrize("word", ["tests", "tests/cli", "test_a.py::test_b", "-k", "-xk", "-mroot", "--lf", "--co"])
def test_paths_and_filters_make_a_selection(word):
    assert command._SELECTS.fullmatch(word)


@pytest.mark.parametrize("word", ["-x", "-q", "-n", "2", "--matrix", "--junitxml=out/a.xml", "--maxfail=3"])
def test_other_options_leave_the_suite_whole(word):
    assert not command._SELECTS.fullmatch(word)


@pytest.mark.parametrize(
    ("arguments", "installs"),
    [([], False), (["--no-skips"], False), (["--all"], True), (["--shard=root", "-m", "docker"], True)],
)
def test_only_a_long_tier_installs_packages(monkeypatch, arguments, installs):
    requests = []
    monkeypatch.chdir(command.ROOT)
    monkeypatch.setenv("PATH", os.environ["PATH"])
    monkeypatch.setattr(command.prerequisites, "ensure", requests.append)
    monkeypatch.setattr(command, "_run", lambda *_, **__: 0)
    assert root.run("test", arguments) == 0
    assert bool(requests) == installs
