"""One pod's worker, with mock collaborators. ``test_component`` runs it in a kubelet."""

from unittest.mock import Mock

import pytest

from minik8s.kubelet.pods.worker import PodWorker, Stage

pytestmark = pytest.mark.linux


async def test_a_rejected_pod_terminates_at_once_with_the_first_rejections_grace_period():
    pod = {"metadata": {"name": "web", "namespace": "shop", "uid": "1"}, "spec": {"containers": []}}
    collaborators = {name: Mock() for name in ("cache", "prerequisites", "runner", "prober", "reporter")}
    worker = PodWorker(pod, Mock(), resizer=Mock(with_allocation=lambda pod: pod), **collaborators)
    worker.stop()
    worker.reject("Evicted", "the node is low on memory", grace=2)
    worker.reject("Terminated", "the node is shutting down", grace=20)
    assert worker.stage is Stage.TERMINATING
    assert worker._grace_period() == 2
