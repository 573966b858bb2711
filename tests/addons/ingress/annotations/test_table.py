"""Which rule a request reaches, and with which URL."""

import pytest

from minik8s.addons.ingress.routes import BadPath
from minik8s.diagnosis.facts import routing
from minik8s.net.http1.parser import BadHead
from tests.addons.ingress.annotations.site import HOST, Table, served
from tests.addons.ingress.objects import backend

REGEX = {"use-regex": "true"}
TLS = [{"hosts": [HOST]}]


@pytest.mark.parametrize(
    ("path", "target", "url", "result"),
    [
        ("/api(/|$)(.*)", "/$2", "/api/users?a=1", "web /users?a=1"),
        ("/api(/|$)(.*)", "/$2", "/API", "web /"),
        ("/api(/|$)(.*)", "/$2", "/apis", "404"),
        ("/api(/|$)(.*)", "/$2", "/x/api", "404"),
        ("/api/(.*)", "/$1", "/api/a%20b%3F%25%ff:@", "web /a%20b%3F%25%FF:@"),
        ("/api/(.*)", "/$1", "/api/a%0d%0aX:%20y", "web /a%0D"),
        ("/api/(.*)", "/$1/$1$9", "/api/$2", "web /$2/$2"),
        ("/api(/.*)?", "$1", "/api", "web /"),
        ("/app", "/", "/app/style.css", "web /"),
        ("/", "/", "/style.css", "web /style.css"),
        ("/p/(.*)", "/index?page=$1", "/p/a%26b?c=d", "web /index?page=a%26b&c=d"),
        ("/p/(.*)", "/$1?", "/p/a?c=d", "web /a"),
        ("/old/(.*)", "https://new.example/$1", "/old/a?b", "302 https://new.example/a?b"),
    ],
)
def test_rewrite_target_replaces_the_whole_path(path: str, target: str, url: str, result: str) -> None:
    assert Table(served({"rewrite-target": target}, path)).ask(url) == result


def test_rewrite_cannot_be_made_to_leave_its_directory() -> None:
    with pytest.raises(BadPath):
        Table(served({"rewrite-target": "/public/$1"}, "/static(.*)")).ask("/static../secret")


def test_longest_pattern_wins_and_makes_all_of_the_hosts_nginx_paths_patterns() -> None:
    table = Table(
        served(REGEX, "/(.*)", name="front"),
        served({}, ("/api", "Prefix"), "/v[0-9]+/", name="api"),
        served({}, ("/ok", "Exact"), ("/plain", "Prefix"), name="own", stand_in=""),
    )
    urls = {"/API/x": "api", "/v12/x": "api", "/ok": "own", "/ok/x": "front", "/plain/x": "own", "/plainly": "front"}
    assert {url: table.ask(url).split()[0] for url in urls} == urls


@pytest.mark.parametrize(
    ("stand_in", "matched"),
    [
        ("nginx", "/foobar /bar /bar/x /dir"),
        ("traefik", "/foobar /bar /bar/x /barn"),
        ("", "/bar /bar/x /dir"),
    ],
)
def test_which_paths_are_string_prefixes_depends_on_the_class(stand_in: str, matched: str) -> None:
    table = Table(served({}, "/foo", ("/bar", "Prefix"), ("/dir/", "Prefix"), stand_in=stand_in))
    urls = ("/foobar", "/bar", "/bar/x", "/barn", "/dir")
    assert [url for url in urls if table.ask(url) == f"web {url}"] == matched.split()


def test_pattern_does_not_take_a_path_from_an_older_ingress_of_another_namespace() -> None:
    rival = served(REGEX, "/.*.*.*", "/(v1|v2)/", name="rival", namespace="other", age=1)
    table = Table(served({}, ("/", "Prefix")), rival)
    assert [table.ask("/cart"), table.ask("/v1/x")] == ["web /cart", "rival /v1/x"]
    assert [(one.ingress, one.holder) for one in table.conflicts] == [("other/rival", "default/web")]


def test_older_canary_does_not_take_the_main_ingresss_path() -> None:
    assert Table(served({"canary": "true"}, name="canary", age=9), served()).ask() == "web /"


@pytest.mark.parametrize(("stand_in", "answers"), [("nginx", ["404"] * 4), ("", ["canary", "any", "wild", "rest"])])
def test_in_the_class_nginx_a_host_is_served_only_by_its_own_rules(stand_in: str, answers: list[str]) -> None:
    def at(host: str, path: str, name: str, annotations=None, **more):
        made = served(annotations, (path, "Prefix"), name=name, stand_in=stand_in, **more)
        made.ingress["spec"]["rules"][0]["host"] = host
        return made

    table = Table(
        at("shop.example", "/api", "web"),
        at("shop.example", "/beta", "canary", {"canary": "true"}),
        at("", "/admin", "any"),
        at("*.example", "/wild", "wild"),
        at("other.test", "/x", "other", defaultBackend=backend("rest")),
    )
    assert [table.ask(path).split()[0] for path in ("/beta", "/admin", "/wild", "/nothing")] == answers
    assert table.ask("/api") == "web /api"
    assert table.ask("/admin", host="unknown.test") == "any /admin"
    assert table.ask("/nothing", host="other.test") == "rest /nothing"


def test_pattern_that_would_backtrack_is_answered_and_long_paths_are_refused() -> None:
    table = Table(served(REGEX, "/(a+)+$"))
    assert table.ask("/" + "a" * 8000 + "!") == "404"
    with pytest.raises(BadHead, match="too long"):
        table.ask("/" + "a" * 9000)


@pytest.mark.parametrize("pattern", ["/(?!api).*", "/(", "/" + "[a-z]{1,1000}" * 3])
def test_ingress_with_an_unusable_pattern_is_not_served(pattern: str) -> None:
    bad = served({"rewrite-target": "/$1"}, pattern, "/fine")
    assert Table(bad).ask("/fine") == "503"
    assert pattern in bad.settings.refusals[0]


def test_refused_ingress_keeps_its_paths_from_falling_to_an_open_rule() -> None:
    table = Table(served({}, name="open"), served({"auth-url": "http://login"}, ("/admin", "Prefix")))
    assert [table.ask("/admin/x"), table.ask("/x")] == ["503", "open /x"]


def test_unenforceable_client_certificates_close_the_host_within_the_namespace() -> None:
    others = served({}, "/same", name="same"), served({}, "/other", name="other", namespace="other")
    table = Table(served({"auth-tls-secret": "default/ca"}), *others)
    assert [table.ask("/same"), table.ask("/other")] == ["503", "other /other"]


def test_default_backend_has_its_ingresss_access_control() -> None:
    table = Table(served({"allowlist-source-range": "10.0.0.0/8"}, "/x", stand_in="", defaultBackend=backend("rest")))
    assert [table.ask(), table.ask(host="other.example"), table.ask(client="10.0.0.1")] == ["403", "403", "rest /"]


@pytest.mark.parametrize(
    ("annotations", "admitted"),
    [
        ({"whitelist-source-range": "10.0.0.0/8, 192.0.2.1"}, "10.0.0.1 10.1.0.1 192.0.2.1"),
        ({"allowlist-source-range": "10.0.0.9/8,fd00::/8", "denylist-source-range": "10.1.0.0/16"}, "10.0.0.1"),
        ({"denylist-source-range": "10.0.0.0/8"}, "192.0.2.1"),
    ],
)
def test_source_ranges_admit_only_their_clients(annotations: dict[str, str], admitted: str) -> None:
    table = Table(served(annotations))
    clients = ("10.0.0.1", "10.1.0.1", "192.0.2.1", "")
    assert [client for client in clients if table.ask(client=client) != "403"] == admitted.split()


@pytest.mark.parametrize(
    ("annotations", "more", "redirects"),
    [
        ({}, {"tls": TLS}, True),
        ({}, {}, False),
        ({"ssl-redirect": "true"}, {}, False),
        ({"ssl-redirect": "false"}, {"tls": TLS}, False),
        ({"force-ssl-redirect": "true"}, {}, True),
        ({}, {"tls": TLS, "stand_in": ""}, False),
        ({}, {"tls": TLS, "stand_in": "traefik"}, False),
        ({"ssl-redirect": "true"}, {"tls": TLS, "stand_in": ""}, True),
    ],
)
def test_http_is_redirected_to_https(annotations: dict[str, str], more: dict, redirects: bool) -> None:
    table = Table(served(annotations, **more))
    assert table.ask("/a?b") == (f"308 https://{HOST}/a?b" if redirects else "web /a?b")
    assert table.ask("/a", secure=True) == "web /a"
    assert table.ask("/.well-known/acme-challenge/x").startswith("web ")


def test_redirect_names_the_https_port_only_if_the_client_named_the_http_port() -> None:
    table = Table(served(tls=TLS), ports=(8880, 8843))
    assert table.ask("/a/", host=f"{HOST}:8880") == f"308 https://{HOST}:8843/a"
    assert table.ask("/a", host=f"{HOST}:8080") == f"308 https://{HOST}/a"


@pytest.mark.parametrize(
    ("router", "stand_in", "answers"),
    [
        ({"entrypoints": "web"}, "traefik", ("web /", "404")),
        ({"entrypoints": "websecure"}, "traefik", ("404", "web /")),
        ({"entrypoints": "web, websecure"}, "traefik", ("web /", "web /")),
        ({"entrypoints": "web,websecure", "tls": "true"}, "traefik", ("404", "web /")),
        ({"tls": ""}, "traefik", ("404", "web /")),
        ({"tls": "TRUE"}, "traefik", ("404", "web /")),
        ({"tls": "1"}, "traefik", ("web /", "web /")),
        ({"tls": "false"}, "traefik", ("web /", "web /")),
        ({"entrypoints": "websecure"}, "nginx", ("web /", "web /")),
    ],
)
def test_traefiks_router_answers_only_in_its_schemes(router, stand_in, answers) -> None:
    annotations = {f"traefik.ingress.kubernetes.io/router.{name}": value for name, value in router.items()}
    table = Table(served(annotations, stand_in=stand_in))
    assert (table.ask(), table.ask(secure=True)) == answers


def traefik(name: str, *paths, **router: str):
    annotations = {f"traefik.ingress.kubernetes.io/router.{key}": value for key, value in router.items()}
    return served(annotations, *paths, name=name, stand_in="traefik")


@pytest.mark.parametrize("kind", ["Prefix", "Exact", "ImplementationSpecific"])
def test_two_routers_share_a_path_if_each_has_its_own_scheme(kind) -> None:
    table = Table(traefik("plain", ("/a", kind), entrypoints="web"), traefik("safe", ("/a", kind), tls="true"))
    assert (table.ask("/a"), table.ask("/a", secure=True), table.conflicts) == ("plain /a", "safe /a", [])


def test_a_refused_redirect_from_http_leaves_https_alone() -> None:
    table = Table(traefik("a", entrypoints="web", middlewares="redirect@file"), traefik("b", entrypoints="websecure"))
    assert (table.ask(), table.ask(secure=True)) == ("503", "b /")


def test_a_shorter_path_serves_the_scheme_that_a_longer_one_leaves_out() -> None:
    table = Table(traefik("admin", "/admin", tls="true"), traefik("site"))
    assert (table.ask("/admin"), table.ask("/admin", secure=True)) == ("site /admin", "admin /admin")


def test_a_conflict_in_both_schemes_is_reported_once() -> None:
    table = Table(traefik("a", ("/", "Prefix")), traefik("b", ("/", "Prefix")), traefik("c", ("/c", "Prefix"), tls=""))
    assert len(table.conflicts) == 1


@pytest.mark.parametrize("stand_in", ["nginx", "traefik", ""])
@pytest.mark.parametrize("kind", ["Prefix", "Exact", "ImplementationSpecific"])
def test_why_matches_paths_as_the_proxy_does(stand_in, kind) -> None:
    made = served({}, ("/foo", kind), ("/dir/", kind), stand_in=stand_in, ingressClassName=stand_in)
    known = routing.routes_of({**made.ingress, "kind": "Ingress"})
    for url in ("/foo", "/foobar", "/foo/x", "/dir", "/dir/x"):
        assert (routing.match(known, "shop.example", url) is None) == (Table(made).ask(url) == "404"), url
