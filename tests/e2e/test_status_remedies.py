"""Each command that ``mk8s status`` or ``up`` advises ends the problem, if it is run as printed."""

import re
import shlex

import pytest

from minik8s.cluster.operations.health import lockouts
from minik8s.cluster.providers.registry import provider_of
from tests.e2e.running import Running
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.long]

NO_NFTABLES = """from minik8s.util.linux import nfttrial
nfttrial._try_in_new_namespace = lambda version: "Operation not supported"
"""


def test_the_commands_of_status_mend_the_cluster(tmp_path):
    cluster = Running(tmp_path / "home", "advised")

    def follow_advice(problem):
        [line] = [line for line in cluster.status()["problems"] if problem in line]
        run_as_printed(line)

    def run_as_printed(line):
        for command in re.search(r": (mk8s .*)", line)[1].split(" && "):
            cluster.mk8s(*shlex.split(command, comments=True)[1:])
        eventually(cluster.healthy, f"the cluster is healthy after: {line}", interval=1)

    try:
        (tmp_path / "sitecustomize.py").write_text(NO_NFTABLES)
        without_filter = ("env", "PATH=/usr/bin:/bin", f"PYTHONPATH={tmp_path}")  # iptables is in /usr/sbin
        Running(cluster.parent, cluster.name, without_filter).up()
        assert not cluster.spec.has_packet_filter
        repeated = cluster.up()
        run_as_printed((repeated.stdout + repeated.stderr).partition("started without a packet filter")[2])
        assert cluster.spec.has_packet_filter

        _, _, command = lockouts.unknown_cause(provider_of(cluster.home), "apiserver-0").partition(": mk8s ")
        assert cluster.home.log("apiserver-0").read_text().splitlines()[-1] in cluster.mk8s(*command.split()).stdout

        cluster.mk8s("pause", "scheduler", "--name", cluster.name)
        follow_advice("is paused")

        cluster.mk8s("partition", "node-1", "--name", cluster.name)
        follow_advice("is partitioned")

        cluster.kill_supervision()
        follow_advice("supervisor")

        cluster.down()
        follow_advice("not running")
    finally:
        cluster.down("--purge")
