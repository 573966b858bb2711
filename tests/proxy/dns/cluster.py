"""A small cluster for the zone: Services and EndpointSlices in informers that need no server."""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Config
from minik8s.kubeclient.informer import Informer
from minik8s.proxy.dns.zone import Zone
from minik8s.proxy.service import HEADLESS_LABEL
from minik8s.proxy.tracker import SERVICE_NAME_LABEL

ADDRESS = "10.96.0.10"


def service(name: str, namespace: str = "default", **spec: Any) -> Object:
    return {"metadata": {"namespace": namespace, "name": name, "uid": name, "resourceVersion": "1"}, "spec": spec}


def headless(name: str, **spec: Any) -> Object:
    return service(name, clusterIP="None", clusterIPs=["None"], **spec)


def port(name: str, number: int, protocol: str = "TCP") -> Object:
    return {"name": name, "port": number, "protocol": protocol}


def endpoint(address: str, hostname: str = "", *, ready: bool = True) -> Object:
    return {"addresses": [address], "conditions": {"ready": ready}, **({"hostname": hostname} if hostname else {})}


def endpoint_slice(of: str, endpoints: list[Object], ports: list[Object], family: str = "IPv4") -> Object:
    labels = {SERVICE_NAME_LABEL: of, HEADLESS_LABEL: ""}
    metadata = {"namespace": "default", "name": f"{of}-{family}", "uid": of, "resourceVersion": "1", "labels": labels}
    return {"metadata": metadata, "addressType": family, "endpoints": endpoints, "ports": ports}


OBJECTS = [
    service(
        "hello", clusterIP="10.96.1.1", clusterIPs=["10.96.1.1"], ports=[port("http", 80), port("stats", 9, "UDP")]
    ),
    service("hello", "shop", clusterIP="10.96.1.2", clusterIPs=["10.96.1.2"], ports=[port("", 80)]),
    service("dual", clusterIP="10.96.1.3", clusterIPs=["10.96.1.3", "fd00::3"], ports=[port("http", 80)]),
    headless("web", ports=[port("http", 80)]),
    headless("starting", ports=[port("http", 80)]),
    headless("portless"),
    headless("several"),
    headless("named"),
    headless("aliases"),
    headless("mixed"),
    service("dangling", type="ExternalName", externalName="none.default.svc.cluster.local"),
    service("shopping", type="ExternalName", externalName="hello.shop.svc.cluster.local"),
    service("twice", type="ExternalName", externalName="shopping.default.svc.cluster.local."),
    service("outside", type="ExternalName", externalName="www.example.com"),
    service("by-address", type="ExternalName", externalName="192.0.2.1"),
    service("round", type="ExternalName", externalName="round.default.svc.cluster.local"),
]
ALIASES = ["a.example.com", "none.shop.svc.cluster.local", "hello.shop.svc.cluster.local", "b.example.com"]
SLICES = [
    endpoint_slice(
        "web",
        [endpoint("10.244.0.2", "web-0"), endpoint("10.244.1.2"), endpoint("10.244.1.3", "web-2", ready=False)],
        [port("http", 8080)],
    ),
    endpoint_slice("web", [endpoint("fd00::2", "web-0")], [port("http", 8080)], "IPv6"),
    endpoint_slice("starting", [endpoint("10.244.0.9", "starting-0", ready=False)], [port("http", 8080)]),
    endpoint_slice("portless", [endpoint("10.244.0.8", "db-0")], []),
    endpoint_slice("several", [{"addresses": ["10.244.2.1", "10.244.2.2"]}], [{"name": "any", "protocol": "TCP"}]),
    endpoint_slice("several", [endpoint("fd00::")], [], "IPv6"),
    endpoint_slice("named", [endpoint("db.example.com")], [], "FQDN"),
    endpoint_slice("aliases", [endpoint(name) for name in ALIASES], [port("a", 1), port("b", 2)], "FQDN"),
    endpoint_slice("mixed", [endpoint("10.244.3.1")], [port("http", 80)]),
    endpoint_slice("mixed", [endpoint("db.example.com")], [port("http", 80)], "FQDN"),
]
NAMESPACES = [{"metadata": {"name": name, "uid": name, "resourceVersion": "1"}} for name in ("default", "shop", "bare")]


def informer(plural: str, objects: list[Object]) -> Informer:
    made = Informer(Client(Config("http://127.0.0.1:1")).resource("v1", plural))
    for obj in objects:
        made._apply("ADDED", obj)
    made._synced.set()
    return made


def zone(host: str = "") -> Zone:
    return zone_of(OBJECTS, SLICES, host)


def zone_of(services: list[Object], slices: list[Object], host: str = "") -> Zone:
    informers = informer("services", services), informer("endpointslices", slices), informer("namespaces", NAMESPACES)
    return Zone("cluster.local", ADDRESS, *informers, host=host)
