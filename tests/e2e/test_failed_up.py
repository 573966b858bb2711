"""A failed ``up`` says why without a traceback and leaves nothing running. Each runs in pid, mount and network namespaces of its own."""

import shlex
import subprocess

import pytest

from tests.e2e.running import LAUNCHER

pytestmark = [pytest.mark.cluster, pytest.mark.root]

SCRIPT = """
mount -t tmpfs none /run; ip link set lo up; mount -t tmpfs -o size=300m none "$DISK"
{before}
{mk8s} up {flags} 2>&1; echo "exit $?"
echo LEFT
for p in /proc/[0-9]*; do [ $p = /proc/1 ] || grep -q '^State:.*zombie' $p/status || cat $p/comm; done 2>/dev/null
ip -o link | grep mk8s; ip netns
"""
#: Kills the supervisor as soon as it has forked the store, and its other children: a new guard has no pid file yet.
CRASH = """(
cd "$DISK"; until [ -e default/run/etcd-0.pid ]; do sleep 0.01; done
pid() { sed 's/{"pid":\\([0-9]*\\).*/\\1/' default/run/$1.pid; }
supervisor=$(pid supervisor); store=$(pid etcd-0); kill -STOP $supervisor
until grep -q '^State:.*stopped' /proc/$supervisor/status; do sleep 0.01; done
kill -KILL $(cat /proc/$supervisor/task/*/children | tr ' ' '\\n' | grep -vx $store) $supervisor
) 2>/dev/null &"""


@pytest.fixture(scope="module", autouse=True)
def installed():
    """Let the launcher update its environment now: that leaves a compiler running, which would count as left behind."""
    subprocess.run([LAUNCHER, "--help"], stdout=subprocess.DEVNULL, check=True)


@pytest.mark.parametrize(
    ("before", "flags", "error"),
    [
        ('fallocate -l 300M "$DISK/fill"', "", "error: no space left in {disk}"),
        ('fallocate -l 307000K "$DISK/fill"', "", "no space left in {disk}"),
        (f'MK8S_HOME="$DISK/{"x" * 250}"', "", "the limit is 255: shorten MK8S_HOME"),
        (CRASH, "", "error: the supervisor"),
        ("", "--timeout 1ms", "error: the cluster is not usable after 0.001 s"),
    ],
    ids=["full disk", "nearly full disk", "long home", "supervisor crash", "timeout"],
)
def test_failed_up_reports_its_cause_and_leaves_nothing_running(before, flags, error, tmp_path):
    script = SCRIPT.format(before=before, mk8s=shlex.quote(str(LAUNCHER)), flags=flags)
    variables = ["env", f"DISK={tmp_path}", f"MK8S_HOME={tmp_path}"]
    command = [*variables, "unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--net", "sh", "-c", script]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    said, _, left = done.stdout.partition("LEFT\n")
    assert error.format(disk=tmp_path) in said, done.stderr
    assert said.endswith("exit 1\n")
    assert "Traceback" not in said
    assert left == ""
