"""Cluster DNS, as programs in pods use it."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.cluster.state.spec import Spec
from minik8s.proxy.dns.forwarder import name_servers
from minik8s.testing import Cluster
from minik8s.testing.cluster import KubectlError
from tests.behaviour.pods import http_get
from tests.e2e.running import ROOT, deployment, record

CLIENTS = ("client-1", "client-2")


def service(name: str, **spec: Any) -> dict[str, Any]:
    spec = {"ports": [{"name": "http", "port": 80, "targetPort": 8080}], **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def client(name: str, node: str) -> dict[str, Any]:
    container = {"name": "c", "image": "mk8s.local/host", "command": ["sleep", "infinity"]}
    spec = {"nodeName": node, "terminationGracePeriodSeconds": 0, "containers": [container]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


@pytest.fixture(scope="module")
def shop(cluster: Cluster) -> Iterator[str]:
    """Yield a second namespace that also has a Service named ``hello``."""
    with cluster.fresh_namespace("shop") as name:
        cluster.apply(service("hello"))
        yield name


@pytest.fixture(scope="module", autouse=True)
def home(cluster: Cluster, shop: str) -> Iterator[str]:
    """Yield the namespace of the client pods."""
    web = {**deployment("web", 1), "kind": "StatefulSet"}
    web["spec"]["serviceName"] = "web"
    with cluster.fresh_namespace("home") as name:
        cluster.apply(
            web,
            service("web", clusterIP="None", selector={"app": "web"}),
            service("hello", selector={"app": "web"}),
            service("outside", type="ExternalName", externalName="www.example.com", ports=[]),
            *(client(name, f"node-{number}") for number, name in enumerate(CLIENTS, 1)),
        )
        for pod in ("web-0", *CLIENTS):
            cluster.wait_for(f"pod/{pod}", "Ready", timeout=60)
        yield name


def run(cluster: Cluster, pod: str, *command: str) -> str:
    return cluster.kubectl("exec", pod, "--", *command).strip()


def address(cluster: Cluster, pod: str, name: str) -> str:
    """Resolve a name through libc inside a pod, and return its IPv4 address."""
    return run(cluster, pod, "getent", "ahostsv4", name).split()[0]


@pytest.mark.parametrize("pod", [*CLIENTS, "web-0"])
def test_a_service_is_reached_by_its_name_also_by_the_pod_behind_it(cluster: Cluster, pod: str) -> None:
    page = cluster.wait_until(lambda: run(cluster, pod, *http_get("hello")))
    assert page == "web-0"


@pytest.mark.parametrize("pod", CLIENTS)
def test_dns_resolves_services_across_namespaces_and_individual_pods(
    cluster: Cluster, home: str, shop: str, pod: str
) -> None:
    in_shop = cluster.get("service/hello", shop)["spec"]["clusterIP"]
    of_pod = cluster.get("pod/web-0")["status"]["podIP"]
    assert address(cluster, pod, f"hello.{shop}") == in_shop
    assert address(cluster, pod, f"hello.{shop}.svc.cluster.local") == in_shop
    for name in ("web", "web-0.web", f"web-0.web.{home}.svc.cluster.local"):
        assert cluster.wait_until(lambda name=name: address(cluster, pod, name)) == of_pod
    assert run(cluster, pod, "getent", "hosts", in_shop).split()[1] == f"hello.{shop}.svc.cluster.local"
    with pytest.raises(KubectlError) as missing:
        run(cluster, pod, "getent", "hosts", f"nobody.{home}.svc.cluster.local.")
    assert (missing.value.returncode, missing.value.stdout) == (2, "")


def test_kube_dns_service_exists_with_the_usual_label_and_ports(cluster: Cluster) -> None:
    (found,) = cluster.list("services", "k8s-app=kube-dns", "kube-system")
    ports = {(port["name"], port["protocol"], port["port"]) for port in found["spec"]["ports"]}
    assert found["metadata"]["name"] == "kube-dns"
    assert ports >= {("dns", "UDP", 53), ("dns-tcp", "TCP", 53)}
    assert f"nameserver {found['spec']['clusterIP']}" in run(cluster, "client-1", "cat", "/etc/resolv.conf")


@pytest.mark.native_only
def test_name_of_the_developers_machine_leads_to_the_bridge(cluster: Cluster) -> None:
    assert address(cluster, "client-2", "host.minik8s.internal.") == Spec.load(cluster.home).host_address


def test_egress_policy_blocks_dns_until_it_allows_kube_dns(cluster: Cluster) -> None:
    def resolves() -> bool:
        script = "RES_OPTIONS='timeout:1 attempts:1' getent ahostsv4 kubernetes.default.svc.cluster.local. || true"
        return bool(run(cluster, "client-1", "sh", "-c", script))

    def allow(*egress: dict[str, Any]) -> None:
        spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": list(egress)}
        kind = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy"}
        cluster.apply({**kind, "metadata": {"name": "egress"}, "spec": spec})

    allow()
    try:
        cluster.wait_until(lambda: not resolves(), timeout=60)
        allow({"to": [{"namespaceSelector": {}, "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}]})
        cluster.wait_until(resolves, timeout=60)
    finally:
        cluster.delete("networkpolicy/egress")
    # The other node may lag behind, and later tests need it open.
    cluster.wait_until(lambda: run(cluster, "client-2", *http_get("hello")), timeout=60)
    cluster.wait_until(lambda: run(cluster, "client-1", *http_get("hello")), timeout=60)


@pytest.fixture
def outside(cluster: Cluster) -> Iterator[str]:
    """Replace the first node's upstream resolver with a fake, and yield the address that it returns for every name."""
    server = name_servers(Path("/etc/resolv.conf"))[0]
    node = Spec.load(cluster.home).namespace("node-1")
    inside = ["ip", "netns", "exec", node]
    is_new = (
        subprocess.run(["ip", "-n", node, "address", "add", server, "dev", "lo"], capture_output=True).returncode == 0
    )
    command = [*inside, sys.executable, "-m", "tests.proxy.dns.resolver", server, "192.0.2.7"]
    resolver = subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    try:
        assert resolver.stdout is not None
        assert resolver.stdout.readline() == "listening\n"
        yield "192.0.2.7"
    finally:
        resolver.kill()
        resolver.communicate()
        if is_new:
            subprocess.run(["ip", "-n", node, "address", "delete", server, "dev", "lo"], check=True)


@pytest.mark.native_only
def test_non_cluster_names_are_forwarded_upstream(cluster: Cluster, outside: str) -> None:
    assert address(cluster, "client-1", "www.example.com") == outside
    assert address(cluster, "client-1", "outside") == outside


@pytest.mark.native_only
def test_dns_answers_while_the_api_server_is_down(cluster: Cluster, home: str) -> None:
    expected = cluster.get("service/hello")["spec"]["clusterIP"]
    supervisor = record(cluster.home, "supervisor")
    supervisor.kill(signal.SIGSTOP)  # or it would restart the server immediately
    try:
        cluster.kill("apiserver-0")
        cluster.wait_until(lambda: not record(cluster.home, "apiserver-0").alive)
        for node in Spec.load(cluster.home).node_names:
            inside = ["ip", "netns", "exec", Spec.load(cluster.home).namespace(node)]
            ask = [sys.executable, "-m", "dnslib.client", "--short", "--server", "10.96.0.10:53"]
            asked = [*inside, *ask, f"hello.{home}.svc.cluster.local", "A"]
            said = subprocess.run(asked, capture_output=True, text=True, timeout=90, check=True).stdout
            assert said.strip() == expected
    finally:
        supervisor.kill(signal.SIGCONT)
    cluster.wait_until(lambda: cluster.status().healthy, timeout=60)
