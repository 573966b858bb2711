"""The pytest plugin for simulated clusters. Every pytest run loads it, so it imports nothing until a test needs one."""

import os
import shlex
import sys
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import pytest

from minik8s import USE_WSL
from minik8s.testing.plugin import providing

if TYPE_CHECKING:
    from minik8s.simulation.cluster import SimulatedCluster

_ARGUMENTS = ("nodes", "etcd", "apiservers", "seed", "start")
_MARKER = (
    "simulation(nodes=3, etcd=1, apiservers=1, seed=0, start=datetime): "
    "the configuration of this test's simulated_cluster fixture"
)


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add ``--mk8s-simulate`` and ``--mk8s-seed``."""
    group = parser.getgroup("minik8s")
    group.addoption(
        "--mk8s-simulate", action="store_true", help="make the cluster fixture a simulated cluster, in virtual time"
    )
    group.addoption("--mk8s-seed", type=int, metavar="SEED", help="the seed of every simulated cluster")


def pytest_configure(config: pytest.Config) -> None:
    """Register the marker and, with ``--mk8s-simulate``, the fixtures that replace the real clusters."""
    config.addinivalue_line("markers", _MARKER)
    if config.getoption("--mk8s-simulate"):
        if config.getoption("--mk8s-context"):
            raise pytest.UsageError("--mk8s-simulate and --mk8s-context name two different clusters: give one")
        config.pluginmanager.import_plugin("minik8s.simulation._override")


def _start(config: pytest.Config, arguments: dict[str, Any], selection: list[str]) -> "SimulatedCluster":
    """Start a cluster whose violations name the pytest command that runs ``selection`` with its seed."""
    if sys.platform == "win32":
        pytest.fail(USE_WSL, pytrace=False)
    from minik8s.simulation.cluster import SimulatedCluster

    if (seed := config.getoption("--mk8s-seed")) is not None:
        arguments = {**arguments, "seed": seed}
    cluster = SimulatedCluster(**arguments)
    hash_seed = os.environ.get("PYTHONHASHSEED", "")
    prefix = [f"PYTHONHASHSEED={hash_seed}"] if hash_seed.isdecimal() else []
    seeding = f"--mk8s-seed={cluster._simulation.seed}"
    cluster._simulation.repeat = shlex.join([*prefix, "pytest", *selection, seeding])
    return cluster


@pytest.fixture
def simulated_cluster(request: pytest.FixtureRequest) -> "Iterator[SimulatedCluster]":
    """A new cluster for this test alone, in virtual time, with the methods of the ``cluster`` fixture."""
    marker = request.node.get_closest_marker("simulation")
    arguments = dict(marker.kwargs) if marker else {}
    if marker and (marker.args or set(arguments) - set(_ARGUMENTS)):
        unexpected = ", ".join(map(str, (*marker.args, *sorted(set(arguments) - set(_ARGUMENTS)))))
        pytest.fail(
            f"@pytest.mark.simulation takes the keywords {', '.join(_ARGUMENTS)}, not {unexpected}", pytrace=False
        )
    cluster = _start(request.config, arguments, [str(request.config.cwd_relative_nodeid(request.node.nodeid))])
    with cluster, providing(request.config, cluster):
        yield cluster


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Iterator[None]:
    """Attach the end of the trace to the report of a failed test."""
    report: Any = yield
    cluster: Any = getattr(item, "funcargs", {}).get("simulated_cluster") if report.failed else None
    if cluster is not None and report.when == "call" and hasattr(cluster, "since"):
        report.sections += cluster.since.sections()
    return report
