"""Asks ``why`` about a cluster that should be healthy."""

from types import SimpleNamespace
from unittest import mock

from minik8s.diagnosis import survey
from minik8s.diagnosis.facts import store
from tests.waiting import holds

#: A pod that is starting or stopping is a finding, and so is a container that has not yet outlived its last run.
SETTLING_SECONDS = 120


def assert_no_finding(cluster):
    """Wait until ``why`` finds nothing in the test's namespace or on the nodes. Other tests share the cluster."""
    world = SimpleNamespace(time=lambda: cluster.clock.now().timestamp())  # one of them may have advanced its clock

    def assert_healthy():
        with mock.patch.object(store, "current_world", return_value=world):
            answer = cluster._background.run(survey(cluster.client, cluster.namespace))
        assert answer.object_count
        assert answer.healthy, answer.text()

    holds(assert_healthy, SETTLING_SECONDS, interval=1)
