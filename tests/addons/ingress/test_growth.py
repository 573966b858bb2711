"""Ingresses and HTTPRoutes are followed one by one: the result equals that of a fresh start, for less work."""

import asyncio
import base64
import itertools
import random
from functools import cache
from unittest.mock import MagicMock

import pytest

from minik8s.addons.ingress.annotations.rule import IngressRule
from minik8s.addons.ingress.annotations.unsupported import NGINX
from minik8s.addons.ingress.certificates import Certificates
from minik8s.addons.ingress.controller import IngressController
from minik8s.addons.ingress.gatewayapi import CONTROLLER as GATEWAY_CONTROLLER
from minik8s.addons.ingress.gatewayapi.controller import GatewayController
from minik8s.addons.ingress.options import CONTROLLER
from minik8s.apimachinery import meta
from minik8s.kubeclient import Client, Config, Informer
from tests.addons.ingress.objects import backend, certificate, ingress, path, service
from tests.security.growth import steps_of

HOSTS = ["a.example", "b.example", "c.example", "d.example", "*.example", ""]
VERSIONS = itertools.count()


class Cluster:
    """Both controllers, whose informers the test fills. No request is sent, and no port is opened."""

    def __init__(self, client, objects=()):
        self.objects = {}
        self.statuses = {}
        self.ingress = IngressController(client, CONTROLLER, {}, Certificates(MagicMock()), local=False)
        self.ingress.informers.unsynced = lambda: None
        shared = {name: getattr(self.ingress, name) for name in ("backends", "services", "secrets")}
        self.gateway = GatewayController(client, None, "192.0.2.0/24", make_default=MagicMock, **shared)
        self.gateway._open = self.open
        self.gateway._write_status = self.write_status
        fields = [*vars(self.ingress).values(), *vars(self.gateway).values()]
        self.informers = {each.resource.plural: each for each in fields if isinstance(each, Informer)}
        for (plural, _), obj in dict(objects).items():
            self.put(plural, obj)

    async def open(self, place, address):
        pass

    async def write_status(self, plural, obj, status):
        def without_times(value):
            if isinstance(value, dict):
                return {key: without_times(item) for key, item in value.items() if key != "lastTransitionTime"}
            return [*map(without_times, value)] if isinstance(value, list) else value

        self.statuses[plural, meta.key(obj)] = without_times(status)

    def put(self, plural, obj):
        obj = {**obj, "metadata": {**obj["metadata"], "uid": meta.key(obj), "resourceVersion": str(next(VERSIONS))}}
        self.objects[plural, meta.key(obj)] = obj
        self.informers[plural]._apply("MODIFIED", obj)

    def delete(self, plural, obj):
        self.objects.pop((plural, meta.key(obj)), None)
        self.statuses.pop((plural, meta.key(obj)), None)
        self.informers[plural]._apply("DELETED", obj)

    def sync(self):
        self.ingress._rebuild()
        with pytest.raises(StopIteration):
            self.gateway._sync().send(None)
        return self

    def ingress_state(self):
        def leaf(host, url):
            found = self.ingress._routes.find(host.encode(), url, secure=False)
            return (found.target, found.settings.refusals) if isinstance(found, IngressRule) else found

        certificates = self.ingress._certificates
        keys = {id(loaded): key for key, loaded in certificates._loaded.items()}
        return {
            "routes": [leaf(host, url) for host in [*HOSTS, "e.example", "other"] for url in (b"/", b"/x", b"/y/z")],
            "problems": {meta.key(each): set(self.ingress.problems(each)) for each in self.ingress.ingresses.list()},
            "certificates": {host: keys[id(loaded)] for host, loaded in certificates._by_host.items()},
            "secrets": certificates._loaded.keys(),
            "passwords": self.ingress._auth_secrets._users,
            "tls hosts": self.ingress._tls_hosts,
            "backends": self.ingress.backends._users,
        }

    def gateway_state(self):
        tables = {
            (place, name, host): [(entry.match, entry.order) for entry in entries]
            for place, port in self.gateway._attached.ports.items()
            for name, listener in port.listeners.items()
            for host, entries in listener.entries.items()
        }
        return tables, self.statuses, self.ingress.backends._users


@pytest.fixture
async def client(monkeypatch):
    monkeypatch.setattr("minik8s.addons.ingress.authsecrets.AuthSecrets._follow", lambda *_: asyncio.sleep(0))
    async with Client(Config(server="http://127.0.0.1:1")) as client:
        yield client
        await asyncio.sleep(0)


@cache
def tls_secret(name):
    data = [base64.b64encode(each).decode() for each in certificate(name)]
    return {"metadata": {"namespace": "default", "name": name}, "data": {"tls.crt": data[0], "tls.key": data[1]}}


def some_ingress(chance):
    name = chance.choice("pqrstu")
    hosts = chance.sample(HOSTS, chance.choice([0, 1, 1, 1, 2]))
    paths = {host: [path(chance.choice(["/", "/x", "/y"]), name, chance.choice(["Prefix", "Exact"]))] for host in hosts}
    spec = {"ingressClassName": chance.choice(["nginx", "nginx", "traefik", "own"])}
    if not hosts or chance.random() < 0.2:
        spec["defaultBackend"] = backend(f"{name}-default")
    if chance.random() < 0.4:
        spec["tls"] = [{"secretName": chance.choice("st"), "hosts": chance.sample(HOSTS[:-1], chance.randrange(2))}]
    made = ingress(name, paths, namespace=chance.choice(["default", "default", "z"]), age=chance.randint(1, 3), **spec)
    annotations = [
        *[{}] * 3,
        {"use-regex": "true"},
        {"canary": "true"},
        {"auth-tls-secret": "ca"},
        {"auth-type": "basic", "auth-secret": chance.choice("uv")},
    ]
    made["metadata"]["annotations"] = {NGINX + key: value for key, value in chance.choice(annotations).items()}
    return made


def some_ingress_object(chance):
    annotated = service(chance.choice("pq"))
    annotated["metadata"]["annotations"] = chance.choice([{}, {"traefik.ingress.kubernetes.io/service.nativelb": "x"}])
    ingress_class = {
        "metadata": {"name": chance.choice(["own", "traefik"])},
        "spec": {"controller": chance.choice([CONTROLLER, "another"])},
    }
    others = [("services", annotated), ("secrets", tls_secret(chance.choice("st"))), ("ingressclasses", ingress_class)]
    return chance.choice(others) if chance.random() < 0.3 else ("ingresses", some_ingress(chance))


GATEWAY_CLASS = {"metadata": {"name": "ours"}, "spec": {"controllerName": GATEWAY_CONTROLLER}}


def gateway(*listeners):
    listeners = [{"name": f"l{i}", "port": 80, "protocol": "HTTP", **each} for i, each in enumerate(listeners)]
    spec = {"gatewayClassName": "ours", "listeners": listeners}
    return {"metadata": {"namespace": "default", "name": "web"}, "spec": spec}


def route(name, hosts, prefix="/", to="p", namespace="default", created="1"):
    rule = {"matches": [{"path": {"value": prefix}}], "backendRefs": [{"name": to, "namespace": "default", "port": 80}]}
    spec = {"hostnames": hosts, "rules": [rule], "parentRefs": [{"name": "web", "namespace": "default"}]}
    return {"metadata": {"namespace": namespace, "name": name, "creationTimestamp": created}, "spec": spec}


def some_gateway_object(chance):
    if chance.random() < 0.6:
        hosts = chance.sample(HOSTS[:-1], chance.randrange(3))
        fields = [chance.choice(options) for options in (["/", "/x"], "pq", ["default", "z"], "12")]
        return "httproutes", route(chance.choice("rst"), hosts, *fields)
    selected = {"allowedRoutes": {"namespaces": {"from": "Selector", "selector": {"matchLabels": {"in": "yes"}}}}}
    secure = {"port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "s"}]}}
    grant = {
        "from": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": "z"}],
        "to": [{"kind": "Service", "name": chance.choice("pq")}],
    }
    return chance.choice(
        [
            ("gateways", gateway(selected, *chance.sample([secure, {"hostname": "*.example"}], chance.randint(1, 2)))),
            ("services", service(chance.choice("pq"))),
            ("secrets", tls_secret("s")),
            ("namespaces", {"metadata": {"name": "z", "labels": {"in": chance.choice(["yes", "no"])}}}),
            ("referencegrants", {"metadata": {"namespace": "default", "name": "g"}, "spec": grant}),
        ]
    )


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(
    ("some_object", "state"),
    [(some_ingress_object, Cluster.ingress_state), (some_gateway_object, Cluster.gateway_state)],
    ids=["ingress", "gateway"],
)
async def test_following_changes_gives_the_state_of_a_fresh_start(client, some_object, state, seed):
    chance = random.Random(seed)
    cluster = Cluster(client)
    cluster.put("gatewayclasses", GATEWAY_CLASS)
    cluster.put("gateways", gateway({}))
    for _ in range(60):
        for _ in range(chance.randint(1, 3)):
            change = cluster.delete if chance.random() < 0.3 else cluster.put
            change(*some_object(chance))
        assert state(cluster.sync()) == state(Cluster(client, cluster.objects).sync())


@pytest.mark.parametrize("seed", range(3))
async def test_an_ingress_is_queued_whenever_another_changes_its_problems(client, seed):
    chance = random.Random(seed)
    cluster = Cluster(client)
    cluster.ingress.loop.queue = MagicMock()
    queued = cluster.ingress.loop.queue.add
    problems = {}
    for _ in range(100):
        queued.reset_mock()
        (cluster.delete if chance.random() < 0.3 else cluster.put)("ingresses", some_ingress(chance))
        previous, problems = problems, cluster.sync().ingress_state()["problems"]
        different = {key for key in problems if problems[key] != previous.get(key)}
        assert different <= {call.args[0] for call in queued.call_args_list}


async def test_one_more_ingress_of_a_host_neither_parses_nor_queues_the_others(client):
    cluster = Cluster(client)
    shared = [ingress(f"i{i}", {"a.example": [path(f"/{i}", "web")]}, ingressClassName="nginx") for i in range(20)]
    for each in shared[1:]:
        cluster.put("ingresses", each)
    cluster.sync()
    cluster.ingress.loop.queue = MagicMock()
    cluster.ingress._read = MagicMock(wraps=cluster.ingress._read)
    cluster.put("ingresses", shared[0])
    cluster.sync()
    assert cluster.ingress._read.call_count == 1
    cluster.ingress.loop.queue.add.assert_called_once_with("default/i0")


def site(i):
    host = f"site-{i}.example"
    return ingress(f"site-{i}", {host: [path("/", "web")]}, ingressClassName="nginx", tls=[{"secretName": "s"}])


@pytest.mark.parametrize(
    ("plural", "make"), [("ingresses", site), ("httproutes", lambda i: route(f"site-{i}", [f"site-{i}.example"]))]
)
async def test_one_more_costs_the_same_beside_many(client, plural, make):
    def steps(count):
        cluster = Cluster(client)
        cluster.put("gatewayclasses", GATEWAY_CLASS)
        cluster.put("gateways", gateway({}))
        for i in range(1, count):
            cluster.put(plural, make(i))
        cluster.sync()

        def work():
            for change, status in ((cluster.put, {}), (cluster.put, {"written": True}), (cluster.delete, {})):
                change(plural, {**make(0), "status": status})
                cluster.sync()

        return steps_of(work).total()

    assert steps(100) <= 1.1 * steps(10)
