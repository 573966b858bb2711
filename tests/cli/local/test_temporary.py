"""Tests of ``mk8s with``: the command's signals, output and exit code."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests import macos

MK8S = [sys.executable, "-m", "minik8s"]


#: A user's script, run inside ``mk8s with``.
SCRIPT = """
set -e
test -z "$HELM_KUBECONTEXT$KUBE_CTX"
mk8s snapshot save clean
mk8s create namespace more >&2
mk8s snapshot restore clean
mk8s get namespaces -o name
mk8s snapshot ls
mk8s snapshot rm clean
mk8s snapshot restore clean || echo $KUBECONFIG
exit 7
"""


@pytest.mark.cluster
def test_with_runs_the_command_on_a_temporary_cluster_and_returns_its_exit_code(tmp_path: Path) -> None:
    script = SCRIPT.replace("mk8s ", f"{' '.join(MK8S)} ")
    environment = {**os.environ, "MK8S_HOME": str(tmp_path), "HELM_KUBECONTEXT": "production", "KUBE_CTX": "production"}
    done = subprocess.run(
        [*MK8S, "with", "--nodes", "0", "--", "sh", "-c", script],
        env=environment, capture_output=True, text=True, timeout=120,
    )  # fmt: skip
    assert done.returncode == 7, done.stderr
    saved, restored, *namespaces, listed, removed, kubeconfig = done.stdout.splitlines()
    assert saved.startswith("snapshot clean: ")
    assert restored.startswith("snapshot clean: ")
    assert namespaces == [f"namespace/{name}" for name in ("default", "kube-node-lease", "kube-public", "kube-system")]
    assert (listed, removed) == ("clean", "snapshot clean removed")
    assert "error: cluster test has no snapshot clean (it has: none)" in done.stderr
    assert "the API server answers" in done.stderr
    assert not Path(kubeconfig).exists()
    assert [*(tmp_path / ".temporary").iterdir()] == []


def test_missing_command_is_reported_before_a_cluster_starts(tmp_path: Path) -> None:
    environment = {**os.environ, "MK8S_HOME": str(tmp_path)}
    done = subprocess.run([*MK8S, "with", "--", "nosuch"], env=environment, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (127, "error: nosuch: there is no such command\n")
    done = subprocess.run([*MK8S, "with", "ls"], env=environment, capture_output=True, text=True, timeout=60)
    assert done.returncode == 1
    assert "a command is required after --" in done.stderr


@pytest.mark.parametrize("environment", [dict(os.environ), macos.environment()], ids=["here", "macOS"])
def test_signals_are_forwarded_to_the_command(environment) -> None:
    """The command signals its parent, and exits when the signal is forwarded back to it."""
    us = "import os, sys; from minik8s.cli.local.temporary import run; sys.exit(run(sys.argv[1:], dict(os.environ)))"

    def code(script: str) -> int:
        # Use a separate process: pytest's other threads would receive the signal that this thread blocks.
        return subprocess.run([sys.executable, "-c", us, "sh", "-c", script], env=environment, timeout=60).returncode

    assert code('trap "exit 3" TERM; kill -TERM $PPID; while :; do sleep 0.01; done') == 3
    assert code("kill -KILL $$") == 128 + signal.SIGKILL
