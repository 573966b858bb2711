"""Fixtures for testing third-party Python clients on the pytest plugin's cluster, with a namespace per test."""

import pytest

from minik8s.testing import Cluster


@pytest.fixture
def kubeconfig(cluster: Cluster) -> str:
    return str(cluster.kubeconfig)
