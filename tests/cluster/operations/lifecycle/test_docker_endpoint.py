import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.operations.lifecycle.up.desiredspec import desired_spec
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.state.spec import Spec


def test_up_can_be_repeated_with_the_default_endpoint_spelled_out() -> None:
    stored = Spec("demo", runtime="docker")
    assert desired_spec("demo", UpOptions(runtime="docker", endpoint=dockerhost.DEFAULT), stored).endpoint == ""
    with pytest.raises(ClusterError, match=f"made with --container-runtime-endpoint {dockerhost.DEFAULT}"):
        desired_spec("demo", UpOptions(runtime="docker", endpoint="unix:///other.sock"), stored)
