"""Parsing of request paths, Accept headers and bodies."""

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.encoding.negotiation import PLAIN, Form, negotiate
from minik8s.apiserver.request import Request, RequestInfo


def info(method: str, path: str) -> tuple[str, str, str, str, str, str]:
    found = RequestInfo(method, path)
    return found.verb, found.group, found.plural, found.namespace, found.name, found.subresource


@pytest.mark.parametrize(
    ("method", "path", "wanted"),
    [
        ("GET", "/api/v1/pods", ("list", "", "pods", "", "", "")),
        ("GET", "/api/v1/namespaces/a/pods", ("list", "", "pods", "a", "", "")),
        ("HEAD", "/api/v1/namespaces/a/pods/p", ("get", "", "pods", "a", "p", "")),
        ("PUT", "/api/v1/namespaces/a/pods/p/status", ("update", "", "pods", "a", "p", "status")),
        ("DELETE", "/apis/apps/v1/namespaces/a/deployments", ("deletecollection", "apps", "deployments", "a", "", "")),
        ("PATCH", "/apis/apps/v1/namespaces/a/deployments/d", ("patch", "apps", "deployments", "a", "d", "")),
        ("GET", "/api/v1/namespaces", ("list", "", "namespaces", "", "", "")),
        ("GET", "/api/v1/namespaces/a", ("get", "", "namespaces", "a", "a", "")),
        ("PUT", "/api/v1/namespaces/a/finalize", ("update", "", "namespaces", "a", "a", "finalize")),
        ("GET", "/api/v1/nodes/n/", ("get", "", "nodes", "", "n", "")),
        ("POST", "/api/v1/nodes", ("create", "", "nodes", "", "", "")),
        ("GET", "/api/v1/watch/pods", ("watch", "", "pods", "", "", "")),
        ("GET", "/apis/apps/v1/watch/namespaces/a/deployments/d", ("watch", "apps", "deployments", "a", "d", "")),
        ("GET", "/api/v1/watch/namespaces/a", ("watch", "", "namespaces", "a", "a", "")),
    ],
)
def test_resource_paths_are_parsed_into_request_info(method: str, path: str, wanted: tuple[str, ...]) -> None:
    assert info(method, path) == wanted


@pytest.mark.parametrize(
    "path",
    ["/version", "/api", "/api/v1", "/api/v1/", "/apis/apps/v1", "/apis/apps/v1/", "/", "", "//", "/healthz/etcd"],
)
def test_non_resource_paths_have_no_resource(path: str) -> None:
    found = RequestInfo("GET", path)
    assert (found.is_resource, found.malformed, found.verb) == (False, False, "get")


def test_an_unknown_resource_is_still_parsed_for_authorization() -> None:
    found = RequestInfo("GET", "/apis/example.com/v1/namespaces/a/widgets/w")
    assert (found.is_resource, found.malformed, found.resource, found.plural) == (True, False, None, "widgets")


@pytest.mark.parametrize("rest", ["", "/", "/x/y", "/x/", "//x//", "/../x", "/proxy/x"])
@pytest.mark.parametrize("place", ["namespaces/a/pods/p", "namespaces/proxy/pods/proxy", "nodes/proxy"])
def test_the_path_after_proxy_is_preserved(place: str, rest: str) -> None:
    found = RequestInfo("GET", f"/api/v1/{place}/proxy{rest}")
    assert (found.subresource, found.rest, found.malformed) == ("proxy", rest, False)


def test_negotiation_picks_the_first_served_form() -> None:
    table = "application/json;as=Table;v=v1;g=meta.k8s.io"
    assert negotiate("", collection=True) == PLAIN
    assert negotiate("*/*", collection=False) == PLAIN
    assert negotiate(f"application/json;as=Table;v=v7;g=meta.k8s.io,{table},application/json", collection=True) == Form(
        "Table", "v1"
    )
    assert negotiate(f"application/json;q=0.5,{table}", collection=False) == Form("Table", "v1")
    assert negotiate("application/vnd.kubernetes.protobuf, */*;q=0.1", collection=False) == Form(protobuf=True)
    partial = "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"
    with pytest.raises(StatusError, match=r"^you requested PartialObjectMetadata, but the requested object is a list"):
        negotiate(f"{partial},application/json", collection=True)
    with pytest.raises(StatusError):
        negotiate(table, collection=False, table=False)
    with pytest.raises(StatusError):
        negotiate("application/json;q=0", collection=False)


async def test_a_body_cut_off_by_a_disconnect_is_not_taken_for_an_empty_one():
    """A DELETE would lose its preconditions or its dry run."""

    async def receive():
        return {"type": "http.disconnect"}

    request = Request({"method": "DELETE", "path": "/api/v1/nodes/a", "headers": []}, receive, None)
    with pytest.raises(StatusError, match="unexpected EOF"):
        await request.body()
