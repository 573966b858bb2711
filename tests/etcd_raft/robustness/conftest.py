"""One cluster per module. Each run uses its own keys and leaves the cluster healthy."""

from collections.abc import Iterator

import pytest

from tests.etcd_raft.robustness.cluster import LinkedCluster, linked


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LinkedCluster]:
    with linked(tmp_path_factory.mktemp("linked")) as cluster:
        yield cluster
