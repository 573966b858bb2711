"""The pytest plugin of ``--mk8s-simulate``: overrides the fixture that starts the clusters of :mod:`testing.plugin`."""

# Older releases of pytest and pluggy evaluate the annotations of hooks and fixtures, so some are quoted.
# ruff: noqa: UP037

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

import pytest

from minik8s.simulation.start import start_cluster

if TYPE_CHECKING:
    from minik8s.simulation.cluster import SimulatedCluster


@pytest.fixture(scope="session")
def _clusters(request: pytest.FixtureRequest) -> "Iterator[Callable[[dict[str, Any]], SimulatedCluster]]":
    started: dict[str, SimulatedCluster] = {}

    def get(shape: dict[str, Any]) -> SimulatedCluster:
        if shape.get("config"):
            pytest.skip("a simulated cluster takes no configuration file")
        arguments: dict[str, Any] = {name: shape[name] for name in ("etcd", "apiservers") if name in shape}
        arguments["nodes"] = shape.get("nodes", 1) + shape.get("hollow_nodes", 0)
        key = repr(sorted(arguments.items()))
        if key not in started:
            # All tests share this cluster, so the command that reproduces a failure must select the same tests.
            started[key] = start_cluster(request.config, arguments, list(request.config.invocation_params.args))
        return started[key]

    yield get
    for cluster in started.values():
        cluster.close()
