"""Tests of how CI's two runs divide the suite. ``.ci/run checks`` holds the table against the collected tests."""

import json
import re
import subprocess
import sys
from types import SimpleNamespace

import pytest
import yaml

from tests import readme_user, shards, times
from tests.conftest import REPOSITORY
from tests.cputime import TaskClock

TABLE = """
[repeat: slow]
e2e/test_a.py::test_b[docker  # brackets are text
marked matrix
[run: rest]
e2e/*
gone/*
"""


def item(name, *markers):
    return SimpleNamespace(nodeid=f"tests/{name}", get_closest_marker=lambda marker: marker in markers or None)


@pytest.fixture
def table(monkeypatch):
    monkeypatch.setattr(shards, "rules", lambda: shards.parse(TABLE))


def test_the_first_line_that_matches_decides(table):
    assert shards.rule_of(item("e2e/test_a.py::test_b[docker-2]")).shard == "slow"
    assert shards.rule_of(item("e2e/test_a.py::test_b[d]")).shard == "rest"
    assert shards.rule_of(item("e2e/test_a.py::test_c", "matrix")).shard == "slow"


def test_a_test_without_a_shard_and_a_line_without_a_test_are_reported(table):
    items = [item("e2e/test_a.py::test_b[docker]"), item("e2e/test_a.py::test_c"), item("new.py::test_d")]
    assert shards.problems([*items, item("e2e/test_a.py::test_e", "matrix")]) == [
        "tests/new.py::test_d is in no shard",
        "'gone/*' of the shard rest takes no test",
    ]


@pytest.mark.parametrize("text", ["e2e/*", "[nightly: slow]\ne2e/*"])
def test_a_line_outside_the_two_runs_is_refused(text):
    with pytest.raises(ValueError, match="expected a heading"):
        shards.parse(text)


@pytest.mark.parametrize(("run", "workflow", "left_out"), [("run", "test", {"tests"}), ("repeat", "nightly", set())])
def test_the_workflows_have_a_job_for_each_step_of_the_scripts(run, workflow, left_out):
    usage = subprocess.run([REPOSITORY / ".ci" / run, "unknown"], capture_output=True, text=True)
    assert usage.returncode == 2
    steps = set(re.search(r"with the steps: (.*)", usage.stderr)[1].split())
    assert steps >= set(shards.names(run))
    jobs = yaml.safe_load((REPOSITORY / f".github/workflows/{workflow}.yml").read_text())["jobs"]
    assert set(jobs[run]["strategy"]["matrix"]["step"]) == steps - left_out


def test_a_plain_user_runs_the_readmes_commands_and_skips_only_what_needs_root():
    found = readme_user.commands((REPOSITORY / "README.md").read_text())
    assert found == ("./mk8s up -f examples/01-hello.yaml", "./mk8s test")
    output = "3 skipped: needs root on Linux\n1 skipped: needs the executable kubectl\n"
    assert readme_user.unexpected_skips(output) == ["needs the executable kubectl"]


def test_recorded_times_are_summed_by_file():
    rows = [("a.py::one", 9), ("a.py::two", 2), ("b.py::one", 4), ("a.py::one", 1)]
    recorded = [json.dumps({"test": test, "cpu": cpu, "wall": 10}) for test, cpu in rows]
    assert times.by_file(recorded) == {"a.py": (3, 20), "b.py": (4, 10)}


@pytest.mark.root
@pytest.mark.long  # the default tier must pass in a container, whose seccomp profile refuses perf_event_open
def test_the_task_clock_counts_a_process_that_has_detached():
    script = "import os, time\nif not os.fork():\n os.setsid()\n while time.process_time() < 0.3: pass"
    clock = TaskClock()
    try:
        subprocess.run([sys.executable, "-c", script], stdout=subprocess.PIPE, check=True)  # until the pipe closes
        assert clock.seconds() > 0.25
    finally:
        clock.close()
