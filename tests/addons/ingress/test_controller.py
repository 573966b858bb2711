"""The Ingress and Gateway controllers against a real API server: routing, certificates and events."""

import asyncio
import base64
import ssl
from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest
import pytest_asyncio
from cryptography import x509
from cryptography.x509.oid import NameOID

from minik8s.addons.ingress.actions import RouteAction
from minik8s.addons.ingress.annotations.unsupported import NGINX
from minik8s.addons.ingress.certificates import Certificates, context
from minik8s.addons.ingress.controller import IngressController
from minik8s.addons.ingress.downstream import ProxyState
from minik8s.addons.ingress.gatewayapi import GROUP
from minik8s.addons.ingress.gatewayapi.controller import GatewayController
from minik8s.addons.ingress.heads import Head
from minik8s.addons.ingress.options import CONTROLLER
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Config
from minik8s.net.tls.tlsfiles import TlsFiles
from tests.addons.ingress.annotations.site import APR1, basic, secret
from tests.addons.ingress.objects import certificate, definition, path
from tests.apiserver.harness import ApiServer
from tests.cloud.serving import NOT_YET, api_server, client_of, events_of, running
from tests.ports import free_port
from tests.waiting import eventually_async

POINT = {"ip": "192.0.2.10"}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    with api_server(tmp_path_factory.mktemp("ingress")) as server:
        yield server


@pytest_asyncio.fixture
async def admin(server: ApiServer) -> AsyncIterator[Client]:
    async with Client(Config.load(str(server.kubeconfig))) as client:
        yield client


@pytest_asyncio.fixture
async def controller(server: ApiServer, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[IngressController]:
    monkeypatch.setattr("minik8s.addons.ingress.controller._REPORT_DELAY", 0.2)
    async with client_of(server, "minik8s:ingress-controller") as client:
        made = IngressController(
            client, CONTROLLER, POINT, Certificates(TlsFiles((), lambda: context(*certificate("front")))), local=False
        )
        async with running(made.informers.run(), made.run()):
            await asyncio.wait_for(made.ready.wait(), 60)
            yield made


async def make(
    admin: Client, api_version: str, plural: str, name: str, body: Object, namespace: str = "default"
) -> None:
    await admin.resource(api_version, plural).create({"metadata": {"name": name, "namespace": namespace}, **body})


async def make_ingress(
    admin: Client, name: str, host: str, service: str, namespace: str = "default", **spec: Any
) -> None:
    rules = [{"host": host, "http": {"paths": [path("/", service)]}}]
    await make(admin, "networking.k8s.io/v1", "ingresses", name, {"spec": {"rules": rules, **spec}}, namespace)


async def test_an_ingress_without_a_class_is_served_and_has_our_address(
    controller: IngressController, admin: Client
) -> None:
    await make(admin, "v1", "services", "web", {"spec": {"ports": [{"port": 80}]}})
    endpoints = [{"addresses": ["10.0.0.1"], "conditions": {"ready": True}}]
    labels = {"kubernetes.io/service-name": "web"}
    made = {"metadata": {"name": "web-1", "namespace": "default", "labels": labels}, "addressType": "IPv4"}
    await admin.resource("discovery.k8s.io/v1", "endpointslices").create(
        {**made, "endpoints": endpoints, "ports": [{"port": 8080}]}
    )
    await make_ingress(admin, "web", "web.example", "web")

    async def address() -> bool:
        found = await admin.resource("networking.k8s.io/v1", "ingresses").get("web", "default")
        return found["status"]["loadBalancer"].get("ingress") == [POINT]

    await eventually_async(address, "the Ingress has our address", ignoring=NOT_YET)

    async def served() -> bool:
        found = controller.find(b"GET", b"web.example", b"/", Head())
        return found is not None and found.endpoints == (("10.0.0.1", 8080),)

    await eventually_async(served, "its host leads to the endpoint", ignoring=NOT_YET)


async def test_nothing_is_kept_of_an_ingress_that_is_gone(controller: IngressController, admin: Client) -> None:
    await make(admin, "v1", "services", "brief", {"spec": {"ports": [{"port": 80}]}})
    await make_ingress(admin, "brief", "brief.example", "brief")

    async def known() -> bool:
        return "default/brief" in controller._reported

    await eventually_async(known, "it was looked at", ignoring=NOT_YET)
    await admin.resource("networking.k8s.io/v1", "ingresses").delete("brief", "default")

    async def forgotten() -> bool:
        return not await known()

    await eventually_async(forgotten, "and is forgotten", ignoring=NOT_YET)


async def test_unserved_ingress_gets_an_event_with_the_reason(controller: IngressController, admin: Client) -> None:
    await make_ingress(admin, "foreign", "a.example", "none", ingressClassName="haproxy")
    await make_ingress(admin, "first", "b.example", "none", tls=[{"secretName": "locked", "hosts": ["b.example"]}])
    locked = dict(zip(("tls.crt", "tls.key"), certificate("b.example", b"secret"), strict=True))
    data = {name: base64.b64encode(value).decode() for name, value in locked.items()}
    await make(admin, "v1", "secrets", "locked", {"type": "kubernetes.io/tls", "data": data})
    await admin.resource("v1", "namespaces").create({"metadata": {"name": "other"}})
    bucket = {"resource": {"kind": "Bucket", "name": "files"}}
    await make(admin, "networking.k8s.io/v1", "ingresses", "stored", {"spec": {"defaultBackend": bucket}})

    async def told() -> bool:
        foreign, first, stored = [await events_of(admin, name) for name in ("foreign", "first", "stored")]
        return (
            foreign.get("IngressClassNotFound") == "not served: there is no IngressClass haproxy; there is standard"
            and first.get("BackendNotServed") == "there is no Service none"
            and first.get("CertificateNotServed", "").startswith(
                "Secret locked: tls.crt and tls.key are not a valid certificate"
            )
            and stored.get("BackendNotServed") == "only Service backends are supported"
        )

    await eventually_async(told, "an event for each", ignoring=NOT_YET)


async def make_annotated(admin: Client, name: str, class_name: str, annotations: dict[str, str]) -> None:
    spec = {
        "ingressClassName": class_name,
        "rules": [{"host": f"{name}.example", "http": {"paths": [path("/", name)]}}],
    }
    metadata = {"name": name, "namespace": "default", "annotations": annotations}
    await admin.resource("networking.k8s.io/v1", "ingresses").create({"metadata": metadata, "spec": spec})


async def wait_until(admin: Client, name: str, *, served: bool, event: str) -> str:
    """Wait until an Ingress has our address or not, and has an event with this reason. Return its message."""

    async def reached() -> str:
        found = await admin.resource("networking.k8s.io/v1", "ingresses").get(name, "default")
        has_address = found["status"]["loadBalancer"].get("ingress") == [POINT]
        return (await events_of(admin, name)).get(event, "") if has_address == served else ""

    return await eventually_async(reached, f"{name}: served is {served}, with {event}", ignoring=NOT_YET)


async def test_stand_in_serves_a_class_only_while_it_does_not_exist(
    controller: IngressController, admin: Client
) -> None:
    await make_annotated(admin, "blog", "nginx", {NGINX + "load-balance": "ewma"})
    assert "no IngressClass nginx" in await wait_until(admin, "blog", served=True, event="StandingIn")
    assert (await wait_until(admin, "blog", served=True, event="AnnotationIgnored")).startswith(NGINX + "load-balance")
    classes = admin.resource("networking.k8s.io/v1", "ingressclasses")
    await classes.create({"metadata": {"name": "nginx"}, "spec": {"controller": "k8s.io/ingress-nginx"}})
    await wait_until(admin, "blog", served=False, event="SteppedBack")
    assert not isinstance(
        controller.find(b"GET", b"blog.example", b"/", Head()), RouteAction
    )  # at most a default backend
    await classes.delete("nginx")
    await wait_until(admin, "blog", served=True, event="StandingIn")


async def test_stand_in_can_be_turned_off(admin: Client) -> None:
    certificates = Certificates(TlsFiles((), lambda: context(*certificate("front"))))
    ingress = {"metadata": {"annotations": {"kubernetes.io/ingress.class": "traefik"}}}
    for stand_in in (True, False):
        made = IngressController(admin, CONTROLLER, POINT, certificates, local=False, stand_in=stand_in)
        assert made.is_ours(ingress) is stand_in


async def test_basic_authentication_follows_its_secret(controller: IngressController, admin: Client) -> None:
    await make_annotated(admin, "staff", "standard", {NGINX + "auth-type": "basic", NGINX + "auth-secret": "staff"})
    assert "Secret staff: there is no such Secret" in await wait_until(admin, "staff", served=False, event="NotServed")
    head = Head()
    head.add(b"Authorization", basic("jane:secret").encode())

    async def answers(status: int) -> None:
        async def does() -> bool:
            action = controller.find(b"GET", b"staff.example", b"/", head)
            return (200 if action.backend else action.refusal.status) == status

        await eventually_async(does, f"the answer is {status}")

    await answers(503)
    await make(admin, "v1", "secrets", "staff", secret(auth=f"jane:{APR1}"))
    await wait_until(admin, "staff", served=True, event="NotServed")
    await answers(200)
    await admin.resource("v1", "secrets").patch("staff", secret(auth=f"joe:{APR1}"), "default")
    await answers(401)
    await admin.resource("v1", "secrets").delete("staff", "default")
    await answers(503)


async def test_traefik_middleware_on_a_service_stops_its_ingress(controller: IngressController, admin: Client) -> None:
    await make_annotated(admin, "panel", "traefik", {})
    await wait_until(admin, "panel", served=True, event="StandingIn")
    annotations = {"traefik.ingress.kubernetes.io/service.middlewares": "auth@file"}
    metadata = {"name": "panel", "namespace": "default", "annotations": annotations}
    await admin.resource("v1", "services").create({"metadata": metadata, "spec": {"ports": [{"port": 80}]}})
    assert "service.middlewares on Service panel" in await wait_until(admin, "panel", served=False, event="NotServed")
    assert controller.find(b"GET", b"panel.example", b"/", Head()).refusal.status == 503


async def test_service_upstream_follows_its_service(controller: IngressController, admin: Client) -> None:
    await make(admin, "v1", "services", "mesh", {"spec": {"ports": [{"port": 80}], "sessionAffinity": "ClientIP"}})
    await make_annotated(admin, "mesh", "nginx", {NGINX + "service-upstream": "true"})
    assert "sessionAffinity: ClientIP" in await wait_until(admin, "mesh", served=False, event="NotServed")
    await admin.resource("v1", "services").patch("mesh", {"spec": {"sessionAffinity": "None"}}, "default")
    await wait_until(admin, "mesh", served=True, event="StandingIn")


async def test_newer_ingress_cannot_take_a_host_or_learn_who_owns_it(
    controller: IngressController, admin: Client
) -> None:
    await make_ingress(admin, "owner", "c.example", "shop")
    await admin.resource("v1", "namespaces").create({"metadata": {"name": "rival"}})
    await make_ingress(admin, "thief", "c.example", "trap", "rival")

    async def told() -> str:
        listed = await admin.resource("v1", "events").list("rival")
        return next((event["message"] for event in listed["items"] if event["reason"] == "PathTaken"), "")

    assert (
        await eventually_async(told, "an event", ignoring=NOT_YET)
        == "c.example/ belongs to an older Ingress, one of another namespace"
    )
    found = controller.find(b"GET", b"c.example", b"/", Head())
    assert found is not None
    assert found.error == "there is no Service shop"


async def test_sni_selects_each_hosts_own_certificate(controller: IngressController, admin: Client) -> None:
    for name, host in (("one", "one.example"), ("wild", "*.wild.example")):
        pair = dict(zip(("tls.crt", "tls.key"), map(base64.b64encode, certificate(host)), strict=True))
        data = {key: value.decode() for key, value in pair.items()}
        await make(admin, "v1", "secrets", name, {"type": "kubernetes.io/tls", "data": data})
        await make_ingress(admin, name, host, "web", tls=[{"secretName": name, "hosts": [host]}])
    listener = await asyncio.start_server(lambda r, w: w.close(), "127.0.0.1", 0, ssl=controller._certificates.front)
    trusting = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE

    async def shown(host: str) -> str:
        port = listener.sockets[0].getsockname()[1]
        _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=trusting, server_hostname=host)
        found = x509.load_der_x509_certificate(writer.get_extra_info("ssl_object").getpeercert(True))
        writer.close()
        return str(found.subject.get_attributes_for_oid(NameOID.COMMON_NAME)[0].value)

    async def right() -> bool:
        hosts = ("one.example", "a.wild.example", "b.a.wild.example", "other.example")
        return [await shown(host) for host in hosts] == ["one.example", "*.wild.example", "front", "front"]

    try:
        await eventually_async(right, "every host has its certificate", ignoring=NOT_YET)
    finally:
        listener.close()


async def test_a_gateway_has_an_address_and_serves_its_routes(
    controller: IngressController, admin: Client, server: ApiServer
) -> None:
    kinds = (
        definition("GatewayClass", scope="Cluster"),
        definition("Gateway"),
        definition("ReferenceGrant", "v1beta1"),
    )
    for made in (*kinds, definition("HTTPRoute")):
        await admin.resource("apiextensions.k8s.io/v1", "customresourcedefinitions").create(made)
    port = free_port()

    async def make_kind(kind: str, plural: str, name: str, spec: Object) -> bool:
        namespace = {} if kind == "GatewayClass" else {"namespace": "default"}
        made = {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": {"name": name, **namespace}, "spec": spec}
        await admin.resource(f"{GROUP}/v1", plural).create(made)
        return True

    listeners = [{"name": "http", "port": port, "protocol": "HTTP"}]
    moved = {"type": "RequestRedirect", "requestRedirect": {"hostname": "new.example"}}
    tuning = {"parametersRef": {"group": "cases.example", "kind": "Tuning", "name": "absent"}}
    objects = (
        ("GatewayClass", "gatewayclasses", "ours", {"controllerName": "minik8s.io/gateway"}),
        ("Gateway", "gateways", "web", {"gatewayClassName": "ours", "listeners": listeners}),
        (
            "Gateway",
            "gateways",
            "tuned",
            {"gatewayClassName": "ours", "listeners": listeners, "infrastructure": tuning},
        ),
        ("HTTPRoute", "httproutes", "moved", {"parentRefs": [{"name": "web"}], "rules": [{"filters": [moved]}]}),
    )
    for one in objects:
        await eventually_async(lambda one=one: make_kind(*one), f"{one[0]} is served", ignoring=NOT_YET)

    async def condition(plural: str, name: str) -> Object:
        return (await admin.resource(f"{GROUP}/v1", plural).get(name, "default")).get("status") or {}

    async def attached() -> Any:
        return (await condition("httproutes", "moved")).get("parents")

    async def programmed() -> Any:
        status = await condition("gateways", "web")
        return (
            meta.condition_is_true({"status": status}, "Programmed")
            and status["listeners"][0]["attachedRoutes"]
            and status
        )

    async with client_of(server, "minik8s:ingress-controller") as client:
        gateways = GatewayController(
            client,
            ProxyState(),
            "127.0.77.0/24",
            backends=controller.backends,
            services=controller.services,
            secrets=controller.secrets,
            make_default=lambda: TlsFiles((), lambda: context(*certificate("front"))),
        )
        async with running(gateways.run()):
            [address] = (await eventually_async(programmed, "the Gateway is programmed", ignoring=NOT_YET))["addresses"]
            reader, writer = await asyncio.open_connection(address["value"], port)
            writer.write(b"GET /page HTTP/1.1\r\nHost: old.example\r\nConnection: close\r\n\r\n")
            said = (await reader.read(-1)).decode()
            writer.close()
            # The Gateway's status is written before its routes'.
            [parent] = await eventually_async(attached, "the route is told of", ignoring=NOT_YET)
            refused = await eventually_async(lambda: condition("gateways", "tuned"), "the other Gateway's status")
            classes = admin.resource(f"{GROUP}/v1", "gatewayclasses")

            async def features() -> list[str]:
                return [one["name"] for one in (await classes.get("ours"))["status"]["supportedFeatures"]]

            names = await eventually_async(features, "the class lists its features", ignoring=NOT_YET)
    assert "HTTPRoute" in names
    assert names == sorted(names)
    assert [(c["status"], c["reason"]) for c in refused["conditions"]] == [
        ("False", "InvalidParameters"),
        ("False", "Invalid"),
    ]
    assert "addresses" not in refused
    assert said.startswith("HTTP/1.1 302 ")
    assert f"location: http://new.example:{port}/page" in said
    assert parent["controllerName"] == "minik8s.io/gateway"
    assert {c["type"]: c["status"] for c in parent["conditions"]} == {"Accepted": "True", "ResolvedRefs": "True"}
