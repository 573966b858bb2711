from collections.abc import Iterator

import pytest

from minik8s.simulation import SimulatedCluster


@pytest.fixture(scope="module")
def shared() -> Iterator[SimulatedCluster]:
    simulated = SimulatedCluster(nodes=2)
    try:
        yield simulated
    finally:
        simulated.close()


@pytest.fixture
def cluster(shared: SimulatedCluster) -> Iterator[SimulatedCluster]:
    """Yield the module's simulated cluster, with a fresh namespace as its default."""
    with shared.fresh_namespace():
        yield shared
