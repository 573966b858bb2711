"""Public operators: their CRDs and sample resources are installed, upgraded and deleted alike on both API servers.

``--manifests`` names a folder in OperatorHub's layout, ``OPERATOR/VERSION/``. The oldest version is installed, and then
upgraded to the newest. The samples are the ``alm-examples`` of its ClusterServiceVersion. No operator runs, so
conversion webhooks fail. Each run puts its name before the CRDs' groups.
"""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random

import yaml

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from tests.comparisons.api_client import POLL_SECONDS, Client, Response
from tests.comparisons.api_differences import LISTED
from tests.comparisons.api_transcript import Transcript
from tests.comparisons.apiserver import ApiComparison
from tests.comparisons.comparison import Comparison, Listed, Script, Step, Targets
from tests.comparisons.schema_objects import nearly_fitting

_CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_APPLY = "application/apply-patch+yaml"
_TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
#: For each generated object of a CRD, the share of its parts that ignore the schema.
_MISTAKES = (0, 0, 0.001, 0.03)
#: Neither server says when it has begun to use a CRD's new schema.
_SCHEMA_SECONDS = 5.0
_RULE_VALUE = r'Invalid value: (\\".*?\\"|[-\w.<>]+): |Invalid value: '


class _Loader(yaml.CSafeLoader):
    """Reads timestamps and ``=`` as strings, as Kubernetes does."""


for _tag in ("timestamp", "value"):
    _Loader.add_constructor(f"tag:yaml.org,2002:{_tag}", _Loader.construct_scalar)


def documents(folder: Path) -> Iterator[Object]:
    """Yield the objects of all YAML files below a folder."""
    for file in sorted(folder.rglob("*.y*ml")):
        for document in yaml.load_all(file.read_bytes(), _Loader):
            if isinstance(document, dict) and "kind" in document and "apiVersion" in document:
                yield json.loads(json.dumps(document))


def _release(folder: Path) -> tuple[list[Object], list[Object]]:
    """Return the CRDs and the samples of one version of an operator."""
    crds, samples = [], []
    for document in documents(folder):
        if (document["apiVersion"], document["kind"]) == ("apiextensions.k8s.io/v1", "CustomResourceDefinition"):
            crds.append(document)
        elif document["kind"] == "ClusterServiceVersion":
            samples += json.loads(meta.annotations(document).get("alm-examples") or "[]")
    return crds, samples


def _generated(crd: Object) -> Iterator[Object]:
    random = Random(crd["metadata"]["name"])
    version = next(version for version in crd["spec"]["versions"] if version.get("storage"))
    schema = (version.get("schema") or {}).get("openAPIV3Schema") or {}
    for number, mistakes in enumerate(_MISTAKES):
        content = nearly_fitting(schema | {"type": "object"}, random, mistakes)
        if mistakes:  # a listed difference: upstream records no manager if the status that it discards is mistyped
            content.pop("status", None)
        yield content | {
            "apiVersion": f"{crd['spec']['group']}/{version['name']}",
            "kind": crd["spec"]["names"]["kind"],
            "metadata": {"name": f"generated-{number}"},
        }


class _Player:
    """Plays one operator's script on one server."""

    def __init__(self, client: Client, run: str) -> None:
        self._client = client
        self._run = run
        self._specs: dict[tuple[str, str], Object] = {}
        """The specs of the installed CRDs, by their original group and their kind."""
        self._objects: dict[str, None] = {}
        """The paths of the stored custom resources."""
        self.transcript = Transcript(run)

    async def play(self, step: Step) -> None:
        match step["verb"]:
            case "define":
                for crd in step["crds"]:
                    await self._define(crd)
                await asyncio.sleep(_SCHEMA_SECONDS)
                for path in self._objects:
                    await self._send("reread", "GET", path)
            case "create" | "apply":
                await self._write(step["verb"], step["object"])

    async def _send(self, label: str, method: str, path: str, body: Object | None = None, **more: object) -> Response:
        response = await self._client.send(method, path, body, **more)
        response.record(f"{label} {'/'.join(path.split('/')[-2:])}", self.transcript)
        return response

    async def _define(self, crd: Object) -> None:
        spec = crd["spec"] | {"group": f"{self._run}.{crd['spec']['group']}"}
        name = f"{spec['names']['plural']}.{spec['group']}"
        body = crd | {"metadata": {"name": name, "annotations": meta.annotations(crd)}, "spec": spec}
        query = {"fieldManager": "installer", "force": True}
        response = await self._client.send("PATCH", f"{_CRDS}/{name}", body, media_type=_APPLY, query=query)
        if response.status >= 300:
            response.record(name, self.transcript)
            return
        stored = response.body
        async with asyncio.timeout(60):
            while not any(
                each["type"] == "Established" and each["reason"] != "Installing"
                for each in stored["status"].get("conditions") or ()
            ):
                await asyncio.sleep(POLL_SECONDS)
                stored = await self._client.must("GET", f"{_CRDS}/{name}")
        conditions = {each["type"]: each["reason"] for each in stored["status"]["conditions"]}
        self.transcript.note(f"{name} {sorted(response.warnings)} {conditions} {stored['status']['storedVersions']}")
        self.transcript.note(json.dumps(stored["spec"], sort_keys=True).replace(", ", ",\n"))
        if meta.condition_is_true(stored, "Established"):
            self._specs[crd["spec"]["group"], spec["names"]["kind"]] = stored["spec"]

    async def _write(self, verb: str, sample: Object) -> None:
        group, _, version = sample.get("apiVersion", "").partition("/")
        spec = self._specs.get((group, sample.get("kind", "")))
        if spec is None:
            return
        metadata = {"name": "sample"} | (sample.get("metadata") or {})
        metadata.pop("namespace", None)
        body = sample | {"apiVersion": f"{spec['group']}/{version}", "metadata": metadata}
        scope = "namespaces/default/" if spec["scope"] == "Namespaced" else ""
        collection = f"/apis/{spec['group']}/{version}/{scope}{spec['names']['plural']}"
        path = f"{collection}/{metadata['name']}"
        if verb == "create":
            response = await self._send(verb, "POST", collection, body)
        else:
            query = {"fieldManager": "user", "force": True}
            response = await self._send(verb, "PATCH", path, body, media_type=_APPLY, query=query)
        if response.status >= 300:
            return
        self._objects[path] = None
        if body.get("status"):
            patch = {"status": body["status"]}
            await self._send("status", "PATCH", f"{path}/status", patch, media_type="application/merge-patch+json")
        await self._send("table", "GET", path, accept=_TABLE, query={"includeObject": "None"})

    async def remove(self) -> None:
        for path in self._objects:
            await self._send("delete", "DELETE", path)
        for spec in self._specs.values():
            await self._client.must("DELETE", f"{_CRDS}/{spec['names']['plural']}.{spec['group']}")


class OperatorComparison(Comparison):
    parallel = 8
    shrink_runs = 0
    listed = (
        Listed("a failed rule shows its value in 1.37, not its type", _RULE_VALUE, "Invalid value: "),
        Listed("numbers' formats are checked since 1.36", r'(of type )(int32|int64|integer): \\"\w*\\"', r"\1integer"),
        Listed("and unknown ones are warned of", r"""'299 - "unrecognized format [^']*'(, )?"""),
        *LISTED,
        Listed(
            "a webhook's missing Service is reported in other words", r"(conversion webhook for .*? failed).*", r"\1"
        ),
    )

    def load(self, folder: Path) -> Iterator[tuple[str, Script]]:
        for operator in sorted(filter(Path.is_dir, folder.iterdir())):
            versions = sorted(
                filter(Path.is_dir, operator.iterdir()), key=lambda path: [*map(int, re.findall(r"\d+", path.name))]
            )
            script: Script = []
            for verb, version in zip(("create", "apply"), versions[:1] + versions[-1:], strict=False):
                crds, samples = _release(version)
                samples += [sample for crd in crds for sample in _generated(crd)]
                script += [{"verb": "define", "crds": crds}, *({"verb": verb, "object": each} for each in samples)]
            yield operator.name, script

    @asynccontextmanager
    async def targets(self, real: Path, folder: Path) -> AsyncIterator[Targets]:
        async with ApiComparison().targets(real, folder) as sessions:
            yield Targets(*map(Client, sessions))

    async def observe(self, target: Client, script: Script, name: str) -> str:
        player = _Player(target, name)
        try:
            for step in script:
                await player.play(step)
        finally:
            await player.remove()
        return player.transcript.take()


COMPARISON = OperatorComparison()
