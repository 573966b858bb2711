"""Sends the samples' requests to a server, and summarises each response in one line."""

import http.client
import json
import re
import ssl
import tempfile
from pathlib import Path
from typing import Any

from minik8s.apimachinery.meta import Object
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store
from tests.apiserver.upstream.facts import differences
from tests.apiserver.upstream.fields.samples import Sample, Step, resource_of
from tests.apiserver.upstream.questions import JSON, PATCHES, changed

_FLAGS = ("--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16,fd00:96::/112")
_SECONDS = 120.0
_ACCOUNT = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}}
_VARYING = [
    (re.compile(pattern), text)
    for pattern, text in (
        (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "<uid>"),
        (r"(?!2024)\d{4}-\d\d-\d\dT[\d:.]+Z", "<time>"),
        (r"10\.96\.\d+\.\d+|fd00:96::[0-9a-f]*", "<address>"),
        (r'(?<=odePort":) ?3\d{4}', "30000"),
        (r"(?<=kube-api-access-)\w{5}", "<any>"),
        (r"a{64,}", "a..."),
    )
]
_SERVER_METADATA = ("uid", "resourceVersion", "creationTimestamp", "managedFields")
_PART_LENGTH = 240


class Player:
    """Plays samples on one connection. All requests but those that set a sample up are dry runs."""

    def __init__(self, server: ApiServer) -> None:
        context = ssl.create_default_context(cafile=server.pki.ca)
        self._connection = http.client.HTTPSConnection("127.0.0.1", server.port, context=context, timeout=_SECONDS)
        self._base: Object = {}
        """The server's version of the unchanged sample, from which the other responses are told apart."""

    def close(self) -> None:
        self._connection.close()

    def prepare(self, sample: Sample) -> None:
        """Create the sample's namespace, and the objects that admission plugins will look up."""
        metadata = {"name": _namespace(sample), "labels": sample.labels}
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
        needs = [namespace] if resource_of(sample.manifest).namespaced else []
        if sample.manifest["kind"] == "Pod":
            needs.append(_ACCOUNT | {"automountServiceAccountToken": False})
        for manifest in (*needs, *sample.given):
            path = resource_of(manifest).path(_namespace(sample))
            code, _, text = self._send("POST", path, manifest)
            assert code == 201, f"{sample.name}: {text}"
            if "status" in manifest:
                path += f"/{manifest['metadata']['name']}/status"
                self._send("PATCH", path, {"status": manifest["status"]}, PATCHES["merge"])

    def play(self, sample: Sample, step: Step) -> str:
        """Return the summary of the response to one step."""
        try:
            code, warnings, text = self._request(sample, step)
        except http.client.RemoteDisconnected:  # upstream's handler has panicked
            self.close()
            return "no answer"
        facts = [str(code), *sorted({f"warning: {w}" for w in warnings if "in this cluster" not in w})]
        if code >= 300:
            facts += _causes(json.loads(text))
        elif step.verb != "request":
            facts += self._changes(sample, step, json.loads(text))
        else:
            facts += _of_other(text)
        return " | ".join(" ".join(_masked(fact).split())[:_PART_LENGTH] for fact in facts)

    def _request(self, sample: Sample, step: Step) -> tuple[int, list[str], str]:
        collection = resource_of(sample.manifest).path(_namespace(sample))
        one = f"{collection}/{sample.manifest['metadata']['name']}"
        match step.verb:
            case "create":
                return self._send("POST", f"{collection}?dryRun=All", changed(sample.manifest, step.change))
            case "store":
                return self._send("PATCH", f"{one}?fieldManager=chart", sample.manifest, PATCHES["apply"])
            case "apply":
                manifest = changed(sample.manifest, step.change)
                return self._send("PATCH", f"{one}?fieldManager=chart&dryRun=All", manifest, PATCHES["apply"])
            case "set-status":
                return self._send("PATCH", f"{one}/status", {"status": step.change}, PATCHES["merge"])
            case "request":
                method, path, *body = step.change.split(" ", 2)
                return self._send(method, collection + path, json.loads(body[0]) if body else None)
        subresource = "" if step.verb == "update" else f"/{step.verb}"
        return self._send("PUT", f"{one}{subresource}?dryRun=All", changed(self._base, step.change))

    def _changes(self, sample: Sample, step: Step, answer: Object) -> list[str]:
        """Return how the server's object differs from the one that it would be if it stored just what was sent."""
        if step.verb == "create" and not step.change:
            expected = sample.manifest
        elif step.verb == "set-status":
            expected = {**self._base, "status": step.change}
        else:
            try:
                expected = changed(self._base, step.change)
            except LookupError, TypeError, AttributeError:  # the server has dropped what holds the field
                expected = self._base
        if step.verb in ("store", "set-status") or (step.verb == "create" and not step.change):
            self._base = answer
        return list(differences(_comparable(expected), _comparable(answer)))

    def _send(self, method: str, path: str, body: Any, media_type: str = JSON) -> tuple[int, list[str], str]:
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": media_type, "User-Agent": "player"}
        self._connection.request(method, path, None if body is None else json.dumps(body).encode(), headers)
        response = self._connection.getresponse()
        warnings = [header.split(" ", 2)[2][1:-1] for header in response.headers.get_all("Warning") or ()]
        return response.status, warnings, response.read().decode()


def _namespace(sample: Sample) -> str:
    return f"of-{sample.name}"


def _masked(text: str) -> str:
    for pattern, instead in _VARYING:
        text = pattern.sub(instead, text)
    return text


def _comparable(obj: Object) -> Any:
    """Return an object without what varies between runs, and without nulls and empty lists, which mean the same."""
    metadata = {key: value for key, value in obj["metadata"].items() if key not in _SERVER_METADATA}
    return json.loads(_masked(json.dumps({**obj, "metadata": metadata})), object_hook=_without_nulls)


def _without_nulls(obj: Object) -> Object:
    return {key: value for key, value in obj.items() if value is not None and value != []}


def _causes(status: Object) -> list[str]:
    """Return the fields that a validation error names. Its wording changes with each release, and is not compared."""
    if status.get("reason") == "Invalid":
        fields = {cause.get("field", "") for cause in status["details"].get("causes") or ()}
        return sorted({re.sub(r"\[\d+\]", "[]", field) for field in fields})
    if status.get("reason") == "Forbidden":  # several violations come in the order of a Go map
        return sorted(status["message"].partition("forbidden: ")[2].strip("[]").split(", "))
    return []


def _of_other(text: str) -> list[str]:
    body = json.loads(text or "{}")
    if "items" in body:
        return [item["metadata"]["name"] for item in body["items"]]
    metadata = body.get("metadata") or {}
    return [
        json.dumps(metadata[key], sort_keys=True) for key in ("deletionGracePeriodSeconds", "labels") if key in metadata
    ]


def play(
    samples: list[Sample], server_type: type[ApiServer] = ApiServer, store_kind: str = "etcd_raft", *flags: str
) -> dict[str, str]:
    """Start a server on an empty store. Return the summary of each response, by the request's name."""
    with tempfile.TemporaryDirectory(prefix="mk8s-fields-") as name:
        folder = Path(name)
        store = Store(folder / "store", store_kind)
        server = server_type(folder, store, Pki(folder / "pki"), *_FLAGS, *flags)
        player = Player(server)
        try:
            store.start()
            server.start()
            for sample in samples:  # all first, so that the plugins' caches have them in time
                player.prepare(sample)
            return {f"{s.name}: {step.name}": player.play(s, step) for s in samples for step in s.steps}
        finally:
            player.close()
            server.stop()
            store.stop()
