"""Ingress host and path matching: upstream's examples, and the cases that they leave open."""

import pytest

from minik8s.addons.ingress.routes import BadPath, build
from minik8s.apimachinery.meta import Object
from tests.addons.ingress.objects import backend, ingress, path


def found(url: str, *ingresses: Object, host: str = "shop.example") -> str:
    """Return the matching ``namespace/service``, without the default namespace; empty if no rule matches."""
    routes, _ = build(ingresses)
    target = routes.find(host.encode(), url.encode())
    return f"{target.namespace}/{target.service}".removeprefix("default/") if target else ""


@pytest.mark.parametrize(
    ("kind", "rule", "asked", "matches"),
    [
        ("Prefix", "/", "/any/thing", True),
        ("Exact", "/foo", "/foo", True),
        ("Exact", "/foo", "/bar", False),
        ("Exact", "/foo", "/foo/", False),
        ("Exact", "/foo/", "/foo", False),
        ("Prefix", "/foo", "/foo", True),
        ("Prefix", "/foo", "/foo/", True),
        ("Prefix", "/foo/", "/foo", True),
        ("Prefix", "/foo/", "/foo/", True),
        ("Prefix", "/aaa/bb", "/aaa/bbb", False),
        ("Prefix", "/aaa/bbb", "/aaa/bbb", True),
        ("Prefix", "/aaa/bbb/", "/aaa/bbb", True),
        ("Prefix", "/aaa/bbb", "/aaa/bbb/", True),
        ("Prefix", "/aaa/bbb", "/aaa/bbb/ccc?x=/ddd", True),
        ("Prefix", "/aaa/bbb", "/aaa/bbbxyz", False),
        ("Prefix", "/aaa", "/ccc", False),
        ("ImplementationSpecific", "/foo", "/foo/bar", True),
        ("Exact", "/foo", "/foo?x=1", True),
        ("Exact", "/Foo", "/foo", False),
    ],
)
def test_paths_match_as_upstreams_documentation_says(kind: str, rule: str, asked: str, matches: bool) -> None:
    assert found(asked, ingress("i", {"shop.example": [path(rule, "web", kind)]})) == ("web" if matches else "")


@pytest.mark.parametrize(
    ("asked", "service"),
    [("/aaa/ccc", "aaa"), ("/aaa/bbb", "bbb"), ("/ccc", "root"), ("/foo", "exact"), ("/foo/", "prefix")],
)
def test_the_longest_path_wins_and_an_exact_one_over_a_prefix(asked: str, service: str) -> None:
    rules = [path("/", "root"), path("/aaa", "aaa"), path("/aaa/bbb", "bbb"), path("/foo", "prefix")]
    assert found(asked, ingress("i", {"shop.example": [*rules, path("/foo", "exact", "Exact")]})) == service


@pytest.mark.parametrize(
    ("host", "service"),
    [
        ("bar.foo.com", "wild"),
        ("BAR.foo.com.:8080", "wild"),
        ("baz.bar.foo.com", "any"),
        ("foo.com", "any"),
        ("shop.foo.com", "shop"),
        ("", "any"),
    ],
)
def test_wildcard_matches_one_label_and_loses_to_an_exact_host(host: str, service: str) -> None:
    hosts = {"*.foo.com": [path("/", "wild")], "shop.foo.com": [path("/", "shop")], "": [path("/", "any")]}
    assert found("/", ingress("i", hosts), host=host) == service


def test_older_ingress_wins_a_path_conflict_across_namespaces() -> None:
    mine = ingress("mine", {"shop.example": [path("/", "web")]}, age=9)
    theirs = ingress("theirs", {"shop.example": [path("/", "trap"), path("/new", "web")]}, namespace="other")
    for order in ((mine, theirs), (theirs, mine)):
        assert found("/", *order) == "web"
        assert found("/new", *order) == "other/web", "a path that nobody had is free"
        _, [conflict] = build(order)
        assert conflict == ("other/theirs", "default/mine", "shop.example/")


def test_unmatched_request_goes_to_the_default_backend() -> None:
    catching = ingress("all", {}, defaultBackend=backend("lost"))
    shop = ingress("shop", {"shop.example": [path("/a", "a")]}, defaultBackend=backend("shop"), age=9)
    plain = ingress("plain", {"plain.example": [path("/a", "a")]})
    assert found("/b", shop, plain, catching) == "shop"
    assert found("/b", shop, plain, catching, host="plain.example") == "lost"
    assert found("/b", shop, plain, host="plain.example") == "shop", "the only default that there is"
    assert found("/b", plain, host="plain.example") == ""


def test_non_service_backend_still_reserves_its_path() -> None:
    stored = {"path": "/files", "pathType": "Prefix", "backend": {"resource": {"kind": "Bucket", "name": "b"}}}
    assert found("/files/1", ingress("i", {"shop.example": [stored, path("/", "web")]})) == "default/".removeprefix(
        "default/"
    )
    routes, _ = build([ingress("i", {"shop.example": [stored, path("/", "web")]})])
    target = routes.find(b"shop.example", b"/files/1")
    assert target is not None
    assert target.service == ""


@pytest.mark.parametrize(
    "url",
    [
        "/api/../admin",
        "/api/%2e%2e/admin",
        "/api/%2E./admin",
        "/api/..;x=1/admin",
        "/api/..%5cadmin",
        "/api/.",
        "/a#b",
        "admin",
    ],
)
def test_path_traversal_is_rejected(url: str) -> None:
    with pytest.raises(BadPath):
        found(url, ingress("i", {"shop.example": [path("/", "web")]}))


@pytest.mark.parametrize("url", ["//admin/x", "/%61dmin", "/admin%2Fx", "/admin/a..b"])
def test_equivalent_path_encodings_route_to_the_same_service(url: str) -> None:
    assert found(url, ingress("i", {"shop.example": [path("/", "web"), path("/admin", "guard")]})) == "guard"
