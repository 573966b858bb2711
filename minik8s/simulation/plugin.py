"""The pytest plugin for simulated clusters. Every pytest run loads it, so it imports nothing until a test needs one."""

# Older releases of pytest and pluggy evaluate the annotations of hooks and fixtures, so some are quoted.
# ruff: noqa: UP037

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import pytest

from minik8s.pytestversion import TOO_OLD, hookimpl
from minik8s.testing.plugin import providing

if TYPE_CHECKING:
    from minik8s.simulation.cluster import SimulatedCluster

_ARGUMENTS = ("nodes", "etcd", "apiservers", "seed", "start")
_MARKER = (
    "simulation(nodes=3, etcd=1, apiservers=1, seed=0, start=datetime): "
    "the configuration of this test's simulated_cluster fixture"
)


def pytest_addoption(parser: "pytest.Parser") -> None:
    """Add ``--mk8s-simulate`` and ``--mk8s-seed``."""
    group = parser.getgroup("minik8s")
    group.addoption(
        "--mk8s-simulate", action="store_true", help="make the cluster fixture a simulated cluster, in virtual time"
    )
    group.addoption("--mk8s-seed", type=int, metavar="SEED", help="the seed of every simulated cluster")


def pytest_configure(config: "pytest.Config") -> None:
    """Register the marker and, with ``--mk8s-simulate``, the fixtures that replace the real clusters."""
    config.addinivalue_line("markers", _MARKER)
    if config.getoption("--mk8s-simulate"):
        if TOO_OLD:
            raise pytest.UsageError(TOO_OLD)
        if config.getoption("--mk8s-context"):
            raise pytest.UsageError("--mk8s-simulate and --mk8s-context name two different clusters: give one")
        config.pluginmanager.import_plugin("minik8s.simulation.override")


@pytest.fixture
def simulated_cluster(request: pytest.FixtureRequest) -> "Iterator[SimulatedCluster]":
    """A new cluster for this test alone, in virtual time, with the methods of the ``cluster`` fixture."""
    if TOO_OLD:
        pytest.fail(TOO_OLD, pytrace=False)
    from minik8s.simulation.start import start_cluster  # noqa: PLC0415

    marker = request.node.get_closest_marker("simulation")
    arguments = dict(marker.kwargs) if marker else {}
    if marker and (marker.args or set(arguments) - set(_ARGUMENTS)):
        unexpected = ", ".join(map(str, (*marker.args, *sorted(set(arguments) - set(_ARGUMENTS)))))
        pytest.fail(
            f"@pytest.mark.simulation takes the keywords {', '.join(_ARGUMENTS)}, not {unexpected}", pytrace=False
        )
    cluster = start_cluster(request.config, arguments, [str(request.config.cwd_relative_nodeid(request.node.nodeid))])
    with cluster, providing(request.config, cluster):
        yield cluster


@hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Iterator[None]:
    """Attach the end of the trace to the report of a failed test."""
    report: Any = yield
    cluster: Any = getattr(item, "funcargs", {}).get("simulated_cluster") if report.failed else None
    if cluster is not None and report.when == "call" and hasattr(cluster, "since"):
        report.sections += cluster.since.sections()
    return report
