"""After the code changes under a running cluster, a restart runs only new code, and a crash points to an upgrade."""

import shutil
import subprocess
import sys

import pytest

from minik8s import TOP_LEVEL
from tests.e2e.running import ROOT, Running
from tests.waiting import eventually


@pytest.fixture
def code(tmp_path):
    """Return a directory with a copy of minik8s."""
    for name in ("minik8s", *TOP_LEVEL):
        # Other processes write bytecode meanwhile, to temporary files that they rename.
        shutil.copytree(ROOT / name, tmp_path / "code" / name, ignore=shutil.ignore_patterns("*.pyc.*"))
    return tmp_path / "code"


@pytest.mark.long
def test_a_restart_mixes_no_code_and_a_crash_is_explained(tmp_path, code):
    cluster = Running(tmp_path / "home", "pulled")
    environment = {**cluster.environment, "PYTHONPATH": str(code)}
    advice = "run: mk8s upgrade --name pulled"

    def mk8s(*arguments):
        command = [sys.executable, "-P", "-m", "minik8s", *arguments]
        command += ["--cluster-name" if arguments == ("why",) else "--name", "pulled"]
        return subprocess.run(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def append(file, line):
        (code / file).write_text(f"{(code / file).read_text()}{line}\n")

    try:
        assert mk8s("up", "--nodes=0").returncode == 0
        assert advice not in mk8s("up").stdout
        append("scheduler/component.py", "# The supervisor has not loaded this module.")
        assert advice in mk8s("why").stdout
        assert advice in mk8s("status").stdout
        append("minik8s/util/backoff.py", "ADDED = 1")
        append("scheduler/component.py", "from minik8s.util.backoff import ADDED; print('new', ADDED, flush=True)")
        assert advice in mk8s("up").stdout
        assert mk8s("status").returncode == 0, "nothing has failed yet"

        assert mk8s("kill", "scheduler").returncode == 0
        eventually(lambda: "new 1" in cluster.home.log("scheduler").read_text(), "the scheduler has both edits")

        append("scheduler/component.py", "assert ADDED == 2")
        assert mk8s("kill", "scheduler").returncode == 0
        eventually(lambda: advice in cluster.home.log("scheduler").read_text(), "the scheduler's log has the advice")
        assert advice in mk8s("status").stdout

        append("minik8s/util/backoff.py", "ADDED = 2")
        upgraded = mk8s("upgrade")
        assert upgraded.returncode == 0, upgraded.stdout
        eventually(lambda: mk8s("status").returncode == 0, "the cluster is healthy")
        assert advice not in mk8s("why").stdout
    finally:
        mk8s("down", "--purge")
