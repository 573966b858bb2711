"""Fixtures for the attacks. They run on the pytest plugin's shared clusters, so each must leave its cluster healthy."""

import pytest

from minik8s.cluster.state.spec import Spec
from minik8s.testing import Cluster
from tests.e2e.conftest import busybox_image, pytest_runtest_makereport

__all__ = ["busybox_image", "pytest_runtest_makereport"]

#: For attacks that no runtime may let through: our own, a Docker engine, and containerd.
on_each_runtime = pytest.mark.parametrize(
    "cluster",
    [
        pytest.param({"nodes": 2}, id="native"),
        pytest.param({"runtime": "docker"}, id="docker", marks=pytest.mark.docker),
        pytest.param({"runtime": "containerd"}, id="containerd", marks=pytest.mark.binary("containerd", "ctr", "runc")),
    ],
    indirect=True,
)


@pytest.fixture
def image(cluster: Cluster, request: pytest.FixtureRequest) -> str:
    """The name of an image with a shell that the cluster's runtime can run."""
    return (
        request.getfixturevalue("busybox_image") if Spec.load(cluster.home).runtime == "docker" else "mk8s.local/host"
    )
