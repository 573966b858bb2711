"""Each command that ``mk8s status`` advises ends the problem, if it is run as printed."""

import re
import shlex

import pytest

from tests.e2e.running import Running
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.long]


def test_the_commands_of_status_mend_the_cluster(tmp_path):
    cluster = Running(tmp_path / "home", "advised")

    def follow_advice(problem):
        [line] = [line for line in cluster.status()["problems"] if problem in line]
        cluster.mk8s(*shlex.split(re.search(r": mk8s (.*)", line)[1]))
        eventually(cluster.healthy, f"the cluster is healthy after: {line}", interval=1)

    try:
        cluster.up()
        cluster.mk8s("pause", "scheduler", "--name", cluster.name)
        follow_advice("is paused")

        cluster.mk8s("partition", "node-1", "--name", cluster.name)
        follow_advice("is partitioned")

        cluster.down()
        follow_advice("not running")
    finally:
        cluster.down("--purge")
