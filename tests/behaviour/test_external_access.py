"""Access from the machine into the cluster: through NodePorts, Ingresses, Gateways and LoadBalancer Services."""

import http.client
import json
import subprocess
import threading
from collections.abc import Iterator
from functools import partial

import pytest

from minik8s.testing import Cluster
from tests.addons.ingress.objects import definition
from tests.behaviour.differences import (
    INTERNAL_GATEWAYS,
    LOOPBACK_GATEWAYS,
    LOOPBACK_NODE_PORTS,
    RELAYED_LOAD_BALANCERS,
)
from tests.behaviour.pods import http_get, node_address
from tests.behaviour.policies import policy
from tests.e2e.running import ROOT

pytestmark = pytest.mark.binary("curl")


def address(cluster: Cluster, reference: str) -> str:
    """Wait for an Ingress's or Service's load balancer address and return it."""
    given = cluster.wait_for(reference, lambda found: found["status"]["loadBalancer"]["ingress"])
    return str(given["status"]["loadBalancer"]["ingress"][0]["ip"])


def ingress_endpoint(cluster: Cluster, *, tls: bool = False) -> str:
    """Return the ``address:port`` of the shop's Ingress. Its status names the ports unless they are 80 and 443."""
    host = address(cluster, "ingress/shop")
    [point] = cluster.get("ingress/shop")["status"]["loadBalancer"]["ingress"]
    http_port, https_port = [entry["port"] for entry in point.get("ports", ())] or (80, 443)
    return f"{host}:{https_port if tls else http_port}"


def curl(*arguments: str) -> str:
    asked = ["curl", "--silent", "--fail", "--max-time", "5", *arguments]
    return subprocess.run(asked, capture_output=True, text=True, check=True, timeout=90).stdout


@pytest.fixture(scope="module", autouse=True)
def shop(cluster: Cluster) -> Iterator[None]:
    with cluster.fresh_namespace("shop"):
        cluster.apply(ROOT / "examples" / "05-shop.yaml")
        for name in ("shop", "prices"):
            cluster.wait_for(f"deployment/{name}", "Available", timeout=60)
        yield


def test_ingress_routes_a_host_name_to_its_service(cluster: Cluster) -> None:
    gateway = ingress_endpoint(cluster)
    named = ("-H", "Host: shop.example")
    page = cluster.wait_until(lambda: curl(*named, f"http://{gateway}/"))
    assert "The shop, served by shop-" in page
    assert curl(*named, f"http://{gateway}/api/prices") == '{"apples": 3, "pears": 4}\n'
    code = ("--output", "/dev/null", "--write-out", "%{http_code}")
    assert subprocess.run(["curl", "-s", *code, f"http://{gateway}/"], capture_output=True, check=True).stdout == b"404"


def test_https_ingress_serves_the_certificate_from_its_secret(cluster: Cluster) -> None:
    gateway = ingress_endpoint(cluster, tls=True)
    files = cluster.certificate("shop.example")
    data = {"tls.crt": files.certificate.read_text(), "tls.key": files.key.read_text()}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "shop"}, "type": "kubernetes.io/tls"}
    cluster.apply(secret | {"stringData": data})
    tls = '{"spec": {"tls": [{"hosts": ["shop.example"], "secretName": "shop"}]}}'
    cluster.kubectl("patch", "ingress", "shop", "-p", tls)
    resolved = ("--connect-to", f"shop.example:443:{gateway}", "https://shop.example/api/prices")
    assert "apples" in cluster.wait_until(lambda: curl("--cacert", str(files.authority), *resolved))
    cluster.delete("secret/shop")


@pytest.mark.native_only
def test_policy_for_ingress_nginx_admits_the_controller_that_stands_in_for_it(cluster: Cluster) -> None:
    url = f"http://{ingress_endpoint(cluster)}/api/prices"

    def answers() -> bool:
        command = ["curl", "-sf", "-m1", "-H", "Host: nginx.example", url]
        return subprocess.run(command, capture_output=True, check=False).returncode == 0

    port = cluster.get("service/prices")["spec"]["ports"][0]["port"]
    cluster.kubectl("create", "ingress", "nginx", "--class=nginx", f"--rule=nginx.example/*=prices:{port}")
    try:
        cluster.wait_until(answers, timeout=60)
        cluster.apply(policy("only-nginx"))
        cluster.wait_until(lambda: not answers(), timeout=60)
        nginx = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ingress-nginx"}}}
        cluster.apply(policy("only-nginx", ingress=[{"from": [nginx]}]))
        cluster.wait_until(answers, timeout=60)
    finally:
        cluster.kubectl("delete", "--ignore-not-found", "networkpolicy/only-nginx", "ingress/nginx")


def test_a_node_port_answers(cluster: Cluster, differs) -> None:
    cluster.kubectl("expose", "deployment/prices", "--name=on-nodes", "--type=NodePort")
    port = cluster.get("service/on-nodes")["spec"]["ports"][0]["nodePort"]
    hosts = ["127.0.0.1"] if differs(LOOPBACK_NODE_PORTS) else [node_address(cluster, node) for node in cluster.nodes]
    for host in hosts:
        assert "apples" in cluster.wait_until(partial(curl, f"http://{host}:{port}/api/prices"), timeout=60)


@pytest.fixture
def gateway_api(cluster: Cluster) -> Iterator[None]:
    kinds = [definition("GatewayClass", scope="Cluster"), definition("Gateway"), definition("HTTPRoute")]
    applied = cluster.apply(*kinds, definition("ReferenceGrant", "v1beta1"))
    yield
    cluster.kubectl("delete", "crd", *(crd["metadata"]["name"] for crd in applied))


def test_a_gateway_serves_its_routes(cluster: Cluster, gateway_api: None, differs) -> None:
    cluster.apply(ROOT / "examples" / "06-gateway.yaml")
    gateway = cluster.wait_for("gateway/shop", "Programmed", timeout=60)
    host = "127.0.0.1" if differs(LOOPBACK_GATEWAYS) else gateway["status"]["addresses"][0]["value"]
    if differs(INTERNAL_GATEWAYS):
        fetch = partial(cluster.kubectl, "exec", "deployment/prices", "--", *http_get(host, host_header="shop.example"))
    else:
        fetch = partial(curl, "-H", "Host: shop.example", f"http://{host}/")
    cluster.wait_until(lambda: "The shop, served by shop-" in fetch(), timeout=60)


def test_a_load_balancer_answers_at_its_address(cluster: Cluster) -> None:
    url = f"http://{address(cluster, 'service/prices')}:8080/api/prices"
    assert "apples" in cluster.wait_until(lambda: curl(url))


def test_local_traffic_policy_keeps_the_client_ip_and_source_ranges_are_enforced(cluster: Cluster, differs) -> None:
    url = f"http://{address(cluster, 'service/prices')}:8080/api/prices"
    cluster.kubectl("patch", "service", "prices", "-p", '{"spec": {"externalTrafficPolicy": "Local"}}')
    us = cluster.wait_until(lambda: curl("--output", "/dev/null", "--write-out", "%{local_ip}", url))

    def seen() -> bool:
        """Return whether the pod logged the host's own address as its client."""
        curl(url)
        return f"{us} - - " in cluster.kubectl("logs", "deployment/prices", "--tail=5")

    if differs(RELAYED_LOAD_BALANCERS):
        assert us.startswith("127.")
        cluster.wait_until(lambda: not seen())
    else:
        cluster.wait_until(seen, timeout=60)
    for network, allowed in (("192.0.2.0/24", False), (f"{us}/32", True)):
        patch = json.dumps({"spec": {"loadBalancerSourceRanges": [network]}})
        cluster.kubectl("patch", "service", "prices", "-p", patch)
        if allowed:  # a relayed load balancer was pending meanwhile
            url = f"http://{address(cluster, 'service/prices')}:8080/api/prices"
        elif differs(RELAYED_LOAD_BALANCERS):
            cluster.wait_for("service/prices", lambda service: not service["status"]["loadBalancer"].get("ingress"))
        # A relay may first try a node without an endpoint, for 2 s.
        asked = ["curl", "--silent", "--max-time", "5" if allowed else "1", "--output", "/dev/null", url]
        cluster.wait_until(
            lambda asked=asked, allowed=allowed: (subprocess.run(asked).returncode == 0) == allowed, timeout=60
        )


def test_no_request_fails_while_all_pods_are_replaced(cluster: Cluster) -> None:
    gateway = ingress_endpoint(cluster)
    cluster.wait_until(lambda: curl("-H", "Host: shop.example", f"http://{gateway}/"))
    over, served, failed = threading.Event(), set[str](), list[str]()

    def visit() -> None:
        connection = http.client.HTTPConnection(gateway, timeout=30)
        while not over.wait(0.01):  # not so many that the pods have no time to start
            connection.request("GET", "/", headers={"Host": "shop.example"})
            answer = connection.getresponse()
            text = answer.read().decode()
            if answer.status == 200:
                served.add(text.partition("served by ")[2].partition("<")[0])
            else:
                failed.append(f"{answer.status} {text}")

    visitors = [threading.Thread(target=visit, daemon=True) for _ in range(2)]
    for visitor in visitors:
        visitor.start()
    try:
        cluster.kubectl("rollout", "restart", "deployment/shop")
        cluster.kubectl("rollout", "status", "deployment/shop", "--timeout=60s")
        listed = cluster.list("pods", "app=shop")
        living = {pod["metadata"]["name"] for pod in listed if "deletionTimestamp" not in pod["metadata"]}
        cluster.wait_until(lambda: living <= served)
    finally:
        over.set()
        for visitor in visitors:
            visitor.join(60)
    assert failed == []
    assert served > living, "the old pods have served, too"
