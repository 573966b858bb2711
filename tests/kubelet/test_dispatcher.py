"""Which pods face admission when the kubelet first sees them."""

from unittest.mock import Mock

import pytest

from minik8s.kubelet import migrations
from minik8s.kubelet.pods.dispatcher import PodDispatcher

pytestmark = pytest.mark.linux


@pytest.mark.parametrize("state", ["new", "running", "of 0.7.0", "deleting", "finished"])
def test_a_full_node_rejects_a_new_pod_and_one_that_it_ran_before(state):
    pod = {"metadata": {"uid": "1"}, "status": {"phase": "Succeeded" if state == "finished" else "Pending"}}
    if state == "deleting":
        pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    annotations = {} if state == "of 0.7.0" else migrations.SANDBOX_ANNOTATIONS
    worker = Mock(sandbox=None if state == "new" else Mock(annotations=annotations))
    admit = Mock(return_value=("OutOfcpu", "the node is full"))
    workers = Mock(active_pods=list)
    dispatcher = PodDispatcher(workers, Mock(), Mock(return_value=worker), admit, Mock(), Mock(), admit)
    dispatcher.follow(Mock(list=lambda: [pod]))
    assert worker.reject.called == (state in ("new", "running"))


def test_pods_that_have_started_are_admitted_before_older_ones_that_have_not():
    waiting = {"metadata": {"uid": "1", "creationTimestamp": "2026-01-01T00:00:00Z"}}
    running = {"metadata": {"uid": "2", "creationTimestamp": "2026-01-02T00:00:00Z"}, "status": {"startTime": "now"}}
    make_worker = Mock(return_value=Mock(sandbox=None))
    dispatcher = PodDispatcher(Mock(), Mock(), make_worker, Mock(return_value=None), Mock(), Mock())
    dispatcher.follow(Mock(list=lambda: [waiting, running]))
    assert [call.args[0] for call in make_worker.call_args_list] == [running, waiting]
