"""Which LoadBalancer Services answer at the machines' own addresses."""

from minik8s.cloud.machineports import MachinePorts

PORTS = MachinePorts({22, 6443}, ["10.64.0.0/16"])


def service(key, year, *ports, protocol="TCP"):
    namespace, name = key.split("/")
    metadata = {"namespace": namespace, "name": name, "creationTimestamp": f"{year}-01-01T00:00:00Z"}
    return {"metadata": metadata, "spec": {"ports": [{"port": port, "protocol": protocol} for port in ports]}}


def test_oldest_service_that_can_be_published_gets_a_port():
    services = [
        service("a/ssh", 2001, 22, 80),
        service("a/web", 2002, 80),
        service("a/late", 2003, 80),
        service("b/late", 2004, 80),
        service("b/udp", 2005, 80, protocol="UDP"),
    ]
    assert [PORTS.obstacle(each, services) for each in services] == [
        "port 22 is reserved for the machines themselves",
        "",
        "TCP port 80 belongs to a/web",
        "TCP port 80 belongs to a Service of another namespace",
        "",
    ]


def test_node_cannot_claim_an_address_of_the_cluster_or_of_every_host():
    claims = ["192.168.1.2", "192.168.1.2", "10.64.0.1", "127.0.0.1", "169.254.1.1", "0.0.0.0", "x -j ACCEPT"]
    nodes = [{"metadata": {"annotations": {"minik8s.io/machine-address": claim}}} for claim in claims]
    assert PORTS.addresses([*nodes, {"metadata": {}}]) == ["192.168.1.2"]
