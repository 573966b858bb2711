"""The steps that a user takes with the samples, and the requests that perform them."""

import asyncio
import time
from base64 import b64encode
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple, override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import RESOURCES
from minik8s.kubeclient import ApiError
from minik8s.kubeclient.discovery import ApiResource
from minik8s.kubeclient.rest import APPLY_PATCH, JSON_PATCH, MERGE_PATCH
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.checkpoint import Ref, is_custom
from minik8s.operatorcheck.edits import LABEL, Edit, Sort, edits, schema_of
from minik8s.operatorcheck.points import in_turns
from minik8s.operatorcheck.run import Observer
from minik8s.util import wait

_SHORT_NAMES = {short: resource.plural for resource in RESOURCES for short in resource.short_names}
#: Seconds for which a request is repeated while the operator's webhook cannot be reached.
_WEBHOOK_TIMEOUT = 45.0
#: How many edits an update tries until one is accepted, and how many are checked on their own.
_MAX_CANDIDATES = 8
_MAX_EDITS = 24


class StepRefused(CheckError):
    """The API server, or the operator's webhook, did not accept a step."""


class Target(NamedTuple):
    """An object as a user names it. ``kind`` may be a plural or short name, and end in ``[.version].group``."""

    kind: str
    name: str
    namespace: str = ""
    api_version: str = ""

    @classmethod
    def from_object(cls, obj: Object) -> Target:
        return cls(obj["kind"], meta.name(obj), meta.namespace(obj), obj["apiVersion"])

    @override
    def __str__(self) -> str:
        return f"{self.kind.lower()}/{self.name}"


@dataclass
class Change:
    """One request. ``body`` is the object to apply, or a merge patch.

    An ``update`` makes the first of the ``candidates`` that is accepted, or reverts the change that it ``undoes``. The
    first run decides, and all others repeat its ``edit``. That stays None if all were refused.
    """

    verb: Literal["apply", "patch", "update", "delete"]
    target: Target
    body: Object = field(default_factory=dict)
    candidates: Sequence[Edit] = ()
    undoes: Change | None = None
    edit: Edit | None = None
    is_decided: bool = False
    has_had_effect: bool = False

    @property
    def is_skipped(self) -> bool:
        return self.is_decided and self.edit is None


class Step(NamedTuple):
    name: str
    changes: Sequence[Change]
    #: Whether the check made up this step's values, so that the operator may not be able to work with them.
    is_derived: bool = False


def applying(objects: Sequence[Object]) -> list[Change]:
    """Return the changes that apply objects, Namespaces and CRDs first. A ``generateName`` becomes a fixed name."""
    changes = []
    for number, obj in enumerate(objects):
        if not obj["metadata"].get("name"):
            obj = _renamed(obj, f"{obj['metadata']['generateName']}{number}")
        changes.append(Change("apply", Target.from_object(obj), obj))
    return sorted(changes, key=lambda change: change.target.kind not in ("Namespace", "CustomResourceDefinition"))


def _renamed(obj: Object, name: str) -> Object:
    return {**obj, "metadata": {**obj["metadata"], "name": name}}


def creating(samples: Sequence[Object]) -> list[Change]:
    """Return the changes that create the samples, each as an object of its own.

    kubebuilder gives the samples for all versions of a kind one name, so later ones get their version as a suffix. It
    also leaves ``spec`` null. A Secret's ``stringData`` moves to ``data``, where edits find it.
    """
    versions: dict[Ref, str] = {}
    objects = {}
    for change in applying(samples):
        obj = {**change.body, "spec": {}} if change.body.get("spec", {}) is None else change.body
        if versions.setdefault(Ref.from_object(obj), obj["apiVersion"]) != obj["apiVersion"]:
            obj = _renamed(obj, f"{meta.name(obj)}-{obj['apiVersion'].rpartition('/')[2]}")
        objects[Ref.from_object(obj)] = _with_encoded_data(obj) if obj["kind"] == "Secret" else obj
    return applying(list(objects.values()))


def _with_encoded_data(secret: Object) -> Object:
    texts = secret.get("stringData")
    data = secret.get("data") or {}
    if not (isinstance(texts, dict) and isinstance(data, dict) and all(isinstance(t, str) for t in texts.values())):
        return secret
    data = data | {key: b64encode(text.encode()).decode() for key, text in texts.items()}
    return {key: value for key, value in secret.items() if key != "stringData"} | {"data": data}


def _subjects(create: Sequence[Change]) -> list[Change]:
    """Return the samples that the operator is for. If there are custom resources, the others only support them."""
    custom = [change for change in create if is_custom(change.target.api_version.rpartition("/")[0])]
    return custom or [change for change in create if change.target.kind != "Namespace"] or list(create)


def default_steps(samples: Sequence[Object], setup: Sequence[Object] = ()) -> list[Step]:
    """Return create, update, delete and create again, and then a step for each sort of edit that the samples allow.

    ``setup`` has the CRDs. A switch comes last, since it may be one that pauses the operator. What a step removes, the
    next one brings back: an old view then shows the operator a reason to delete what is in use.
    """
    create = creating(samples)
    subjects = _subjects(create)
    possible = {change.target: edits(change.body, schema_of(change.body, setup)) for change in create}

    def updates(sort: Sort, changes: Sequence[Change]) -> list[Change]:
        found = {change.target: [edit for edit in possible[change.target] if edit.sort == sort] for change in changes}
        return [Change("update", target, candidates=each[:_MAX_CANDIDATES]) for target, each in found.items() if each]

    def undoing(changes: Sequence[Change]) -> list[Change]:
        return [Change("update", change.target, undoes=change) for change in changes]

    update = {
        change.target: Change("update", change.target, candidates=_safe_edits(possible[change.target]))
        for change in subjects
    }

    def unless_updated(changes: Sequence[Change]) -> list[Change]:
        return [change for change in changes if change.candidates[0] != update[change.target].candidates[0]]

    scale_down = updates("scale down", subjects)
    shrinking = {change.target for change in scale_down}
    scale_up = updates("scale up", [change for change in subjects if change.target not in shrinking])
    switch = updates("switch", subjects)
    scale_down += undoing(scale_up)
    switch_back = undoing(switch)
    switched_off = [back for first, back in zip(switch, switch_back, strict=True) if first.candidates[0].new]
    derived = {
        "scale up": scale_up,
        "scale down": scale_down,
        "scale up again": undoing(scale_down),
        "change an image": unless_updated(updates("image", subjects)),
        "change a text": unless_updated(updates("text", subjects)),
        "resize": unless_updated(updates("resize", subjects)),
        "change the other samples": updates("text", [change for change in create if change not in subjects]),
        "switch": switch,
        "switch back": switch_back,
        "switch again": undoing(switched_off),
    }
    return [
        Step("create", create),
        Step("update", list(update.values())),
        Step("delete", [Change("delete", change.target) for change in reversed(subjects)]),
        Step("create again", subjects),
        *(Step(name, changes, is_derived=True) for name, changes in derived.items() if changes),
    ]


def _safe_edits(possible: Sequence[Edit]) -> list[Edit]:
    """Return the edits that leave an operator working, those of fields that the sample has first, and last a label."""
    sorts = ("scale up", "text", "resize", "add")
    safe = [edit for edit in possible if edit.sort in sorts or (edit.sort == "image" and edit.old)]
    return [*sorted(safe, key=lambda edit: edit.old is None)[:_MAX_CANDIDATES], LABEL]


def single_edits(samples: Sequence[Object], setup: Sequence[Object]) -> list[tuple[Target, Edit]]:
    """Return the edits to check one by one. The sorts, the fields of the spec and the samples take turns."""
    found = [
        (change.target, edit)
        for change in _subjects(creating(samples))
        for edit in edits(change.body, schema_of(change.body, setup))
    ]
    found = in_turns(found, lambda pair: (pair[0], pair[1].sort))
    return in_turns(found, lambda pair: (pair[0], pair[1].path[:2]))[:_MAX_EDITS]


class User:
    """Performs changes as the cluster's administrator, in ``namespace`` unless they name another.

    A refusal is final after ``retry_seconds`` seconds, since a webhook may need a moment to learn of an earlier change.
    """

    def __init__(self, observer: Observer, namespace: str, retry_seconds: float) -> None:
        self._observer = observer
        self._client = observer.client
        self._namespace = namespace
        self._retry_seconds = retry_seconds

    async def perform(
        self, change: Change, on_refusal: Callable[[], None] = lambda: None, *, patience: float = 0.0
    ) -> Ref:
        """Make the change, and return the object's name. Raises StepRefused.

        Calls ``on_refusal`` before each retry, and retries for at least ``patience`` seconds.
        """
        began = time.monotonic()
        while True:
            try:
                resource = await self._resource(change.target)
                namespace = (change.target.namespace or self._namespace) if resource.namespaced else ""
                path = self._client.resource(resource.api_version, resource.plural).path(namespace, change.target.name)
                await self._send(change, path)
                return Ref(resource.group, resource.kind, namespace, change.target.name)
            except ApiError as error:
                is_unreachable = error.code >= 500 and "webhook" in error.message
                seconds = max(patience, self._retry_seconds, _WEBHOOK_TIMEOUT if is_unreachable else 0.0)
                if time.monotonic() > began + seconds:
                    raise StepRefused(f"cannot {change.verb} {change.target}: {error.message}") from None
            await asyncio.sleep(0.2)
            on_refusal()

    async def _send(self, change: Change, path: str) -> None:
        if change.verb == "apply":
            await self._patch(path, change.body, APPLY_PATCH, force="true")
        elif change.verb == "patch":
            await self._patch_strictly(change, path)
        elif change.verb == "delete":
            options = {"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": "Background"}
            await self._client.request("DELETE", path, body=options)
        else:
            await self._decide(change, path)
            if change.edit:
                await self._edit(path, change.edit)

    async def _patch_strictly(self, change: Change, path: str) -> None:
        """Send a step file's patch. Refuse one that has an unknown field, or has never had an effect."""
        before = await self._client.json("GET", path)
        after = await self._patch(path, change.body, MERGE_PATCH, fieldValidation="Strict")
        change.has_had_effect |= any(before.get(key) != after.get(key) for key in change.body)
        if not change.has_had_effect:
            cause = "the status has its own subresource" if "status" in change.body else "it has these values already"
            raise StepRefused(f"the patch of {change.target} changes nothing: {cause}")

    async def _decide(self, change: Change, path: str) -> None:
        """Choose the first edit that the schema and the webhooks allow, unless another run has chosen."""
        if change.is_decided:
            return
        undone = change.undoes.edit if change.undoes else None
        chosen = None
        for edit in [undone.inverse()] if undone else change.candidates:
            try:
                await self._edit(path, edit, dryRun="All")
            except ApiError as error:
                if error.code >= 500:
                    raise
                continue
            chosen = edit
            break
        if not change.is_decided:
            change.edit = chosen
            change.is_decided = True

    async def _edit(self, path: str, edit: Edit, **params: str) -> None:
        patch = edit.patch()
        await self._patch(path, patch, JSON_PATCH if isinstance(patch, list) else MERGE_PATCH, **params)

    async def _patch(self, path: str, body: object, content_type: str, **params: str) -> Object:
        params["fieldManager"] = "user"
        return await self._client.json("PATCH", path, params=params, body=body, content_type=content_type)

    async def _resource(self, target: Target) -> ApiResource:
        """Find the target's resource. A kind whose CRD exists is waited for, since it is served a moment later."""
        if resource := self._served(target):
            return resource
        async for _ in wait.AsyncAttempts(_WEBHOOK_TIMEOUT):
            await self._observer.recorder.catch_up()
            if not self._is_defined(target):
                break
            await self._observer.discover()
            if resource := self._served(target):
                return resource
        version_note = f" in {target.api_version}" if target.api_version else ""
        raise StepRefused(
            f"the cluster has no kind {target.kind!r}{version_note}: add its CustomResourceDefinition with --setup"
        )

    def _served(self, target: Target) -> ApiResource | None:
        word, _, group = target.kind.lower().partition(".")
        short = {name: spec["names"]["plural"] for spec in self._definitions() for name in _names_of(spec)}
        words = (word, _SHORT_NAMES.get(word) or short.get(word))
        for resource in self._observer.resources:
            is_named = resource.kind.lower() == word or resource.plural in words
            version = resource.api_version.rpartition("/")[2]
            is_in_group = group in ("", resource.group, f"{version}.{resource.group}")
            if is_named and is_in_group and target.api_version in ("", resource.api_version):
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
