"""Admission policies: both API servers accept the same ones, and then decide and mutate requests alike.

``--manifests`` names a folder with one folder for each case. The objects in its ``setup/`` are applied: CRDs,
parameters, policies and bindings. Those in ``requests/`` are then created as dry runs. A label keeps each policy to the
requests of its run. Upstream's controller manager runs for the policies' ``typeChecking``.
"""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from pathlib import Path

from minik8s.apimachinery import resources
from minik8s.apimachinery.meta import Object
from tests.apiserver.harness import TOKEN, Process
from tests.comparisons.api_client import POLL_SECONDS, Client, Response
from tests.comparisons.api_differences import LISTED
from tests.comparisons.api_transcript import Transcript
from tests.comparisons.apiserver import ApiComparison
from tests.comparisons.comparison import Comparison, Difference, Listed, Script, Targets
from tests.comparisons.operators import documents

_GROUP = "admissionregistration.k8s.io"
_LABEL = "comparison"
_DRY_RUN = {"dryRun": "All"}
#: Upstream's answers until it has discovered a new CRD, which it does every 30 s.
_UNDISCOVERED = ("failed to find resource referenced by paramKind", "not yet synced", "There can be a delay")
#: A listed difference: upstream's type checker lacks quantities, and the authorizer's fields.
_FALSE_WARNING = re.compile(
    r"(?m)^(.* warns: ).*(undefined field '(limits|requests|overhead|sizeLimit|hard|capacity)'|failed resolution of)"
)


class _Servers(ApiComparison):
    real_flags = ("--feature-gates=MutatingAdmissionPolicy=true", f"--runtime-config={_GROUP}/v1beta1=true")


async def _until(send: Callable[[], Awaitable[Response]], is_done: Callable[[Response], object]) -> Response:
    async with asyncio.timeout(600):
        while not is_done(response := await send()):
            await asyncio.sleep(POLL_SECONDS)
    return response


def _marker(name: str, sort: str) -> list[Object]:
    """Return a policy and its binding that change or warn of the ConfigMap ``name``, once they are in effect."""
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}
    policy: Object = {
        "matchConstraints": {"resourceRules": [rule], "objectSelector": {"matchLabels": {"marker": name}}}
    }
    binding: Object = {"policyName": name}
    if sort == "Validating":
        policy["validations"] = [{"expression": "false"}]
        binding["validationActions"] = ["Warn"]
    else:
        mutation = {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": "Object{immutable: true}"}}
        policy |= {"mutations": [mutation], "reinvocationPolicy": "Never"}
    return [
        {"apiVersion": f"{_GROUP}/v1", "kind": f"{sort}Admission{kind}", "metadata": {"name": name}, "spec": spec}
        for kind, spec in (("Policy", policy), ("PolicyBinding", binding))
    ]


class _Player:
    """Plays one case on one server, which serves mutating policies in ``mutating_version``."""

    def __init__(self, client: Client, mutating_version: str, run: str) -> None:
        self._client = client
        self._mutating_version = mutating_version
        self._run = run
        self._crds: dict[tuple[str, str], Object] = {}
        self._configuration: list[str] = []
        """The paths of the policies and bindings."""
        self.transcript = Transcript(run)

    async def play(self, script: Script) -> None:
        await self._client.must("POST", "/api/v1/namespaces", {"metadata": {"name": self._run}})
        try:
            for step in script:
                if step["verb"] == "apply":
                    await self._set_up(json.loads(json.dumps(step["object"])))
            await self._wait_for_policies()
            for number, step in enumerate(script):
                if step["verb"] == "create":
                    await self._request(f"request {number}", step["object"])
        finally:
            for path in self._configuration:
                await self._client.send("DELETE", path)

    def _collection(self, obj: Object) -> str | None:
        group, _, version = obj["apiVersion"].rpartition("/")
        if crd := self._crds.get((group, obj["kind"])):
            plural, is_namespaced = crd["names"]["plural"], crd["scope"] == "Namespaced"
        elif row := resources.by_kind(f"{group}/v1" if group == _GROUP else obj["apiVersion"], obj["kind"]):
            plural, is_namespaced = row.plural, row.namespaced
        else:
            return None
        scope = f"namespaces/{self._run}/" if is_namespaced else ""
        return f"/apis/{group}/{version}/{scope}{plural}" if group else f"/api/{version}/{scope}{plural}"

    async def _apply(self, obj: Object) -> tuple[str, Response]:
        if obj["kind"].startswith("MutatingAdmissionPolicy"):
            obj["apiVersion"] = f"{_GROUP}/{self._mutating_version}"
        obj["metadata"].pop("namespace", None)
        path = f"{self._collection(obj)}/{obj['metadata']['name']}"
        if obj["apiVersion"].startswith(_GROUP):
            self._configuration.append(path)
        query = {"fieldManager": "installer", "force": True}
        return path, await self._client.send("PATCH", path, obj, media_type="application/apply-patch+yaml", query=query)

    async def _set_up(self, obj: Object) -> None:
        label = f"{obj['kind']} {obj['metadata']['name']}"
        if obj["apiVersion"].startswith(_GROUP):
            self._confine(obj)
        path, response = await self._apply(obj)
        if response.status >= 300:
            response.record(label, self.transcript)
        elif obj["kind"] == "CustomResourceDefinition":
            self._crds[obj["spec"]["group"], obj["spec"]["names"]["kind"]] = obj["spec"]
            await _until(lambda: self._client.send("GET", path), lambda got: "InitialNamesAccepted" in str(got.body))
        elif obj["kind"] == "ValidatingAdmissionPolicy":
            checked = await _until(lambda: self._client.send("GET", path), lambda got: got.body.get("status"))
            for warning in checked.body["status"]["typeChecking"].get("expressionWarnings", ()):
                self.transcript.note(f"{label} {warning['fieldRef']} warns: {json.dumps(warning['warning'])}")

    def _confine(self, obj: Object) -> None:
        """Give a policy or binding the names of this run, and let a policy match only its requests."""
        obj["metadata"]["name"] += f".{self._run}"
        spec = obj["spec"]
        if "policyName" in spec:
            spec["policyName"] += f".{self._run}"
        else:
            selector = spec.setdefault("matchConstraints", {}).setdefault("objectSelector", {})
            selector.setdefault("matchLabels", {})[_LABEL] = self._run

    async def _wait_for_policies(self) -> None:
        for obj in (*_marker(self._run, "Validating"), *_marker(self._run, "Mutating")):
            _, response = await self._apply(obj)
            assert response.status == 201, response
        path = f"/api/v1/namespaces/{self._run}/configmaps"
        marked = {"metadata": {"name": "marker", "labels": {"marker": self._run}}}
        await _until(
            lambda: self._client.send("POST", path, marked, query=_DRY_RUN),
            lambda got: got.warnings and got.body.get("immutable"),
        )

    async def _request(self, label: str, obj: Object) -> None:
        if (path := self._collection(obj)) is None:
            return
        metadata = {key: value for key, value in (obj.get("metadata") or {}).items() if key != "namespace"}
        metadata["labels"] = (metadata.get("labels") or {}) | {_LABEL: self._run}
        response = await _until(
            lambda: self._client.send("POST", path, obj | {"metadata": metadata}, query=_DRY_RUN),
            lambda got: not (self._crds and any(text in str(got.body.get("message")) for text in _UNDISCOVERED)),
        )
        response.body.get("metadata", {}).pop("managedFields", None)
        response.record(label, self.transcript)


class PolicyComparison(Comparison):
    parallel = 8
    shrink_runs = 0
    listed = (
        *LISTED,
        Listed("what this cluster lacks is warned of", r"^request \d+ warning .*in this cluster.*\n"),
        Listed("upstream names an object's type after the time", r"(?<=[a-z])\d{6,9}\b"),
    )

    def load(self, folder: Path) -> Iterator[tuple[str, Script]]:
        for case in sorted(filter(Path.is_dir, folder.iterdir())):
            parts = (("apply", case / "setup"), ("create", case / "requests"))
            yield case.name, [{"verb": verb, "object": obj} for verb, part in parts for obj in documents(part)]

    @asynccontextmanager
    async def targets(self, real: Path, folder: Path) -> AsyncIterator[Targets]:
        async with _Servers().targets(real, folder) as sessions:
            cluster = {"server": str(sessions.real._base_url), "insecure-skip-tls-verify": True}
            kubeconfig = {
                "clusters": [{"name": "real", "cluster": cluster}], "users": [{"name": "real", "user": {"token": TOKEN}}],
                "contexts": [{"name": "real", "context": {"cluster": "real", "user": "real"}}], "current-context": "real",
            }  # fmt: skip
            (folder / "kubeconfig").write_text(json.dumps(kubeconfig))
            command = [
                str(real / "kube-controller-manager"), f"--kubeconfig={folder / 'kubeconfig'}", "--secure-port=0",
                "--leader-elect=false", "--controllers=validatingadmissionpolicy-status-controller",
            ]  # fmt: skip
            manager = Process("controller-manager", command, folder)
            try:
                yield Targets((Client(sessions.real), "v1beta1"), (Client(sessions.ours), "v1"))
            finally:
                manager.stop()

    def difference(self, steps: int, real: str, ours: str) -> Difference | None:
        ignored = tuple(match[1] for match in _FALSE_WARNING.finditer(real))
        real, ours = (
            "".join(line for line in text.splitlines(keepends=True) if not line.startswith(ignored))
            for text in (real, ours)
        )
        return super().difference(steps, real, ours)

    async def observe(self, target: tuple[Client, str], script: Script, name: str) -> str:
        player = _Player(*target, name)
        await player.play(script)
        return player.transcript.take()


COMPARISON = PolicyComparison()
