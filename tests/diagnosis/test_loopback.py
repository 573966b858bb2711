"""URLs on Compose, where Ingresses, Gateways, load balancers and NodePorts all share 127.0.0.1."""

import asyncio

import pytest

from minik8s.diagnosis import Url
from minik8s.diagnosis.facts import requests
from tests.diagnosis.memory import app, ask, gateway, http_route, ingress, pod, service


def load_balancer(name, port):
    made = service(name, type="LoadBalancer", ports=[{"port": port, "targetPort": 80, "nodePort": 22000 + port}])
    made[0]["status"] = {"loadBalancer": {"ingress": [{"ip": "127.0.0.1"}]}}
    return [made, pod(name=name)]


def published(host=""):
    entry = ingress(host=host, backend="site", address="127.0.0.1")
    entry[0]["status"]["loadBalancer"]["ingress"][0]["ports"] = [{"port": 18080}, {"port": 18443}]
    route = http_route()
    del route["spec"]["hostnames"]
    return [load_balancer("first", 8001), load_balancer("second", 8002), entry, app("site"), route, gateway(), app()]


@pytest.mark.parametrize(
    ("port", "name"), [(8001, "first"), (8002, "second"), (30002, "second"), (18080, "site"), (80, "web")]
)
def test_the_port_decides_where_a_request_to_localhost_goes(port, name):
    diagnosis = ask(f"http://localhost:{port}/", published())
    assert diagnosis.healthy, diagnosis.text()
    assert [hop.ref.name for hop in diagnosis.hops if hop.name == "service"] == [name]


def test_an_unknown_port_is_unpublished_unless_it_answers():
    [finding] = ask("http://localhost:9000/", published(), connection_error="refused").findings
    assert finding.reason == "PortNotPublished"
    assert "service/site" in ask("http://localhost:9000/", published()).text()


def test_a_url_without_the_ingress_port_is_told_that_port():
    diagnosis = ask("http://shop.localhost/", published("shop.localhost"), connection_error="refused")
    assert "ports 18080, 18443, not on 80" in diagnosis.findings[0].message


def test_the_request_to_a_gateway_goes_to_the_address_that_a_client_would_use():
    diagnosis = ask("http://shop.test/", http_route(), gateway(), app(), resolves=["127.0.0.1"], send=True)
    assert diagnosis.hops[-1].message == "127.0.0.1 answers GET / with 200"


@pytest.mark.parametrize("url", ["http://127.0.0.1:30001/", "http://shop.test:18080/", "http://shop.localhost/"])
def test_the_admin_container_does_not_take_its_network_for_the_machines(url, monkeypatch):
    monkeypatch.setenv("MK8S_CLONE", "/clone")
    diagnosis = ask(url, published("shop.test"), connection_error="refused", resolves=[], send=True)
    assert diagnosis.healthy, diagnosis.text()
    assert diagnosis.hops[-1].message.startswith("pod/")
    assert any(gap.startswith("whether") for gap in diagnosis.unchecked)


async def test_the_request_names_the_host_and_returns_the_status():
    heads = []

    async def serve(reader, writer):
        heads.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(b"HTTP/1.1 502 Bad Gateway\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        url = Url.parse(f"http://shop.test:{server.sockets[0].getsockname()[1]}/cart")
        assert await requests._get(url, "127.0.0.1") == (502, {})
    assert heads[0].startswith(b"GET /cart HTTP/1.1\r\nHost: shop.test\r\n")
