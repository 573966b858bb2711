"""NetworkPolicies across two nodes: only the frontend namespace may reach a Service."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from minik8s.testing import Cluster
from minik8s.testing.cluster import KubectlError
from tests.behaviour.pods import http_get
from tests.behaviour.policies import pod, policy

#: The nodes on which client pods run.
NODES = ("node-1", "node-2")
WEB = {"app": "web"}


@pytest.fixture
def callers(cluster: Cluster) -> Iterator[dict[str, str]]:
    """Yield the frontend namespace and another one, each with a client pod on every node."""
    with cluster.fresh_namespace("front") as front, cluster.fresh_namespace("other") as other:
        for namespace in (front, other):
            pods = [pod(node, "sleep infinity", nodeName=node) for node in NODES]
            cluster.apply(*pods, namespace=namespace)
        for namespace in (front, other):
            for node in NODES:
                cluster.wait_for(f"pod/{node}", "Ready", timeout=60, namespace=namespace)
        yield {"front": front, "other": other}


def reached(cluster: Cluster, callers: dict[str, str], host: str) -> set[str]:
    """Return the callers that can reach the host from both nodes; a ``?`` suffix means from only one."""

    def answered(namespace: str, node: str) -> bool:
        call = ("exec", f"--namespace={namespace}", node, "--", *http_get(host, seconds=1))
        try:
            return bool(cluster.kubectl(*call))
        except KubectlError:
            return False

    with ThreadPoolExecutor() as pool:
        came = {name: list(pool.map(answered, [namespace] * 2, NODES)) for name, namespace in callers.items()}
    return {name if all(both) else f"{name}?" for name, both in came.items() if any(both)}


def test_deny_all_then_let_one_namespace_in(callers: dict[str, str], cluster: Cluster, namespace: str) -> None:
    port = {"port": 80, "targetPort": 8080}
    cluster.apply(
        pod("web", "cd /usr/share && exec python3 -m http.server 8080"),
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "web"},
            "spec": {"selector": WEB, "ports": [port]},
        },
    )

    def becomes(*wanted: str) -> None:
        cluster.wait_until(lambda: reached(cluster, callers, f"web.{namespace}") == set(wanted), timeout=60)

    becomes("front", "other")
    cluster.apply(policy("deny-all"))
    becomes()
    front = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": callers["front"]}}}
    cluster.apply(policy("from-front", ingress=[{"from": [front], "ports": [{"port": 8080}]}]))
    becomes("front")
    for name in ("deny-all", "from-front"):
        cluster.delete(f"networkpolicy/{name}")
    becomes("front", "other")
