"""A client and objects for the tests of scripted faults."""

import contextlib
import json

import pytest

from minik8s.testing import clients


@pytest.fixture
def api(cluster, namespace):
    """An HTTP client for the ConfigMaps of the test's namespace, as a program under test."""
    cluster.wait_for("configmap/kube-root-ca.crt", timeout=120)
    with clients.httpx(cluster) as client:
        client.base_url, client.timeout = f"{cluster.url}/api/v1/namespaces/{namespace}", 120
        client.headers["user-agent"] = "my-operator/1.0"
        yield client


def config_map(name, **data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


@contextlib.contextmanager
def watching(api, version=None):
    version = version or api.get("configmaps").json()["metadata"]["resourceVersion"]
    with api.stream("GET", "configmaps", params={"watch": 1, "resourceVersion": version}) as response:
        yield (json.loads(line) for line in response.iter_lines())


def names(events, count):
    return [next(events)["object"]["metadata"]["name"] for _ in range(count)]
