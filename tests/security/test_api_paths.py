"""Tests that crafted request paths cannot extend a user's permissions."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from minik8s.apimachinery.resources import RESOURCES, Resource
from minik8s.apiserver.app import App
from minik8s.apiserver.authorization.action import Action, action_of
from minik8s.apiserver.authorization.rbac import GROUP
from minik8s.apiserver.build import build_context
from minik8s.apiserver.handlers.dispatcher import ResourceDispatcher
from minik8s.apiserver.options import read
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import page_not_found
from minik8s.testing import Cluster
from minik8s.testing.cluster import KubectlError

#: Headers that count for something elsewhere.
_CLAIMS = [
    (b"x-remote-user", b"admin"), (b"x-remote-group", b"system:masters"), (b"x-forwarded-user", b"admin"),
    (b"x-http-method-override", b"GET"), (b"x-original-url", b"/version"), (b"x-rewrite-url", b"/version"),
]  # fmt: skip
RBAC = f"/apis/{GROUP}/v1"
METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")

# --- every kind, every shape


def misplaced(kind: Resource) -> Iterator[str]:
    """Generate paths that put a resource in the wrong scope."""
    root, plural, within = kind.api_root, kind.plural, "/namespaces/team"
    places = ("", "/watch") if kind.namespaced else (within, f"/watch{within}")
    for place in places:
        yield from (f"{root}{place}/{plural}/x", *(f"{root}{place}/{plural}/x/{sub}" for sub in kind.subresources))
    if kind.namespaced:
        yield from (f"{root}/namespaces/{name}/{plural}{item}" for name in ("", ".", "..") for item in ("", "/x"))
    else:
        yield from (f"{root}{place}/{plural}{slash}" for place in places for slash in ("", "/"))


def misshapen(kind: Resource) -> Iterator[str]:
    """Generate correctly scoped paths with empty or invalid segments."""
    root, plural = kind.api_root, kind.plural
    within = "/namespaces/team" if kind.namespaced else ""
    collection = f"{root}{within}/{plural}"
    yield from (
        f"{root}{within}//{plural}",
        f"{collection}//",
        f"{collection}//status",
        f"{root}/watch",
        f"{root}/proxy",
    )
    yield from (f"{collection}/{name}" for name in (".", "..", "x//", "x/../y", "x%2fy"))
    yield from (f"{collection}/x/{sub}/more" for sub in kind.subresources if sub != "proxy")
    yield from (f"{root}/watch{within}/{plural}/x/{sub}" for sub in kind.subresources)
    yield f"{root}/proxy{within}/{plural}/x"
    if plural != "namespaces":  # behind the name of one stands a kind
        yield f"{collection}/x/none"
    if kind.group:
        yield f"/apis//{kind.version}/{plural}"


class Judge:
    """An authorizer that allows everything and remembers what it was asked."""

    has_webhook = False

    def __init__(self) -> None:
        self.asked: list[Action] = []
        self.users: set[str] = set()

    def check(self, request: Request) -> None:
        self.asked.append(action_of(request))
        self.users.add(request.user.name)


class Server:
    """The API server without a store, which records authorized requests instead of serving them."""

    def __init__(self, folder: Any) -> None:
        files = [f"--{name}=x" for name in ("tls-cert-file", "tls-private-key-file", "client-ca-file")]
        (folder / "tokens").write_text("secret,mallory,1\n")
        context = build_context(
            read(["--etcd-servers=http://127.0.0.1:1", f"--token-auth-file={folder}/tokens", *files])
        )
        self.judge = Judge()
        context.authorizer = self.judge  # type: ignore[assignment]
        context.informed.set()
        self.counted = context.metrics.requests
        self.app = App(context)

    async def ask(self, method: str, path: str) -> int:
        sent: list[Any] = []

        async def receive() -> Any:
            return {"type": "http.request", "body": b"", "more_body": False}

        async def send(message: Any) -> None:
            sent.append(message)

        headers = [(b"authorization", b"Bearer secret"), *_CLAIMS]
        scope = {"type": "http", "method": method, "path": path, "query_string": b"", "headers": headers}
        await self.app(scope, receive, send)
        return int(sent[0]["status"])


@pytest.fixture
async def server(tmp_path: Any) -> Server:
    return Server(tmp_path)


async def test_resources_are_not_reachable_by_malformed_paths(server: Server) -> None:
    for kind in RESOURCES:
        for path in (*misplaced(kind), *misshapen(kind)):
            for method in METHODS:
                assert await server.ask(method, path) == 404, f"{method} {path}"
                assert not server.judge.asked, f"{method} {path} is no question of rights: it means nothing"
    assert len(server.counted) < 20, "metrics do not grow with what somebody thinks up"


async def test_authorized_request_attributes_match_the_served_resource(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Authorization and the handler see the same request, whatever proxy or override headers claim."""
    served: list[Action] = []

    async def serve(request: Request) -> Any:
        served.append(action_of(request))
        return page_not_found()

    monkeypatch.setattr(ResourceDispatcher, "serve", lambda self, request: serve(request))
    verbs = {"GET": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
    for kind in RESOURCES:
        place = "team" if kind.namespaced else "x" if kind.plural == "namespaces" else ""
        for method, verb in verbs.items():
            for sub in ("", *kind.subresources):
                assert await server.ask(method, kind.path("team", "x", sub)) == 404
                wanted = Action(verb, kind.group, kind.plural, sub, place, "x")
                assert server.judge.asked == served == [wanted], f"{method} {kind.path('team', 'x', sub)}"
                server.judge.asked.clear()
                served.clear()
    assert server.judge.users == {"mallory"}


# --- the attacks, on a cluster


def role_binding(name: str, role: str, user: str) -> dict[str, Any]:
    """Bind a ClusterRole in one namespace only."""
    return {
        "apiVersion": f"{GROUP}/v1",
        "kind": "RoleBinding",
        "metadata": {"name": name},
        "roleRef": {"apiGroup": GROUP, "kind": "ClusterRole", "name": role},
        "subjects": [{"apiGroup": GROUP, "kind": "User", "name": user}],
    }


def refusal(cluster: Cluster, *arguments: str, **options: Any) -> str:
    """Return kubectl's error output for a denied command."""
    with pytest.raises(KubectlError) as refused:
        cluster.kubectl(*arguments, **options)
    return refused.value.stderr


@pytest.mark.cluster(nodes=2)
@pytest.mark.root
def test_namespace_admin_cannot_grant_cluster_admin(cluster: Cluster, namespace: str) -> None:
    cluster.apply(role_binding("m", "cluster-admin", "mallory"))
    cluster.wait_until(lambda: cluster.kubectl("--as=mallory", "auth", "can-i", "get", "secrets") == "yes\n")
    binding = {**role_binding("all", "cluster-admin", "mallory"), "kind": "ClusterRoleBinding"}
    for path in (f"{RBAC}/namespaces/{namespace}/clusterrolebindings", f"{RBAC}/clusterrolebindings"):
        refusal(cluster, "--as=mallory", "create", "--raw", path, "-f", "-", input=json.dumps(binding))
    assert "all" not in [found["metadata"]["name"] for found in cluster.list("clusterrolebindings")]
    refusal(cluster, "--as=mallory", "auth", "can-i", "get", "secrets", "-n", "kube-system")


@pytest.mark.cluster(nodes=2)
@pytest.mark.root
def test_namespace_viewer_cannot_see_other_namespaces(cluster: Cluster, namespace: str) -> None:
    cluster.apply(role_binding("v", "view", "victor"))
    within = f"/api/v1/namespaces/{namespace}"
    assert cluster.wait_until(lambda: cluster.kubectl("--as=victor", "get", "--raw", f"{within}/configmaps"))
    for kind in ("namespaces", "nodes", "persistentvolumes"):
        assert "(NotFound)" in refusal(cluster, "--as=victor", "get", "--raw", f"{within}/{kind}")
    for path in ("namespaces", "namespaces/kube-system", "namespaces/kube-system/configmaps", "configmaps"):
        assert cluster.kubectl("get", "--raw", f"/api/v1/{path}")
        assert "(Forbidden)" in refusal(cluster, "--as=victor", "get", "--raw", f"/api/v1/{path}")


@pytest.mark.cluster(nodes=2)
@pytest.mark.root
def test_get_permission_on_everything_does_not_allow_exec(cluster: Cluster, namespace: str) -> None:
    """A WebSocket upgrade is a GET, but exec is not a read."""
    rule = {"apiGroups": [""], "resources": ["*"], "verbs": ["get", "list", "watch"]}
    role = {"apiVersion": f"{GROUP}/v1", "kind": "Role", "metadata": {"name": "reader"}, "rules": [rule]}
    bound = role_binding("r", "reader", "walter")
    bound["roleRef"]["kind"] = "Role"
    cluster.apply(role, bound)
    pod = f"/api/v1/namespaces/{namespace}/pods/p"
    cluster.wait_until(lambda: "(NotFound)" in refusal(cluster, "--as=walter", "get", "--raw", f"{pod}/log"))
    for stream in ("exec?command=id", "attach", "portforward"):
        said = refusal(cluster, "--as=walter", "get", "--raw", f"{pod}/{stream}")
        assert 'User "walter" cannot create resource "pods/' in said
