"""Which pods face admission when the kubelet first sees them."""

from unittest.mock import Mock

import pytest

from minik8s.kubelet.pods.dispatcher import PodDispatcher

pytestmark = pytest.mark.linux


@pytest.mark.parametrize("state", ["new", "running", "deleting", "finished"])
def test_a_full_node_rejects_only_a_new_pod(state):
    pod = {"metadata": {"uid": "1"}, "status": {"phase": "Succeeded" if state == "finished" else "Pending"}}
    if state == "deleting":
        pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    worker = Mock(has_sandbox=state == "running")
    admit = Mock(return_value=("OutOfcpu", "the node is full"))
    PodDispatcher(Mock(), Mock(), Mock(return_value=worker), admit, Mock(), Mock()).follow(Mock(list=lambda: [pod]))
    assert worker.reject.called == (state == "new")
