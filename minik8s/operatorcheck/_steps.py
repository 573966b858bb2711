"""The steps that a user takes with the samples, and the requests that perform them."""

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Literal, NamedTuple

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import RESOURCES
from minik8s.kubeclient import ApiError
from minik8s.kubeclient.discovery import ApiResource
from minik8s.kubeclient.rest import APPLY_PATCH, JSON_PATCH, MERGE_PATCH
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck._checkpoint import Ref
from minik8s.operatorcheck._run import Observer

_BUILT_IN_GROUPS = frozenset(resource.api_version.rpartition("/")[0] for resource in RESOURCES)
_SHORT_NAMES = {short: resource.plural for resource in RESOURCES for short in resource.short_names}
#: Seconds for which a request is repeated while the operator's webhook cannot be reached.
_WEBHOOK_TIMEOUT = 45.0
_COUNT = re.compile(r"(?i).*(replicas|size|count|instances|workers|members|parallelism)")
_TEXT = re.compile(r"(?i).*(text|message|value|greeting|description|title|content|foo)")
_MAX_EDITS = 8
_UPDATE_LABEL = "minik8s.io/updated"


class StepRefused(CheckError):
    """The API server, or the operator's webhook, did not accept a step."""


class Target(NamedTuple):
    """An object as a user names it. ``kind`` may also be a plural or short name, with or without ``.group``."""

    kind: str
    name: str
    namespace: str = ""
    api_version: str = ""

    @classmethod
    def from_object(cls, obj: Object) -> "Target":
        return cls(obj["kind"], meta.name(obj), meta.namespace(obj), obj["apiVersion"])

    def __str__(self) -> str:
        return f"{self.kind.lower()}/{self.name}"


@dataclass
class Change:
    """One request. ``body`` is the object to apply, a merge patch, or the sample from which ``update`` derives an edit.

    ``edit`` is the JSON patch that the first run chose for an ``update``, and that all others repeat.
    """

    verb: Literal["apply", "patch", "update", "delete"]
    target: Target
    body: Object = field(default_factory=dict)
    edit: Object | None = None


class Step(NamedTuple):
    name: str
    changes: Sequence[Change]


class _Edit(NamedTuple):
    """A new value for one field of a sample. Those of a lower ``rank`` are tried first."""

    rank: int
    path: tuple[str | int, ...]
    value: object


def applying(objects: Sequence[Object]) -> list[Change]:
    """Return the changes that apply objects, Namespaces and CRDs first. A ``generateName`` becomes a fixed name."""
    changes = []
    for number, obj in enumerate(objects):
        if not obj["metadata"].get("name"):
            obj = {**obj, "metadata": {**obj["metadata"], "name": f"{obj['metadata']['generateName']}{number}"}}
        changes.append(Change("apply", Target.from_object(obj), obj))
    return sorted(changes, key=lambda change: change.target.kind not in ("Namespace", "CustomResourceDefinition"))


def is_custom(group: str) -> bool:
    return group not in _BUILT_IN_GROUPS


def default_steps(samples: Sequence[Object]) -> list[Step]:
    """Return create, update, delete and create again. If there are custom resources among the samples, the others only
    support them, and stay as they are.
    """
    create = applying(samples)
    subjects = [change for change in create if is_custom(change.target.api_version.rpartition("/")[0])]
    subjects = subjects or [change for change in create if change.target.kind != "Namespace"] or create
    return [
        Step("create", create),
        Step("update", [Change("update", change.target, change.body) for change in subjects]),
        Step("delete", [Change("delete", change.target) for change in reversed(subjects)]),
        Step("create again", subjects),
    ]


def edits(sample: Object) -> list[Object]:
    """Return JSON patch operations that a user might make, the most telling first: one more replica, another image,
    other text. The last one, a label, suits every object.
    """
    candidates: list[_Edit] = []
    content = {key: sample[key] for key in ("spec", "data") if key in sample and sample["kind"] != "Secret"}
    for path, value in _scalars(content, ()):
        key = str(path[-1])
        if type(value) is int and _COUNT.fullmatch(key):
            candidates.append(_Edit(0, path, value + 1))
        elif isinstance(value, str) and key == "image" and "@" not in value:
            has_tag = ":" in value.rpartition("/")[2]
            candidates.append(_Edit(1, path, f"{value}-updated" if has_tag else f"{value}:updated"))
        elif isinstance(value, str) and (path[0] == "data" or _TEXT.fullmatch(key)):
            candidates.append(_Edit(2, path, _other_text(value)))
    candidates.sort(key=lambda edit: (edit.rank, len(edit.path)))
    replacements = [
        {"op": "replace", "path": _pointer(path), "value": value} for _, path, value in candidates[:_MAX_EDITS]
    ]
    return [*replacements, {"op": "add", "path": _pointer(("metadata", "labels", _UPDATE_LABEL)), "value": "true"}]


def _other_text(text: str) -> str:
    """Return a changed text. A number stays one, and padded base64 stays valid, as in a Secret's data."""
    if re.fullmatch(r"[0-9]{1,9}", text):
        return str(int(text) + 1)
    is_base64 = re.fullmatch(r"(?:[\w+/]{4})+", text.replace("=", "A"))
    return f"bmV3{text}" if is_base64 else f"{text}-updated"


def _scalars(value: Any, path: tuple[str | int, ...]) -> Iterator[tuple[tuple[str | int, ...], Any]]:
    if isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _scalars(item, (*path, key))
    else:
        yield path, value


def _pointer(path: Sequence[str | int]) -> str:
    return "".join("/" + str(part).replace("~", "~0").replace("/", "~1") for part in path)


class User:
    """Performs changes as the cluster's administrator, in ``namespace`` unless they name another.

    A refusal is final after ``retry_seconds`` seconds, since a webhook may need a moment to learn of an earlier change.
    """

    def __init__(self, observer: Observer, namespace: str, retry_seconds: float) -> None:
        self._observer = observer
        self._client = observer.client
        self._namespace = namespace
        self._retry_seconds = retry_seconds

    async def perform(self, change: Change, check: Callable[[], None] = lambda: None) -> Ref:
        """Make the change, and return the object's name. Calls ``check`` before each retry. Raises StepRefused."""
        try:
            resource = await self._resource(change.target)
            namespace = (change.target.namespace or self._namespace) if resource.namespaced else ""
            await self._retrying(partial(self._send, change, resource, namespace), check)
        except ApiError as error:
            raise StepRefused(f"cannot {change.verb} {change.target}: {error.message}") from None
        return Ref(resource.group, resource.kind, namespace, change.target.name)

    async def _retrying(self, send: Callable[[], Awaitable[None]], check: Callable[[], None]) -> None:
        began = time.monotonic()
        while True:
            try:
                return await send()
            except ApiError as error:
                is_unreachable = error.code >= 500 and "webhook" in error.message
                if time.monotonic() > began + (_WEBHOOK_TIMEOUT if is_unreachable else self._retry_seconds):
                    raise
            await asyncio.sleep(0.2)
            check()

    async def _send(self, change: Change, resource: ApiResource, namespace: str) -> None:
        client = self._client.resource(resource.api_version, resource.plural)
        name = change.target.name
        if change.verb == "apply":
            await client.patch(name, change.body, namespace, content_type=APPLY_PATCH, field_manager="user", force=True)
        elif change.verb == "patch":
            await client.patch(name, change.body, namespace, content_type=MERGE_PATCH, field_manager="user")
        elif change.verb == "delete":
            await client.delete(name, namespace, propagation_policy="Background")
        else:
            path = client.path(namespace, name)
            edit = change.edit or await self._first_valid(path, edits(change.body))
            change.edit = change.edit or edit  # unless another run has chosen meanwhile
            await self._edit(path, change.edit, dry_run=False)

    async def _first_valid(self, path: str, candidates: list[Object]) -> Object:
        """Return the first edit that the schema and the webhooks allow."""
        for edit in candidates[:-1]:
            try:
                await self._edit(path, edit, dry_run=True)
                return edit
            except ApiError as error:
                if error.code >= 500:
                    raise
        return candidates[-1]

    async def _edit(self, path: str, edit: Object, *, dry_run: bool) -> None:
        params = {"fieldManager": "user", "dryRun": "All" if dry_run else ""}
        if edit["op"] == "add":  # a merge patch, because there may be no labels yet
            body = {"metadata": {"labels": {_UPDATE_LABEL: edit["value"]}}}
            await self._client.request("PATCH", path, params=params, body=body, content_type=MERGE_PATCH)
        else:
            await self._client.request("PATCH", path, params=params, body=[edit], content_type=JSON_PATCH)

    async def _resource(self, target: Target) -> ApiResource:
        """Find the target's resource. A kind whose CRD exists is waited for, since it is served a moment later."""
        deadline = time.monotonic() + _WEBHOOK_TIMEOUT
        while not (resource := self._served(target)):
            await self._observer.recorder.catch_up()
            if not self._is_defined(target) or time.monotonic() > deadline:
                version_note = f" in {target.api_version}" if target.api_version else ""
                raise StepRefused(
                    f"the cluster has no kind {target.kind!r}{version_note}: add its CustomResourceDefinition with "
                    "--setup"
                )
            await asyncio.sleep(0.05)
            await self._observer.discover()
        return resource

    def _served(self, target: Target) -> ApiResource | None:
        word, _, group = target.kind.lower().partition(".")
        short = {name: spec["names"]["plural"] for spec in self._definitions() for name in _names_of(spec)}
        words = (word, _SHORT_NAMES.get(word) or short.get(word))
        for resource in self._observer.resources:
            is_named = resource.kind.lower() == word or resource.plural in words
            if is_named and target.api_version in ("", resource.api_version) and group in ("", resource.group):
                return resource
        return None

    def _is_defined(self, target: Target) -> bool:
        word = target.kind.lower().partition(".")[0]
        return any(
            word in _names_of(spec) and target.api_version in ("", f"{spec['group']}/{version['name']}")
            for spec in self._definitions()
            for version in spec["versions"]
            if version.get("served")
        )

    def _definitions(self) -> list[Object]:
        objects = self._observer.recorder.objects.items()
        return [version.obj["spec"] for ref, version in objects if ref.kind == "CustomResourceDefinition"]


def _names_of(definition: Object) -> set[str]:
    names = definition["names"]
    return {names["kind"].lower(), names["plural"], names.get("singular", ""), *(names.get("shortNames") or ())}
