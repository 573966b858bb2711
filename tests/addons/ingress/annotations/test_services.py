"""What ingress-nginx and Traefik read from an Ingress's Services."""

import pytest

from minik8s.addons.ingress.annotations import services
from minik8s.addons.ingress.heads import Head
from tests.addons.ingress.annotations.site import HOST, Table, served
from tests.addons.ingress.objects import backend, service

TRAEFIK = "traefik.ingress.kubernetes.io/"


def with_service(ingress, annotations=None, *ports, **spec):
    made = service("web", *ports, **{"clusterIP": "10.96.0.9", **spec})
    made["metadata"]["annotations"] = {TRAEFIK + name: value for name, value in (annotations or {}).items()}
    services.apply(ingress.settings, ingress.stand_in, made)
    return ingress


@pytest.mark.parametrize(
    ("annotations", "is_refused"),
    [
        ({"service.sticky.cookie": "true"}, True),
        ({"service.sticky.cookie": ""}, True),
        ({"service.sticky.cookie.name": "id"}, True),
        ({"service.sticky.cookie.secure": "false"}, True),
        ({"service.sticky.cookie.name": "id", "service.sticky.cookie": "false"}, False),
        ({"service.sticky": "true"}, False),
        ({"service.passHostHeader": "0"}, True),
        ({"service.passhostheader": "1"}, False),
        ({"service.nativelb": "true"}, True),
        ({"service.nodeportlb": "true"}, True),
        ({"service.nodeportlb": "false"}, False),
        ({"service.serversscheme": "h2c"}, True),
        ({"service.serverstransport": "a@file"}, True),
        ({"router.priority": "10"}, False),
    ],
    ids=str,
)
def test_only_what_would_change_traefiks_answer_is_refused(annotations, is_refused) -> None:
    assert bool(with_service(served(stand_in="traefik"), annotations).settings.refusals) is is_refused
    assert with_service(served(stand_in="nginx"), annotations).settings.refusals == []


@pytest.mark.parametrize(
    ("stand_in", "scheme", "port", "uses_tls"),
    [
        ("traefik", "", 443, True),
        ("traefik", "", "web", True),
        ("traefik", "", 8443, True),
        ("traefik", "", 80, False),
        ("traefik", "https", 80, True),
        ("traefik", "http", 443, False),
        ("nginx", "", 443, False),
    ],
)
def test_traefik_speaks_https_to_port_443_and_to_ports_named_so(stand_in, scheme, port, uses_tls) -> None:
    ingress = served(stand_in=stand_in)
    ingress.ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"] = backend("web", port)
    ports = {"name": "web", "port": 443}, {"name": "https-admin", "port": 8443}, {"name": "http", "port": 80}
    with_service(ingress, {"service.serversscheme": scheme} if scheme else {}, *ports)
    action = Table(ingress).find(b"GET", HOST.encode(), b"/", Head())
    assert (action.backend.error, action.proxying.tls, ingress.settings.warnings) == ("web", uses_tls, [])


@pytest.mark.parametrize(
    ("annotations", "spec", "answer"),
    [
        ({}, {}, "web /"),
        ({}, {"sessionAffinity": "ClientIP"}, "503"),
        ({}, {"internalTrafficPolicy": "Local"}, "503"),
        ({"affinity": "cookie"}, {}, "503"),
        ({"affinity": "cookie"}, {"clusterIP": "None"}, "web /"),
    ],
    ids=str,
)
def test_service_upstream_is_served_unless_the_cluster_ip_would_pick_other_pods(annotations, spec, answer) -> None:
    ingress = with_service(served({"service-upstream": "true", **annotations}), **spec)
    assert (Table(ingress).ask(), ingress.settings.warnings) == (answer, [])
