"""``pytest --mk8s-faults`` and ``mk8s with --faults`` print the seed, the faults and a command that repeats a failure."""

import os
import re
import subprocess
import sys

import pytest

from tests.testing.subpytest import PYTEST

pytestmark = pytest.mark.cluster

TEST = """
import pytest

@pytest.mark.cluster(nodes=0)
def test_it(httpx_client):
    for number in range(400):
        body = {"metadata": {"name": f"c{number}"}}
        httpx_client.post("/api/v1/namespaces/default/configmaps", json=body).raise_for_status()
"""
SCRIPT = """
import asyncio
from minik8s.kubeclient import Client, Config

async def main():
    async with Client(Config.load(), user_agent="script") as client:
        for number in range(400):
            await client.resource("v1", "configmaps").create({"metadata": {"name": f"c{number}"}}, "default")

asyncio.run(main())
"""


def run(command, folder):
    variables = {**os.environ, "MK8S_HOME": str(folder / "home"), "MK8S_COMMAND": "mk8s"}
    return subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False, timeout=300)


def test_pytest_reports_its_own_seed_and_does_not_take_a_path_for_one(tmp_path):
    (tmp_path / "test_a.py").write_text(TEST)
    (tmp_path / "test_other.py").write_text("def test_other(): pass")
    output = run([*PYTEST, "--mk8s-faults", "test_a.py"], tmp_path).stdout
    assert re.search(r"1 failed in", output), output
    seed = re.search(r"1 faults were injected with seed (\d+)\n.* create ConfigMap default: ", output)[1]
    assert f"minik8s: --mk8s-faults={seed}: faults injected: 1; tests that got any: 1" in output
    assert f"To repeat: pytest --mk8s-faults={seed} 'test_a.py::test_it[nodes=0]'" in output


@pytest.mark.parametrize(
    ("flags", "message"),
    [(["--mk8s-faults=x"], "must be a whole number"), (["--mk8s-faults", "--mk8s-context=a"], "cannot go with")],
)
def test_pytest_rejects_unusable_fault_flags(tmp_path, flags, message):
    assert message in run([*PYTEST, *flags], tmp_path).stderr


def test_pytest_says_when_no_fault_struck(tmp_path):
    (tmp_path / "test_a.py").write_text("def test_it(): pass")
    assert "minik8s: --mk8s-faults=7: no fault was injected" in run([*PYTEST, "--mk8s-faults=7"], tmp_path).stdout


def test_mk8s_with_spares_its_own_commands_and_says_that_nothing_struck(tmp_path):
    mk8s = [sys.executable, "-P", "-m", "minik8s"]
    flags = ["--faults=7", "--fault-rates=timeout=1", "--nodes=0"]
    done = run([*mk8s, "with", *flags, "--", *mk8s, "create", "configmap", "a"], tmp_path)
    assert done.returncode == 0, done.stderr
    assert "no fault was injected with seed 7\nNo program used this cluster" in done.stderr
    assert "mk8s envtest --faults" in done.stderr


def test_mk8s_with_reports_the_faults_of_a_failed_command(tmp_path):
    (tmp_path / "my script.py").write_text(SCRIPT)
    mk8s = [sys.executable, "-P", "-m", "minik8s"]
    done = run([*mk8s, "with", "--faults=7", "--nodes=0", "--", sys.executable, "my script.py"], tmp_path)
    assert done.returncode == 1, done.stderr
    assert "timeout  script: create ConfigMap default: applied, but 504 Timeout" in done.stderr
    assert re.search(r"injected with seed 7\n  script: .*1 timeout", done.stderr)
    assert done.stderr.endswith(f"To repeat: mk8s with --faults=7 --nodes=0 -- {sys.executable} 'my script.py'\n")
