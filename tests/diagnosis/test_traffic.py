"""The way of a connection, from objects and facts alone."""

import random
from ipaddress import ip_address

import pytest

from minik8s.diagnosis import Ref, Url
from minik8s.diagnosis.facts import names, policies, routing
from minik8s.diagnosis.facts.policies import Connection, Peer
from minik8s.diagnosis.sockets import Socket
from minik8s.proxy.policies import selection
from tests.diagnosis import memory
from tests.diagnosis.objects import make, pod, policy, text

WEB = pod(ports=[{"name": "http", "containerPort": 8080}])
CLIENT = pod("client", "10.0.0.2")
NAMESPACES = {"shop": {"team": "shop"}, "kube-system": {"kubernetes.io/metadata.name": "kube-system"}}
OPEN = Socket("TCP", "0.0.0.0", 8080)


def follow(*listening, target=8080, policies=(), client=None, pods=(WEB,), sockets=None, **spec):
    """Return the answer about the Service, or about a request to it from ``client``."""
    sockets = {"web": listening} | (sockets or {})
    members = [each | {"sockets": sockets[each["metadata"]["name"]]} for each in pods]
    service, endpoints = memory.service("web", target, **spec)
    endpoints["endpoints"] = [
        {"addresses": [p["status"]["podIP"]], "targetRef": p["metadata"], "nodeName": "node-2"} for p in pods
    ]
    namespaces = [memory.obj("Namespace", name, labels=labels) for name, labels in NAMESPACES.items()]
    objects = [service, endpoints, members, client or CLIENT, policies, namespaces]
    return memory.ask("http://web.shop/", objects, source=client) if client else memory.ask(objects)


def states(trace):
    return {hop.name: hop.state for hop in trace.hops}


@pytest.mark.parametrize("address", ["0.0.0.0", "::", "10.0.0.1"])
def test_a_connection_that_arrives_passes_every_hop(address):
    trace = follow(Socket("TCP", address, 8080), client=CLIENT)
    assert states(trace) == dict.fromkeys(["dns", "service", "endpoints", "egress", "ingress", "socket"], "ok")
    assert not trace.findings


@pytest.mark.parametrize(
    ("listening", "reason", "field"),
    [
        ([Socket("TCP", "0.0.0.0", 9090)], "TargetPortNotListening", "spec.ports[0].targetPort"),
        ([Socket("UDP", "0.0.0.0", 8080)], "ProtocolMismatch", "spec.ports[0].protocol"),
        ([Socket("TCP", "127.0.0.1", 8080)], "ListensOnLoopback", ""),
        ([Socket("TCP", "::1", 8080)], "ListensOnLoopback", ""),
        ([], "NotListening", ""),
    ],
)
def test_the_socket_hop_goes_by_what_the_pod_listens_on(listening, reason, field):
    trace = follow(*listening)
    [finding] = trace.findings
    assert (finding.reason, finding.field, finding.hop) == (reason, field, "socket")
    assert [str(ref) for ref in finding.edge] == ["service/web", "pod/web"]
    assert states(trace)["socket"] == "failed"


@pytest.mark.parametrize(("target", "reasons"), [(8080, []), (80, ["TargetPortNotDeclared"])])
def test_without_sockets_the_hop_is_unchecked_and_declarations_count(target, reasons):
    trace = follow(target=target, sockets={"web": "forbidden"})
    assert states(trace)["socket"] == "unchecked"
    assert [finding.reason for finding in trace.findings] == reasons


def test_a_selector_that_also_matches_pods_which_do_not_listen_is_too_broad():
    pods = [pod(labels={"app": "web", "role": "front"}), pod("worker", "10.0.0.3", labels={"app": "web"})]
    assert "such as role=front" in text(follow(OPEN, pods=pods, sockets={"worker": []}).findings)


def test_a_headless_service_may_name_pods_that_listen_on_nothing():
    assert not follow(clusterIP="None", target=80).findings


@pytest.mark.parametrize("cluster_ip", ["None", "10.96.0.7"])
def test_a_request_to_a_service_without_a_port_passes_the_clients_egress_policies(cluster_ip):
    service, endpoints = memory.service("web", 8080, clusterIP=cluster_ip)
    service["spec"]["ports"][0]["port"] = 8080
    endpoints["endpoints"] = [{"addresses": [WEB["status"]["podIP"]], "targetRef": WEB["metadata"]}]
    only_dns = policy("client", egress=[{"ports": [{"port": 53, "protocol": "UDP"}]}])
    trace = memory.ask("to service", [service, endpoints, WEB | {"sockets": [OPEN]}, CLIENT, only_dns], source=CLIENT)
    assert states(trace)["egress"] == "failed"


def test_a_local_traffic_policy_drops_clients_on_other_nodes():
    [finding] = follow(OPEN, client=CLIENT, internalTrafficPolicy="Local").findings
    assert (finding.reason, finding.field) == ("NoLocalEndpoint", "spec.internalTrafficPolicy")


def selecting(**labels):
    return {"matchLabels": labels}


@pytest.mark.parametrize(
    ("rules", "client", "field", "said"),
    [
        (policy(ingress=[]), None, "spec.ingress", "admits nobody"),
        (policy(ingress=[{"ports": [{"port": 80}]}]), None, "spec.ingress[0].ports", "not the Service's"),
        (
            policy(ingress=[{"from": [{"podSelector": selecting(app="clinet")}]}]),
            None,
            "spec.ingress[0].from",
            "allows all ports from pods with app=clinet",
        ),
        (
            policy(ingress=[{"from": [{"namespaceSelector": selecting(name="shop")}]}]),
            CLIENT,
            "spec.ingress[0].from",
            "namespace shop has the labels team=shop",
        ),
        (
            policy(ingress=[{"from": [{"podSelector": {}}]}]),
            pod("client", "10.0.0.2", namespace="other"),
            "spec.ingress[0].from",
            "has no namespaceSelector",
        ),
        (policy("client", egress=[{"ports": [{"port": 80}]}]), CLIENT, "spec.egress[0].ports", "allow port 8080/TCP"),
    ],
)
def test_a_denial_names_the_nearest_rule(rules, client, field, said):
    [finding] = [each for each in follow(OPEN, policies=[rules], client=client).findings if each.hop != "dns"]
    assert (str(finding.path[-1]), finding.field) == ("networkpolicy/rules", field)
    assert said in text([finding])


def test_a_policy_that_admits_some_pod_is_no_fault():
    trace = follow(OPEN, policies=[policy(ingress=[{"from": [{"podSelector": selecting(app="client")}]}])])
    assert not trace.findings + trace.notes
    assert "--from" in trace.text()


@pytest.mark.parametrize(
    ("rule", "is_blocked"),
    [
        ({"ports": [{"port": 8080}]}, True),
        ({"ports": [{"port": 53}]}, True),
        ({"ports": [{"port": 53, "protocol": "UDP"}]}, False),
        ({"to": [{"podSelector": selecting(**{"k8s-app": "kube-dns"})}]}, True),
        ({"to": [{"namespaceSelector": {}, "podSelector": selecting(**{"k8s-app": "kube-dns"})}]}, False),
        ({"to": [{"ipBlock": {"cidr": "10.96.0.10/32"}}]}, True),
        ({"to": [{"ipBlock": {"cidr": "0.0.0.0/0"}}]}, False),
    ],
)
def test_egress_policies_must_allow_dns_over_udp(rule, is_blocked):
    found = policies.dns_denial([policy("client", egress=[rule])], CLIENT, policies.dns_server("10.0.0.0"), NAMESPACES)
    assert bool(found) == is_blocked


def test_policies_are_judged_as_the_proxy_enforces_them():
    chance = random.Random(1)
    peers = [
        {"podSelector": selecting(app="client")},
        {"podSelector": selecting(app="web")},
        {"namespaceSelector": selecting(team="shop")},
        {"namespaceSelector": {}, "podSelector": selecting(app="client")},
        {"ipBlock": {"cidr": "10.0.0.0/24", "except": ["10.0.0.2/32"]}},
    ]
    ports = [{"port": 8080}, {"port": "http"}, {"port": 80, "endPort": 9000}, {"port": 80}, {"protocol": "UDP"}, {}]
    seen = set()
    for _ in range(300):
        direction, key, app = chance.choice([("ingress", "from", "web"), ("egress", "to", "client")])
        source = pod("client", "10.0.0.2", namespace=chance.choice(["shop", "kube-system"]) if app == "web" else "shop")
        rule = {key: chance.sample(peers, chance.randrange(3)), "ports": chance.sample(ports, chance.randrange(3))}
        rules = policy(app, **{direction: [rule]})
        connection = Connection(Peer.for_pod(source), Peer.for_pod(WEB), 8080)
        own, other = connection.ends(direction)
        pods = [*map(selection.Pod.read, (WEB, source))]
        verdict = selection.verdicts([rules], pods, selection.Peers(selection.PodIndex(pods), NAMESPACES, 4))[own.ip]
        enforced = any(
            protocol in ("", "tcp")
            and (not numbers or any(low <= 8080 <= high for low, high in numbers))
            and any(low <= int(ip_address(other.ip)) <= high for low, high in addresses)
            for allowed in getattr(verdict, direction)
            for (protocol, numbers), addresses in allowed.items()
        )
        assert bool(policies.allowing([rules], direction, connection, NAMESPACES)) == enforced, rules
        seen.add(enforced)
    assert seen == {True, False}


@pytest.mark.parametrize(
    ("container", "addresses"),
    [
        ({"env": [{"name": "DB_HOST", "value": "db"}, {"name": "DB_PORT", "value": "5433"}]}, [("db", 5433)]),
        ({"env": [{"name": "DSN", "value": "postgres://me:secret@db.data/shop"}]}, [("db.data", 5432)]),
        ({"env": [{"name": "LISTEN_ADDR", "value": "0.0.0.0:80"}, {"name": "NAME", "value": "db"}]}, []),
        ({"command": ["sh", "-c", "until nc -z -w 2 db 5432; do sleep 1; done"]}, [("db", 5432)]),
        ({"command": ["curl", "-m", "3", "web:81/x"]}, [("web", 81)]),
        ({"command": ["sh", "-c", "redis-cli -n 1 -h cache -p 6380 ping"]}, [("cache", 6380)]),
        ({"args": ["--upstream=api:9000", "--listen=0.0.0.0:80"]}, [("api", 9000)]),
        ({"command": ["socat", "TCP-LISTEN:80,reuseaddr", "TCP:127.0.0.1:9000"]}, []),
        ({"args": ["--peer=http://$(UNKNOWN).db:80", "--to=http://web-$(N):80"]}, []),
    ],
)
def test_the_addresses_of_a_pod_come_from_its_variables_and_command(container, addresses):
    variables = {each["name"]: each["value"] for each in container.get("env", ())}
    assert [each[:2] for each in names.addresses({"name": "main", **container}, variables, {})] == addresses


@pytest.mark.parametrize(
    ("host", "meant"),
    [
        ("db", [("db", "shop", "")]),
        ("db.data", [("data", "shop", "db"), ("db", "data", "")]),
        ("db-0.db.data.svc.cluster.local.", [("db", "data", "db-0")]),
        ("a.b.example.com", []),
    ],
)
def test_a_name_is_looked_up_along_the_search_path(host, meant):
    assert names.candidates(host, "shop") == meant


def ingress(name, host, path, kind="Prefix", **annotations):
    backend = {"service": {"name": name, "port": {"number": 80}}}
    rule = {"host": host, "http": {"paths": [{"path": path, "pathType": kind, "backend": backend}]}}
    return make("Ingress", name, {"rules": [rule]}, annotations={routing.NGINX + k: v for k, v in annotations.items()})


@pytest.mark.parametrize(
    ("host", "path", "name"),
    [
        ("a.test", "/api/x", "api"),
        ("a.test", "/api/exact", "exact"),
        ("a.test", "/apix", "wild"),
        ("a.test", "/v2/x", "pattern"),
        ("a.b.test", "/", None),
    ],
)
def test_a_request_takes_the_most_exact_route(host, path, name):
    known = [ingress("wild", "*.test", "/"), ingress("api", "a.test", "/api/")]
    known.append(ingress("exact", "a.test", "/api/exact", "Exact"))
    known.append(ingress("pattern", "a.test", "/v[0-9]", "ImplementationSpecific", **{"use-regex": "true"}))
    found = routing.match([route for each in known for route in routing.routes_of(each)], host, path)
    assert (found and Ref.from_object(found.owner).name) == name


@pytest.mark.parametrize(
    "url", ["http://", "http://web:port/", "gopher://web", "http://[::1", "http://wéb/", "http://a..b/"]
)
def test_a_malformed_url_is_refused(url):
    with pytest.raises(ValueError, match=r"(?i)host|port|url"):
        Url.parse(url)


def test_a_url_cannot_add_lines_to_the_request():
    assert Url.parse("http://web/a b\x0b?c d").path == "/a%20b%0B?c%20d"


@pytest.mark.parametrize(("listening", "state"), [("UDP", "ok"), ("TCP", "failed")])
def test_a_udp_url_with_a_pods_address_needs_a_udp_socket(listening, state):
    server = memory.pod() | {"sockets": [Socket(listening, "0.0.0.0", 5353)]}
    assert states(memory.ask("udp://10.0.0.1:5353", server))["socket"] == state


@pytest.mark.parametrize("question", ["http://shop.test/", "shop"])
@pytest.mark.parametrize(("ingress_class", "is_admitted"), [("nginx", True), ("traefik", False), ("ours", False)])
def test_the_built_in_controller_counts_as_the_one_that_it_stands_in_for(question, ingress_class, is_admitted):
    nginx = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ingress-nginx"}}}
    rules = memory.policy(ingress=[{"from": [nginx]}])
    shop = memory.obj("Namespace", "shop")
    answer = memory.ask(question, memory.ingress(ingressClassName=ingress_class), memory.app(), rules, shop)
    assert {finding.reason for finding in answer.findings} == (set() if is_admitted else {"DeniedByNetworkPolicy"})
