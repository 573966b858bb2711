"""Generates scripts of TokenRequests, whose steps are those of :mod:`.api_calls`."""

from random import Random

from tests.comparisons.api_calls import AUDIENCE, CORE, Choices, call, drawn, posted
from tests.comparisons.comparison import Script, Step

_STEPS = 12
_POD: Choices = {
    "containers": [[{"name": "c", "image": "i"}]],
    "serviceAccountName": ["a", "a", "b", None],
    "nodeName": ["RUN-a", "RUN-b", None],
}
_SPEC: Choices = {
    "audiences": [None, [], ["a"], ["b", "a"], [AUDIENCE], [AUDIENCE, "a"]],
    # A pod's token of 3607 seconds is valid for longer.
    "expirationSeconds": [None, 600, 3607, 3607, 3607, 86400, 1 << 32, (1 << 32) + 1, 599, 0, -1],
}
_METADATA: Choices = {
    "name": [None, "a", "b"],
    "namespace": [None, "RUN", "default"],
    "uid": [None, "CURRENT", "1"],
    "labels": [None, {"a": "b"}],
}


def generate(random: Random) -> Script:
    objects = [
        (f"{CORE}/serviceaccounts", "a", {}),
        (f"{CORE}/pods", "a", {"spec": drawn(random, _POD, 0.6)}),
        (f"{CORE}/secrets", "a", {}),
        ("/api/v1/nodes", "RUN-a", {}),
    ]
    script = [call("POST", path, body=body | {"metadata": {"name": name}}) for path, name, body in objects]
    return script + [_request(random) for _ in range(_STEPS)]


def _request(random: Random) -> Step:
    spec = drawn(random, _SPEC, 0.6)
    if random.random() < 0.75:
        kind = random.choice(("Pod", "Pod", "Secret", "Node"))
        reference: Choices = {
            "apiVersion": ["v1", None, "v2", "apps/v1", "a/b/c"],
            "kind": [kind, "ConfigMap", "pod", None],
            "name": ["RUN-a" if kind == "Node" else "a", "b", "a/b", None],
            "uid": [random.choice((None, "CURRENT")), "1"],
        }
        spec["boundObjectRef"] = {} if random.random() < 0.03 else drawn(random, reference, 0.15)
    body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": spec}
    path = f"{CORE}/serviceaccounts/{'b' if random.random() < 0.05 else 'a'}/token"
    return posted(random, path, body | {"metadata": drawn(random, _METADATA, 0.15)})
