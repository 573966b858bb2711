"""When PodCertificateRequests are deleted."""

import pytest

from tests.apiserver.registry.trust import request


@pytest.mark.simulation(nodes=1)
def test_a_request_is_deleted_after_fifteen_minutes(simulated_cluster):
    requests = simulated_cluster.client.resource("certificates.k8s.io/v1", "podcertificaterequests")
    simulated_cluster.run(requests.create(request(), "default"))
    simulated_cluster.sleep(14 * 60)
    assert len(simulated_cluster.run(requests.list("default"))["items"]) == 1
    simulated_cluster.sleep(2 * 60)
    assert simulated_cluster.run(requests.list("default"))["items"] == []
