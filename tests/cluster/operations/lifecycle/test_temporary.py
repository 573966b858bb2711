"""A temporary cluster is removed when its owner exits, in any way."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.e2e.running import eventually

pytestmark = pytest.mark.cluster

#: Starts a temporary cluster, prints its pids and sleeps.
WANT = """
import sys, time
from minik8s.cluster.operations.lifecycle import temporary
from minik8s.cluster.state import pidfile
from minik8s.cluster.progress import Progress
from minik8s.cluster.operations.lifecycle.up import UpOptions
found = temporary.start(UpOptions(nodes=0), Progress(quiet=True))
pids = [pidfile.load(file).pid for file in found.home.run.glob("*.pid")]
print(found.kept.keeper.pid, *pids, flush=True)
time.sleep(1000)
"""


def start(home: Path, script: str = WANT) -> tuple[subprocess.Popen[str], int, list[int]]:
    """Start an owner process. Return it, the reaper's pid and the cluster's pids."""
    environment = {**os.environ, "MK8S_HOME": str(home)}
    wanting = subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE, text=True, env=environment)
    assert wanting.stdout
    keeper, *pids = map(int, wanting.stdout.readline().split())
    assert len(pids) >= 5
    return wanting, keeper, pids


def gone(home: Path, pids: list[int]) -> Callable[[], bool]:
    return lambda: not any(os.path.exists(f"/proc/{pid}") for pid in pids) and not [*(home / ".temporary").iterdir()]


def test_temporary_cluster_ends_with_its_owner_and_orphans_are_reaped(tmp_path: Path) -> None:
    wanting, keeper, pids = start(tmp_path)
    with wanting:
        wanting.kill()
    eventually(gone(tmp_path, [keeper, *pids]), "the keeper took it down")

    wanting, keeper, pids = start(tmp_path)
    with wanting:
        os.kill(keeper, signal.SIGKILL)
        wanting.kill()
    another, other_keeper, other_pids = start(tmp_path)
    with another:
        eventually(lambda: not any(os.path.exists(f"/proc/{pid}") for pid in pids), "the next keeper took it down")
        another.kill()
    eventually(gone(tmp_path, [other_keeper, *other_pids]), "nothing is left")


#: The same with the fixture's cluster, whose server is the reaper, and with a program.
TEST = """
import sys, time
from minik8s.testing import Cluster
cluster = Cluster(nodes=0)
with cluster.run_program(["sh", "-c", "echo $$ runs; exec sleep 1000"], ready="runs") as program:
    assert "minik8s.cluster" not in sys.modules and "orjson" not in sys.modules
    pids = [row.pid for row in cluster.status().processes if row.pid]
    print(cluster._backend._process.pid, program.output.split()[0], *pids, flush=True)
    time.sleep(1000)
"""


def test_a_killed_test_leaves_neither_its_cluster_nor_its_program(tmp_path: Path) -> None:
    testing, server, pids = start(tmp_path, TEST)
    with testing:
        testing.kill()
    eventually(gone(tmp_path, [server, *pids]), "the server took it down")
