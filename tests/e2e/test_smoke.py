"""The real cluster of ``./mk8s test --quick``: every component takes part, as root or as a plain user."""

import pytest

from tests.e2e.running import deployment
from tests.waiting import eventually


@pytest.mark.linux
@pytest.mark.cluster(nodes=2, runtime="native")  # also without user namespaces
def test_a_deployment_answers_behind_its_service(cluster, namespace, httpx_client):
    spec = {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}
    cluster.apply(
        deployment("web", 1), {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec}
    )
    cluster.wait_for("deployment/web", "Available", timeout=120)
    [pod] = cluster.list("pods", "app=web")
    url = f"/api/v1/namespaces/{namespace}/services/web:80/proxy/"
    eventually(lambda: httpx_client.get(url).text == f"{pod['metadata']['name']}\n", "the pod's page")
