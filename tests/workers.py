"""Distributes the suite over pytest-xdist workers (``pytest -n auto``, as ``./mk8s test`` runs it).

A worker takes one unit at a time, in suite order: a file, or a directory whose files share a server. Module and directory fixtures
therefore start once. A long file whose tests share less can split itself with ``xdist_group``.

Tests that use the ``cluster`` fixture form one unit for each cluster shape, across files, so each shape starts once. They request two
nodes (``pytest.mark.cluster(nodes=2)``) even where one would do.

Every test must tolerate concurrent tests. Clusters get their own names, subnets and ports; a test that needs a fixed address,
a kernel setting or the packet filter uses a network namespace.
"""

import contextlib
import functools
import math
from collections import defaultdict
from pathlib import Path, PurePath

import psutil

from minik8s.util.host import system
from tests import times

#: A single worker leaves its core idle nearly half of the time, waiting for processes, leases and grace periods.
PER_CORE = 2
#: The long tests wait even more.
PER_CORE_WITH_LONG_TESTS = 2.5
#: A worker may run two clusters, and a machine has subnets for 32.
MOST = 16
#: What a worker needs with its clusters.
_BYTES_PER_WORKER = 1 << 30
_CPU_QUOTA = Path("/sys/fs/cgroup/cpu.max")

#: Directories whose files share one server, which takes longer to start than they take to run.
TOGETHER = ("tests/apiserver/fuzz", "tests/addons/dashboard")

#: A directory whose files build on each other, in the order of their names.
_IN_ORDER = "tests/e2e/compose"
#: Slower units start first, so that no worker is left running one alone at the end.
_SLOW_SECONDS = 30


def count(per_core: float = PER_CORE) -> int:
    cores = system.cpu_count()
    with contextlib.suppress(OSError, ValueError):  # no container limits us
        quota, period = map(int, _CPU_QUOTA.read_text().split())
        cores = min(cores, math.ceil(quota / period))
    return max(1, min(int(per_core * cores), psutil.virtual_memory().total // _BYTES_PER_WORKER, MOST))


def unit(path: str) -> str:
    """Return the unit of a repository-relative file: its directory in ``TOGETHER``, or else the file itself."""
    return next((folder for folder in TOGETHER if PurePath(path).is_relative_to(folder)), path)


def rank(path: str) -> float:
    """Return a unit's start priority, lowest first. Units of equal rank start in name order."""
    seconds = _durations().get(_ranked_unit(path), 0)
    return -seconds if seconds > _SLOW_SECONDS else 0


def _ranked_unit(path: str) -> str:
    return _IN_ORDER if PurePath(path).is_relative_to(_IN_ORDER) else unit(path)


@functools.cache
def _durations() -> dict[str, float]:
    durations: defaultdict[str, float] = defaultdict(float)
    for file, cost in times.read().items():
        durations[_ranked_unit(file)] += cost.wall
    return durations
