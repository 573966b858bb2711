"""Resolving a Service port to its endpoints."""

from collections import Counter

import pytest

from minik8s.addons.ingress.backends import Backends
from minik8s.addons.ingress.routes import Target
from minik8s.apimachinery.meta import Object
from tests.addons.ingress.objects import endpoint, endpoint_slice, service


def backends(found: Object | None, *slices: Object, local: bool = False) -> Backends:
    return Backends(lambda key: found if key == "default/web" else None, lambda key: slices, local=local)


TARGET = Target("default", "web", 80)


def test_endpoints_are_picked_round_robin_skipping_those_already_tried() -> None:
    web = backends(service("web"), endpoint_slice("web", 8080, *map(endpoint, ("10.0.0.1", "10.0.0.2", "10.0.0.3"))))
    backend = web.get(TARGET)
    assert set(Counter(backend.pick(()) for _ in range(9)).values()) == {3}
    assert {backend.pick({("10.0.0.1", 8080), ("10.0.0.2", 8080)}) for _ in range(4)} == {("10.0.0.3", 8080)}
    assert backend.pick(set(backend.endpoints)) is None


def test_a_port_is_found_by_number_or_name() -> None:
    two = service("web", {"name": "http", "port": 80}, {"name": "admin", "port": 81})
    web = backends(two, endpoint_slice("web", 9000, endpoint("10.0.0.1"), port_name="admin"))
    for port in (81, "admin"):
        assert web.get(Target("default", "web", port)).endpoints == (("10.0.0.1", 9000),)
    assert web.get(TARGET).endpoints == ()


def test_terminating_endpoints_are_used_only_when_none_is_ready() -> None:
    leaving = endpoint("10.0.0.1", ready=False, serving=True, terminating=True)
    sick = endpoint("10.0.0.2", ready=False, serving=False)
    assert backends(service("web"), endpoint_slice("web", 1, leaving, sick)).get(TARGET).endpoints == (("10.0.0.1", 1),)
    both = endpoint_slice("web", 1, leaving, endpoint("10.0.0.3"))
    assert backends(service("web"), both).get(TARGET).endpoints == (("10.0.0.3", 1),)


def test_service_change_returns_the_removed_endpoints() -> None:
    slices = [endpoint_slice("web", 1, endpoint("10.0.0.1"), endpoint("10.0.0.2"))]
    web = Backends(lambda key: service("web"), lambda key: slices)
    backend = web.get(TARGET)
    slices[0] = endpoint_slice("web", 1, endpoint("10.0.0.2"))
    assert web.changed("default/web") == {("10.0.0.1", 1)}
    assert backend.endpoints == (("10.0.0.2", 1),)
    web.hold([TARGET, TARGET])
    web.release([TARGET])
    assert web.get(TARGET) is backend
    web.release([TARGET])
    assert web.get(TARGET) is not backend


@pytest.mark.parametrize(
    ("found", "target", "wrong"),
    [
        (None, TARGET, "there is no Service web"),
        (service("web"), Target("default", "web", 81), "Service web has no TCP port 81"),
        (service("web"), Target("default", "", 0), "only Service backends are supported"),
    ],
)
def test_unresolvable_backend_reports_the_reason(found: Object | None, target: Target, wrong: str) -> None:
    backend = backends(found, endpoint_slice("web", 1, endpoint("10.0.0.1"))).get(target)
    assert backend.endpoints == ()
    assert wrong in backend.error


def test_loopback_and_link_local_endpoints_are_ignored() -> None:
    addresses = map(endpoint, ("127.0.0.1", "169.254.169.254", "0.0.0.0", "224.0.0.1", "10.0.0.1"))
    trap = endpoint_slice("web", 10254, *addresses)
    assert backends(service("web"), trap).get(TARGET).endpoints == (("10.0.0.1", 10254),)
    assert ("127.0.0.1", 10254) in backends(service("web"), trap, local=True).get(TARGET).endpoints


def alias(host: str, *ports: Object) -> Object:
    return {"spec": {"type": "ExternalName", "externalName": host, "ports": ports}}


def test_an_external_name_follows_a_service_of_another_namespace() -> None:
    services = {"default/web": alias("api.shop.svc.cluster.local.")}
    web = Backends(services.get, {"shop/api": [endpoint_slice("api", 8080, endpoint("10.0.0.1"))]}.__getitem__)
    backend = web.get(TARGET)
    assert backend.error == "there is no Service shop/api"
    services["shop/api"] = service("api")
    web.changed("shop/api")
    assert (backend.endpoints, backend.error) == ((("10.0.0.1", 8080),), "")
    assert web.get_direct(TARGET).endpoints == ()

    services["shop/api"] = alias("web.default.svc.cluster.local")
    assert web.changed("shop/api") == {("10.0.0.1", 8080)}
    assert "circle" in backend.error
    web.release([TARGET])
    assert web.by_source == {}


def test_an_external_name_leads_to_its_allowed_addresses() -> None:
    addresses: list[str] = []
    found = alias("api.example", {"name": "http", "port": 81, "targetPort": 8081})
    web = Backends(lambda key: found, lambda key: (), addresses_of=lambda name: addresses, own={("10.64.0.10", 80)})
    backend = web.get(TARGET)
    assert "no known IPv4 address" in backend.error
    addresses += ("127.0.0.1", "169.254.0.1", "10.64.0.10")
    web.changed("api.example")
    assert backend.endpoints == ()
    assert "loopback" in backend.error

    addresses[:] = ["192.0.2.1"]
    web.changed("api.example")
    assert backend.endpoints == (("192.0.2.1", 80),)
    assert web.get(TARGET._replace(port="http")).endpoints == (("192.0.2.1", 8081),)
    assert "no TCP port admin" in web.get(TARGET._replace(port="admin")).error
