"""Generates and plays scripts of reviews, bindings and connect subresources: requests that no edit of a kind makes.

A step has the verb ``call``, a ``method`` and a ``path``, and may have a ``body``, a ``query``, ``headers``, ``send``
and ``accept``. In all of them ``RUN`` stands for the name of the run, and ``TOKEN`` for a service account's token.
In a TokenRequest, the UID ``CURRENT`` stands for that of the object which it belongs to.

No pod, node or Endpoints here has an address, so neither server has anything to dial.
"""

import base64
from random import Random
from typing import Any

import orjson

from minik8s.apimachinery.meta import Object
from tests.comparisons import api_wire
from tests.comparisons.api_client import DEADLINE_SECONDS, Client
from tests.comparisons.api_transcript import Transcript
from tests.comparisons.comparison import Listed, Script, Step
from tests.waiting import eventually_async

LISTED = [
    Listed(
        "an invalid Binding gets 400 here, not 500",
        r'^call (?:400|500) (.*\n(?:call/.*\n)*?)call/code=.*\n(call/kind=.*\ncall/message="\[?target\..*\n(?:call/metadata.*\n)?)'
        r"(?:call/reason=.*\n)?",
        r"call \1\2",
    ),
]
_STEPS = 12
CORE = "/api/v1/namespaces/RUN"
AUDIENCE = "https://kubernetes.default.svc.cluster.local"
_RBAC = "rbac.authorization.k8s.io"
_AUTHORIZATION = "authorization.k8s.io/v1"
_AUTHENTICATION = "authentication.k8s.io/v1"
_RULES = [
    {"verbs": ["get", "list"], "apiGroups": [""], "resources": ["pods", "pods/log"]},
    {"verbs": ["*"], "apiGroups": ["apps"], "resources": ["deployments", "*/scale"], "resourceNames": ["a"]},
]
_SUBJECTS = [
    {"kind": "User", "name": "RUN-user"},
    {"kind": "Group", "name": "RUN-group"},
    {"kind": "ServiceAccount", "name": "robot"},
]
_ROBOT = "system:serviceaccount:RUN:robot"
_CALLERS = [
    {},
    {"Authorization": "Bearer TOKEN"},
    {"Impersonate-User": "RUN-user"},
    {"Impersonate-User": _ROBOT},
    {"Impersonate-User": "RUN-other", "Impersonate-Group": "RUN-group", "Impersonate-Uid": "7"},
    {"Impersonate-User": "RUN-other", "Impersonate-Extra-Scope": "view"},
]

#: For each field its values, of which the first is the usual one. None leaves the field out.
Choices = dict[str, list[Any]]
_IN = {"key": "a", "operator": "In", "values": ["b"]}
_SELECTORS = [
    None,
    {"rawSelector": "a=b"},
    {"rawSelector": "a b"},
    {"requirements": [_IN]},
    {"requirements": [_IN], "rawSelector": "a=b"},
    {"requirements": [_IN | {"values": []}]},
    {"requirements": [_IN | {"operator": "Exists"}]},
    {"requirements": [_IN | {"operator": "Near"}]},
    {"requirements": [_IN | {"key": ""}]},
    {},
]
_RESOURCE_ATTRIBUTES: Choices = {
    "namespace": ["RUN", "default", None],
    "verb": ["get", "list", "delete", "*", None],
    "group": [None, "apps", "*"],
    "version": [None, "v1"],
    "resource": ["pods", "deployments", "*"],
    "subresource": [None, "log", "scale"],
    "name": [None, "a"],
    "fieldSelector": _SELECTORS,
    "labelSelector": _SELECTORS,
}
_PATH_ATTRIBUTES: Choices = {"path": ["/apis", "/apis/apps", "/metrics", None], "verb": ["get", "post", None]}
_SUBJECT: Choices = {
    "user": ["RUN-user", "RUN-other", _ROBOT, None],
    "groups": [None, ["RUN-group"], ["system:authenticated"], ["system:masters"]],
    "uid": [None, "7"],
    "extra": [None, {"scope": ["view"]}],
}
_TOKEN: Choices = {
    "token": ["TOKEN", "plain-token", "unknown", None],
    "audiences": [None, ["a"], ["b"], ["b", "a"], [AUDIENCE]],
}
_REVIEW: Choices = {
    "metadata": [None, {}, {"name": "a"}, {"namespace": "RUN"}, {"labels": {"a": "b"}}],
    "status": [None, {}],
    "unknown": [None, 1],
}
_CREATE_OPTIONS: Choices = {
    "dryRun": [None, "All", "Some"],
    "fieldManager": [None, "ann"],
    "fieldValidation": [None, "Strict", "Ignore"],
    "pretty": [None, True],
}
_BINDING: Choices = {
    "target": [{"name": "RUN-a"}, {"kind": "Node", "name": "RUN-b"}, {"kind": "Pod", "name": "a"}, {}],
}
#: A listed difference: upstream 1.34 does not copy labels to the pod.
_BINDING_METADATA: Choices = {
    "name": ["a", "b", None],
    "uid": [None, "1"],
    "resourceVersion": [None, "1"],
    "annotations": [None, {"note": "1"}],
}

_CONTAINER = {"name": "c", "image": "i"}
_POD_SPECS: Choices = {
    "containers": [[_CONTAINER], [_CONTAINER, _CONTAINER | {"name": "d", "ports": [{"containerPort": 80}]}]],
    "initContainers": [None, [_CONTAINER | {"name": "init"}]],
    "nodeName": [None, "RUN-a", "RUN-a", "RUN-b"],
}
_FLAG = [None, True, False]
_CONTAINERS = [None, "c", "d", "init", "other"]
_STREAMS: Choices = {"container": _CONTAINERS, "stdin": _FLAG, "stdout": [True, None], "stderr": _FLAG, "tty": _FLAG}
_CONNECT_OPTIONS: dict[str, Choices] = {
    "pods/log": {
        "container": _CONTAINERS,
        "follow": _FLAG,
        "previous": _FLAG,
        "timestamps": _FLAG,
        "insecureSkipTLSVerifyBackend": _FLAG,
        "tailLines": [None, 0, 5, -1, "x"],
        "limitBytes": [None, 0, 5],
        "sinceSeconds": [None, 0, 5],
        "sinceTime": [None, "2020-01-01T00:00:00Z", "x"],
    },
    "pods/exec": _STREAMS | {"command": ["true", None]},
    "pods/attach": _STREAMS,
    "pods/portforward": {"ports": [None, "80", "80,81", "0", "x", "65536"]},
    "pods/proxy": {"path": [None, "x"]},
    "services/proxy": {"path": [None, "x"]},
    "nodes/proxy": {"path": [None, "x"]},
}
_PROXIED = ["{}", "{}", "{}:80", "{}:81", "{}:web", "https:{}:80", "http:{}:", "ftp:{}:80", "{}:1:2:3"]
_UPGRADES = [{}, {}, {"Connection": "Upgrade", "Upgrade": "SPDY/3.1"}, api_wire.WEBSOCKET]


def reviews(random: Random) -> Script:
    return [_review(random) for _ in range(_STEPS)]


def connections(random: Random) -> Script:
    ports = [{"name": "web", "port": 80}]
    objects = [
        (f"{CORE}/pods", "a", {"spec": drawn(random, _POD_SPECS, 0.6)}),
        (f"{CORE}/services", "a", {"spec": {"clusterIP": "None", "ports": ports}}),
        (f"{CORE}/endpoints", "a", {}),
        ("/api/v1/nodes", "RUN-a", {}),
    ]
    script = [call("POST", path, body=body | {"metadata": {"name": name}}) for path, name, body in objects]
    script = [step for step in script if random.random() < 0.85]
    script += [_binding(random) if random.random() < 0.15 else _connection(random) for _ in range(_STEPS)]
    return [*script, call("GET", f"{CORE}/pods")]


def call(method: str, path: str, **more: Any) -> Step:
    given = {key: value for key, value in more.items() if value and value != "json"}
    return {"kind": "pods", "verb": "call", "method": method, "path": path, **given}


def drawn(random: Random, choices: Choices, unusual: float) -> Object:
    chosen = {key: random.choice(values) if random.random() < unusual else values[0] for key, values in choices.items()}
    return {key: value for key, value in chosen.items() if value is not None}


def posted(random: Random, path: str, body: Object, **more: Any) -> Step:
    send, accept = random.choices(("json", "json", "yaml", "protobuf"), k=2)
    query = drawn(random, _CREATE_OPTIONS, 0.15)
    return call("POST", path, body=body, query=query, send=send, accept=accept, **more)


def _attributes(random: Random) -> Object:
    both = {
        "resourceAttributes": drawn(random, _RESOURCE_ATTRIBUTES, 0.25),
        "nonResourceAttributes": drawn(random, _PATH_ATTRIBUTES, 0.5),
    }
    keys = random.choices((list(both)[:1], list(both)[1:], list(both), []), (12, 4, 1, 1))[0]
    return {key: both[key] for key in keys}


def _review(random: Random) -> Step:
    access = _attributes(random) | drawn(random, _SUBJECT, 0.4)
    version, kind, spec = random.choice([
        (_AUTHENTICATION, "TokenReview", drawn(random, _TOKEN, 0.6)),
        (_AUTHENTICATION, "SelfSubjectReview", None),
        (_AUTHORIZATION, "SubjectAccessReview", access),
        (_AUTHORIZATION, "LocalSubjectAccessReview", access),
        (_AUTHORIZATION, "SelfSubjectAccessReview", _attributes(random)),
        (_AUTHORIZATION, "SelfSubjectRulesReview", drawn(random, {"namespace": ["RUN", "default", None]}, 0.4)),
    ])  # fmt: skip
    path = f"/apis/{version}{'/namespaces/RUN' * kind.startswith('Local')}/{kind.lower()}s"
    if random.random() < 0.04:
        return call(random.choice(("GET", "DELETE")), path)
    body = {"apiVersion": version, "kind": kind} | ({} if spec is None else {"spec": spec})
    caller = random.choice(_CALLERS) if kind.startswith("Self") or random.random() < 0.1 else {}
    return posted(random, path, body | drawn(random, _REVIEW, 0.15), headers=caller)


def _binding(random: Random) -> Step:
    body = {"apiVersion": "v1", "kind": "Binding", "metadata": drawn(random, _BINDING_METADATA, 0.25)}
    path = random.choice((f"{CORE}/bindings", f"{CORE}/pods/a/binding"))
    return posted(random, path, body | drawn(random, _BINDING, 0.3))


def _connection(random: Random) -> Step:
    resource = random.choice([*_CONNECT_OPTIONS, "pods/log"])
    plural, subresource = resource.split("/")
    name = random.choice("aaaaab")
    methods = ["GET"] * 4 + ["POST"] * (1 if subresource == "log" else 4) + ["PUT"]
    if subresource == "proxy":
        name = random.choice(_PROXIED).format(f"RUN-{name}" if plural == "nodes" else name)
        subresource += random.choice(("", "/", "/x/y"))
        methods += ["PATCH", "DELETE", "HEAD", "OPTIONS"]
    path = f"{'/api/v1' if plural == 'nodes' else CORE}/{plural}/{name}/{subresource}"
    query = drawn(random, _CONNECT_OPTIONS[resource], 0.25)
    # The log of an unscheduled pod is empty, which a WebSocket would show only after its upgrade.
    headers = {} if subresource == "log" else random.choice(_UPGRADES)
    return call(random.choice(methods), path, query=query, headers=headers)


def _comparable_rules(rules: list[Object]) -> list[str]:
    """Sort rules, because upstream visits bindings in the order of a Go map. Drop those of listed differences."""
    texts = sorted(orjson.dumps(rule, option=orjson.OPT_SORT_KEYS).decode().replace('"', "'") for rule in rules)
    return [text for text in texts if "/dashboard/" not in text and "clustertrustbundles" not in text]


class CallPlayer:
    """Plays calls in the namespace ``run``, which must exist."""

    def __init__(self, client: Client, transcript: Transcript, run: str) -> None:
        self._client = client
        self._transcript = transcript
        self._run = run
        self._token = ""

    async def play(self, step: Step) -> None:
        if step["path"].endswith("reviews") and not self._token:
            await self._create_subjects()
        step = self._filled(step)
        is_token_request = step["path"].endswith("/token")
        if is_token_request:
            await self._fill_uids(step)
        response = await self._client.send(
            step["method"],
            step["path"],
            step.get("body"),
            form=step.get("send", "json"),
            query=step.get("query"),
            accept=api_wire.MEDIA_TYPES[step.get("accept", "json")],
            headers=step.get("headers"),
        )
        if response.body.get("kind") == "SelfSubjectRulesReview":
            for field in ("resourceRules", "nonResourceRules"):
                response.body["status"][field] = _comparable_rules(response.body["status"].get(field) or [])
        response.record("post" if is_token_request else "call", self._transcript)
        if is_token_request and response.status == 201:
            await self._record_token(response.body)

    async def _fill_uids(self, step: Step) -> None:
        reference = step["body"]["spec"].get("boundObjectRef", {})
        kind = reference.get("kind", "Pod").lower()
        bound = f"/api/v1/nodes/{self._run}-a" if kind == "node" else self._filled(f"{CORE}/{kind}s/a")
        for holder, path in (
            (step["body"].get("metadata", {}), step["path"].removesuffix("/token")),
            (reference, bound),
        ):
            if holder.get("uid") == "CURRENT":
                holder["uid"] = (await self._client.send("GET", path)).body["metadata"].get("uid", "1")

    async def _record_token(self, issued: Object) -> None:
        """Record a token's claims, with times as seconds since its issue, and whom a TokenReview takes it for."""
        token = issued["status"]["token"]
        claims = orjson.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        for holder, key in ((claims, "exp"), (claims, "nbf"), (claims["kubernetes.io"], "warnafter"), (claims, "iat")):
            if key in holder:
                holder[key] -= claims["iat"]
        self._transcript.add("claims", claims)
        spec = {"token": token, "audiences": issued["spec"]["audiences"]}
        review = await self._client.must("POST", f"/apis/{_AUTHENTICATION}/tokenreviews", {"spec": spec})
        self._transcript.add("review", review["status"])

    def _filled(self, value: Any) -> Any:
        return orjson.loads(orjson.dumps(value).decode().replace("RUN", self._run).replace("TOKEN", self._token))

    async def _post(self, path: str, body: Object) -> Object:
        return await self._client.must("POST", self._filled(path), self._filled(body))

    async def _create_subjects(self) -> None:
        """Create a service account with a token, and a role for the subjects. Wait until the authorizer knows it."""
        named = {"metadata": {"name": "robot"}}
        rbac = f"/apis/{_RBAC}/v1/namespaces/RUN"
        await self._post(f"{CORE}/serviceaccounts", named)
        await self._post(f"{rbac}/roles", named | {"rules": _RULES})
        role = {"apiGroup": _RBAC, "kind": "Role", "name": "robot"}
        await self._post(f"{rbac}/rolebindings", named | {"roleRef": role, "subjects": _SUBJECTS})
        audiences = ["a", AUDIENCE]
        issued = await self._post(f"{CORE}/serviceaccounts/robot/token", {"spec": {"audiences": audiences}})
        self._token = issued["status"]["token"]
        spec = {"user": "RUN-user", "resourceAttributes": {"namespace": "RUN", "verb": "get", "resource": "pods"}}
        path = f"/apis/{_AUTHORIZATION}/subjectaccessreviews"

        async def is_allowed() -> bool:
            return (await self._post(path, {"spec": spec}))["status"]["allowed"]

        await eventually_async(is_allowed, "the binding has taken effect", DEADLINE_SECONDS)
