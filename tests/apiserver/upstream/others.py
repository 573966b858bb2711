"""Requests that belong to no single kind: paths, users, reviews, and kind-specific subresources."""

from collections.abc import Iterator
from typing import Any

from tests.apiserver.upstream.questions import PATCHES, Question

PLAIN = "Bearer plain-token"
"""Yield the requests of a user without any permissions."""
_SPACE = "/api/v1/namespaces/ask-others"


def paths() -> Iterator[Question]:
    for path in (
        "/", "/api", "/api/", "/apis", "/api/v1", "/api/v9", "/apis/apps", "/apis/apps/v1", "/apis/apps/v9", "/apis/nope",
        "/apis/nope/v1", "/nope",
        "/apis/nope/v1/things", "/apis/apps/v9/deployments", "/apis/apps/v1/nope", "/apis/apps/v1/namespaces/default/nope",
        "/api/v1/nope",
        "/api/v1/namespaces/default/nodes", "/api/v1/namespaces/default/pods/a/b/c", "/api/v1/pods/a", "/api/v1/namespaces/default/pods/",
        "/healthz", "/livez", "/healthz/nope", "/healthz/ping", "/openapi", "/openapi/v9", "/api/v1/namespaces/no%2Fpe",
        "/api/v1/namespaces/%20",
    ):  # fmt: skip
        yield Question("paths", f"GET {path}", "GET", path)
    for method, path in (
        ("POST", "/api"), ("POST", "/healthz"), ("DELETE", "/version"), ("POST", "/apis/apps/v1/deployments"),
        ("DELETE", "/api/v1/pods/a"),
        ("POST", "/nope"), ("PUT", "/api/v1/namespaces/default/pods"), ("PATCH", "/api/v1/pods"),
    ):  # fmt: skip
        yield Question("paths", f"{method} {path}", method, path, {} if method != "DELETE" else None)


def users() -> Iterator[Question]:
    one, many = f"{_SPACE}/pods/p", f"{_SPACE}/pods"
    for who, header in {
        "nobody": "",
        "a wrong token": "Bearer x",
        "a password": "Basic YTpi",
        "an empty token": "Bearer ",
        "rubbish": "x",
    }.items():
        for path in (many, "/healthz", "/metrics"):
            yield Question("users", f"{who} asks for {path}", "GET", path, headers={"Authorization": header})
    merge = {"Content-Type": PATCHES["merge"]}
    for what, method, path, body, headers in (
        ("get", "GET", one, None, {}), ("list", "GET", many, None, {}), ("watch", "GET", f"{many}?watch=1", None, {}),
        ("create", "POST", many, {}, {}),
        ("update", "PUT", one, {}, {}), ("patch", "PATCH", one, {}, merge), ("delete", "DELETE", one, None, {}),
        ("delete all", "DELETE", many, None, {}),
        ("list everywhere", "GET", "/api/v1/pods", None, {}), ("get a node", "GET", "/api/v1/nodes/n", None, {}),
        ("list deployments", "GET", "/apis/apps/v1/deployments", None, {}),
        ("read a log", "GET", f"{one}/log", None, {}), ("run a command", "POST", f"{one}/exec?command=a", None, {}),
        ("get what is not served", "GET", "/apis/nope/v1/things/a", None, {}),
        ("get a namespace", "GET", _SPACE, None, {}), ("post to the metrics", "POST", "/metrics", {}, {}),
        ("be another", "GET", many, None, {"Impersonate-User": "ann"}),
        ("be in a group", "GET", many, None, {"Impersonate-User": "plain", "Impersonate-Group": "g"}),
        ("be an account", "GET", many, None, {"Impersonate-User": "system:serviceaccount:default:bot"}),
    ):  # fmt: skip
        yield Question(
            "users", f"one without rights wants to {what}", method, path, body, {"Authorization": PLAIN, **headers}
        )
    for name, headers in {
        "as another": {"Impersonate-User": "ann"}, "as a group alone": {"Impersonate-Group": "g"},
        "as an account": {"Impersonate-User": "system:serviceaccount:default:bot"},
        "with something extra": {"Impersonate-User": "ann", "Impersonate-Extra-A": "b"},
    }.items():  # fmt: skip
        yield Question("users", f"an admin asks {name}", "GET", many, None, headers)


def reviews() -> Iterator[Question]:
    access, pods, path_a = (
        "/apis/authorization.k8s.io/v1",
        {"verb": "get", "resource": "pods"},
        {"path": "/a", "verb": "get"},
    )
    local = f"{access}/namespaces/default/localsubjectaccessreviews"
    for name, path, spec in (
        ("may I", f"{access}/selfsubjectaccessreviews", {"resourceAttributes": pods}),
        ("may I nothing", f"{access}/selfsubjectaccessreviews", {}),
        ("may I both", f"{access}/selfsubjectaccessreviews", {"resourceAttributes": pods, "nonResourceAttributes": path_a}),
        ("may ann", f"{access}/subjectaccessreviews", {"user": "ann", "resourceAttributes": pods}),
        ("may nobody", f"{access}/subjectaccessreviews", {"resourceAttributes": pods}),
        ("may a group", f"{access}/subjectaccessreviews", {"groups": ["system:masters"], "nonResourceAttributes": path_a}),
        ("may ann here", local, {"user": "ann", "resourceAttributes": {**pods, "namespace": "default"}}),
        ("may ann elsewhere", local, {"user": "ann", "resourceAttributes": {**pods, "namespace": "x"}}),
        ("which rules without a namespace", f"{access}/selfsubjectrulesreviews", {}),
        ("whose token is none", "/apis/authentication.k8s.io/v1/tokenreviews", {}),
        ("whose token is wrong", "/apis/authentication.k8s.io/v1/tokenreviews", {"token": "x"}),
        ("whose token is plain", "/apis/authentication.k8s.io/v1/tokenreviews", {"token": "plain-token"}),
        ("whose token is for others", "/apis/authentication.k8s.io/v1/tokenreviews", {"token": "plain-token", "audiences": ["others"]}),
    ):  # fmt: skip
        yield Question("reviews", name, "POST", path, {"spec": spec})
    yield Question("reviews", "list what is never stored", "GET", f"{access}/subjectaccessreviews")


def subresources() -> Iterator[Question]:
    def ask(name: str, method: str, path: str, body: Any = None, **headers: str) -> Question:
        return Question("subresources", name, method, path, body, {k.replace("_", "-"): v for k, v in headers.items()})

    pod = f"{_SPACE}/pods/p"
    yield ask("namespace", "POST", "/api/v1/namespaces", {"metadata": {"name": "ask-others"}})
    yield ask(
        "a pod that no node has",
        "POST",
        f"{_SPACE}/pods",
        {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}, {"name": "d", "image": "i"}]}},
    )
    for path in (
        "log", "log?container=c", "log?container=x", "log?tailLines=-1", "log?tailLines=x", "log?sinceSeconds=0", "log?sinceTime=x",
        "log?follow=x", "log?limitBytes=0", "exec", "exec?command=a", "exec?command=a&container=c", "exec?command=a&container=x",
        "attach", "attach?container=c&stdout=true", "portforward", "proxy/", "binding", "eviction",
    ):  # fmt: skip
        yield ask(f"get pod/{path}", "GET", f"{pod}/{path}")
    yield ask("read the log of none", "GET", f"{_SPACE}/pods/none/log")
    yield ask(
        "bind none", "POST", f"{_SPACE}/pods/none/binding", {"metadata": {"name": "none"}, "target": {"name": "n"}}
    )
    yield ask("bind to nothing", "POST", f"{pod}/binding", {"metadata": {"name": "p"}, "target": {}})
    yield ask(
        "bind to another kind",
        "POST",
        f"{pod}/binding",
        {"metadata": {"name": "p"}, "target": {"kind": "Pod", "name": "n"}},
    )
    yield ask("bind by another name", "POST", f"{pod}/binding", {"metadata": {"name": "q"}, "target": {"name": "n"}})
    yield ask("bind", "POST", f"{pod}/binding", {"metadata": {"name": "p"}, "target": {"name": "n"}})
    yield ask("bind again", "POST", f"{pod}/binding", {"metadata": {"name": "p"}, "target": {"name": "n"}})
    for path in ("log?container=c", "exec?command=a&container=c", "proxy/"):
        yield ask(f"get pod/{path}, on a node that is not there", "GET", f"{pod}/{path}")
    for name, status in {
        "status": {"phase": "Running"}, "a status that is none": {"phase": 5},
        "conditions": {"conditions": [{"type": "Ready", "status": "True"}]},
    }.items():  # fmt: skip
        yield ask(f"patch {name}", "PATCH", f"{pod}/status", {"status": status}, Content_Type=PATCHES["strategic"])
    yield ask(
        "add a container that is none",
        "PATCH",
        f"{pod}/ephemeralcontainers",
        {"spec": {"ephemeralContainers": [{"name": "c", "image": "i"}]}},
        Content_Type=PATCHES["strategic"],
    )
    yield ask("delete softly", "DELETE", f"{pod}?gracePeriodSeconds=5")
    yield ask("delete softly again", "DELETE", pod)
    yield ask("delete at once", "DELETE", f"{pod}?gracePeriodSeconds=0")
    yield ask("finalize none", "PUT", "/api/v1/namespaces/none/finalize", {"metadata": {"name": "none"}})
    yield ask(
        "finalize",
        "PUT",
        f"{_SPACE}/finalize",
        {"metadata": {"name": "ask-others"}, "spec": {"finalizers": ["kubernetes"]}},
    )
    yield ask("a proxy to no node", "GET", "/api/v1/nodes/none/proxy/")
    yield ask("a proxy to no service", "GET", f"{_SPACE}/services/none/proxy/")
    yield ask("a service", "POST", f"{_SPACE}/services", {"metadata": {"name": "s"}, "spec": {"ports": [{"port": 80}]}})
    yield ask("a proxy to a service without endpoints", "GET", f"{_SPACE}/services/s/proxy/")
    yield ask("a proxy to a port that is none", "GET", f"{_SPACE}/services/s:x/proxy/")
    yield ask("an account", "POST", f"{_SPACE}/serviceaccounts", {"metadata": {"name": "bot"}})
    for name, spec in {
        "little time": {"expirationSeconds": 5},
        "a pod that is none": {"boundObjectRef": {"kind": "Pod", "apiVersion": "v1", "name": "none"}},
        "another kind": {"boundObjectRef": {"kind": "X", "apiVersion": "v1", "name": "x"}},
    }.items():
        yield ask(f"a token for {name}", "POST", f"{_SPACE}/serviceaccounts/bot/token", {"spec": spec})
    yield ask("a token of none", "POST", f"{_SPACE}/serviceaccounts/none/token", {"spec": {}})


def others() -> Iterator[Question]:
    yield from paths()
    yield from subresources()
    yield from users()
    yield from reviews()
