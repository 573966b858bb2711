"""Applies, reads and waits for objects in tests. References take any name of a kind: ``deploy/web``,
``Deployment/web``.
"""

import asyncio
import hmac
import os
import sys
from collections.abc import Callable, Iterable
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.kustomize import is_kustomization
from minik8s.cli.resource import manifests, objectevents
from minik8s.cli.resource.last_applied import LAST_APPLIED
from minik8s.cli.resource.waitcondition import WaitCondition
from minik8s.cli.util.discovery import ApiResource, DiscoveryCache
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.restmapper import RESTMapper
from minik8s.diagnosis import Diagnosis, diagnose
from minik8s.kubeclient.rest import APPLY_PATCH, ApiError, Client
from minik8s.testing.backend import mk8s
from minik8s.testing.timeouts import scaled
from minik8s.util.formats.yamlwriter import dump
from minik8s.util.host import programs

#: A path, the text of a manifest, an object, or several of them.
type Manifest = str | os.PathLike[str] | Object | Iterable[Manifest]
#: A condition type, a ``kubectl wait --for`` value, or a predicate on the object.
type Condition = str | Callable[[Object], Any] | None

FIELD_MANAGER = "mk8s-testing"
#: A failure message omits the spec of an object that has more lines than this.
_LONG = 60
_CRD = "CustomResourceDefinition"
#: Random, so that a digest says whether two values of one test run are equal, and nothing else.
_KEY = os.urandom(32)


class NotInTime(AssertionError, TimeoutError):
    """A wait timed out. For an object, the message shows its diagnosis, its last state and its events."""


def read(manifest: Manifest) -> list[Object]:
    """Return a manifest's objects in order, with Lists flattened. A one-line string is the path of a file or directory,
    or a URL.
    """
    if isinstance(manifest, dict):
        return manifests.flattened(manifest)
    if isinstance(manifest, str) and "\n" in manifest.strip():
        return list(manifests.parse(manifest.encode(), "the manifest"))
    if isinstance(manifest, str | os.PathLike):
        path = os.fspath(manifest)
        return _kustomize(path) if is_kustomization(path) else manifests.read([path])
    return [obj for part in manifest for obj in read(part)]


def _kustomize(folder: str) -> list[Object]:
    """Have ``mk8s`` build a kustomization, because the builder needs packages that this Python may lack."""
    command, variables = mk8s()
    built = programs.run([*command, "kustomize", "--", folder], env=variables, timeout=None)
    if built.code:
        raise CliError(built.errors.removeprefix("error: "))
    print(built.stderr.decode(errors="replace"), end="", file=sys.stderr)
    return list(manifests.parse(built.stdout, folder))


class Objects:
    """The asynchronous object operations behind :class:`Cluster`. ``cache`` is the directory of the discovery cache."""

    def __init__(self, client: Client, cache: str) -> None:
        self.client = client
        self._cache = DiscoveryCache(cache, client.config)
        self._mapper = RESTMapper(client, self._cache)

    # -- writing ------------------------------------------------------------------------------------------------------

    async def apply(self, objects: list[Object], namespace: str) -> list[Object]:
        """Server-side apply the objects in order, forcing conflicts, and return the stored objects.

        Waits until the kinds of any CustomResourceDefinition among them are served: before the first object of such
        a kind, or else at the end.
        """
        applied = []
        definitions: dict[tuple[str, str], Object] = {}
        for obj in objects:
            group = obj.get("apiVersion", "").rpartition("/")[0]
            if definition := definitions.pop((group, obj.get("kind", "")), None):
                await self._established(definition)
            resource = await self._resource_of(obj)
            meta = obj.get("metadata") or {}
            scope = resource.in_namespace(meta.get("namespace") or namespace)
            if "name" not in meta and "generateName" in meta:
                applied.append(await resource.at(self.client).create(obj, scope))
                continue
            patch = resource.at(self.client).patch
            applied.append(
                await patch(meta["name"], obj, scope, content_type=APPLY_PATCH, field_manager=FIELD_MANAGER, force=True)
            )
            if obj["kind"] == _CRD:
                spec = applied[-1]["spec"]
                definitions[spec["group"], spec["names"]["kind"]] = applied[-1]
        for definition in definitions.values():
            await self._established(definition)
        return applied

    async def _established(self, definition: Object) -> None:
        """Wait until a CRD's kinds appear in discovery, which happens shortly after it becomes Established."""
        await self.wait_for(f"crd/{definition['metadata']['name']}", "Established", "", 30.0)
        self._mapper.define(definition)
        spec = definition["spec"]
        for version in spec["versions"]:
            if version.get("served", True):
                kind = await self._mapper.by_kind(f"{spec['group']}/{version['name']}", spec["names"]["kind"])
                assert kind
                await self._mapper.served(kind)

    async def _resource_of(self, obj: Object) -> ApiResource:
        api_version = obj.get("apiVersion", "")
        kind = obj.get("kind", "")
        for _ in range(2):
            resource = await self._mapper.by_kind(api_version, kind)
            if resource:
                return resource
            # the kind may have been defined since the last discovery
            self._mapper = RESTMapper(self.client, self._cache)
        raise LookupError(
            f"the server has no kind {kind!r} in {api_version!r}: was its CustomResourceDefinition applied?"
        )

    async def patch(self, reference: str, patch: Any, namespace: str, content_type: str, subresource: str) -> Object:
        resource, name = await self._parse(reference)
        return await resource.at(self.client).patch(
            name, patch, resource.in_namespace(namespace), content_type=content_type, subresource=subresource or None
        )

    async def delete(self, reference: str, namespace: str) -> None:
        """Delete an object without waiting for its removal. An object that is already gone is not an error."""
        resource, name = await self._parse(reference)
        try:
            await resource.at(self.client).delete(name, resource.in_namespace(namespace))
        except ApiError as error:
            if not error.not_found:
                raise

    # -- reading ------------------------------------------------------------------------------------------------------

    async def get(self, reference: str, namespace: str) -> Object:
        """Return the object named by ``kind/name``. Raises ApiError (404) if it is missing."""
        resource, name = await self._parse(reference)
        return await resource.at(self.client).get(name, resource.in_namespace(namespace))

    async def list(self, kind: str, namespace: str, selector: str) -> list[Object]:
        resource = await self._mapper.resolve(kind)
        listed = await resource.at(self.client).list(resource.in_namespace(namespace), label_selector=selector)
        return list(listed["items"])

    async def why(self, reference: str, namespace: str) -> Diagnosis:
        """Return the diagnosis of the object named by ``kind/name``. Raises ApiError (404) if it is missing."""
        return await diagnose(self.client, await self.get(reference, namespace))

    async def _parse(self, reference: str) -> tuple[ApiResource, str]:
        kind, _, name = reference.partition("/")
        if not name:
            raise ValueError(f"{reference!r} names no object: write kind/name, such as deployment/web")
        try:
            return await self._mapper.resolve(kind), name
        except CliError:
            self._mapper = RESTMapper(self.client, self._cache)
            return await self._mapper.resolve(kind), name

    # -- waiting ------------------------------------------------------------------------------------------------------

    async def wait_for(self, reference: str, condition: Condition, namespace: str, timeout: float) -> Object:
        """Wait until the object ``kind/name`` meets the condition, and return it. Raises :class:`NotInTime` after
        ``timeout``.

        If the condition is ``delete``, return the object as it was last seen.
        """
        resource, name = await self._parse(reference)
        scope = resource.in_namespace(namespace)
        wait = _Wait(condition)
        timeout = self._scaled(timeout)
        try:
            return await self._watch(resource, name, scope, wait, timeout)
        except TimeoutError:
            raise NotInTime(await self._timeout_message(resource, reference, scope, wait, timeout)) from None

    def _scaled(self, timeout: float) -> float:
        return scaled(timeout)

    async def _watch(
        self, resource: ApiResource, name: str, namespace: str | None, wait: _Wait, timeout: float
    ) -> Object:
        """List and watch one object until the condition holds. Raises TimeoutError after ``timeout`` seconds."""
        client = resource.at(self.client)
        field = f"metadata.name={name}"
        deadline = asyncio.get_running_loop().time() + timeout
        # The first list is exempt from the timeout: without it, the failure message could not describe the object.
        listed = await client.list(namespace, field_selector=field)
        async with asyncio.timeout_at(deadline):
            while not wait.holds(listed["items"][0] if listed["items"] else None):
                version = listed["metadata"]["resourceVersion"]
                async for event in client.watch(
                    namespace, resource_version=version, field_selector=field, bookmarks=False
                ):
                    if wait.holds(None if event.type == "DELETED" else event.object):
                        return wait.last
                listed = await client.list(namespace, field_selector=field)
        return wait.last

    async def _timeout_message(
        self, resource: ApiResource, reference: str, namespace: str | None, wait: _Wait, timeout: float
    ) -> str:
        """Explain a wait that timed out, with the object's diagnosis, last state and events."""
        place = f" in namespace {namespace}" if namespace else ""
        lines = [f"{reference}{place}: not {wait.text} within {timeout:g} s"]
        if wait.error:
            lines.append(f"the condition last raised {type(wait.error).__name__}: {wait.error}")
        if not wait.last:
            return "\n".join([*lines, "there was no such object"])
        obj = {"apiVersion": resource.api_version, "kind": resource.kind, **wait.last}
        lines += ["why:", _indented((await diagnose(self.client, obj)).text())]
        lines += ["it was:", _indented(as_yaml(concealed(obj)))]
        listed = await self.client.resource("v1", "events").list(namespace, field_selector=objectevents.selector(obj))
        events = objectevents.oldest_first(listed["items"])
        lines += ["its events:", *(f"  {format_event(event)}" for event in events)] if events else ["it has no events"]
        return "\n".join(lines)


class _Wait:
    """Evaluates a wait condition, and remembers the last object and error for the failure message."""

    def __init__(self, condition: Condition) -> None:
        self.last: Object = {}
        self.error: Exception | None = None
        self._gone = condition == "delete"
        self._predicate = condition if callable(condition) else None
        if callable(condition):
            self.text = f"accepted by {getattr(condition, '__name__', condition)}"
            return
        text = condition or "create"
        # A single word is a condition type: Available, Ready, Established.
        self._goal = WaitCondition(text if "=" in text or text in ("create", "delete") else f"condition={text}")
        self.text = {"create": "created", "delete": "deleted"}.get(text, text)

    def holds(self, obj: Object | None) -> bool:
        if obj is None:
            return self._gone
        self.last = obj
        if self._gone:
            return False
        if self._predicate is None:
            return self._goal.reached(obj)
        try:
            self.error = None
            return bool(self._predicate(obj))
        except (LookupError, TypeError, AttributeError) as error:  # a field that is not there yet
            self.error = error
            return False


def as_yaml(obj: Object) -> str:
    """Format an object as YAML for a failure message, without managedFields and, if it is long, without its spec."""
    meta = {key: value for key, value in obj["metadata"].items() if key != "managedFields"}
    text = dump({**obj, "metadata": meta}, sort_keys=False)
    if text.count("\n") > _LONG and "status" in obj:
        return dump({"metadata": meta, "status": obj["status"]}, sort_keys=False)
    return text


def format_event(event: Object) -> str:
    """Format an event as one line: ``Warning  Failed  pod/web-0  the message (x3)``."""
    involved = event.get("involvedObject") or {}
    count = event.get("count") or 1
    times = f" (x{count})" if count > 1 else ""
    subject = f"{str(involved.get('kind')).lower()}/{involved.get('name')}"
    return f"{event.get('type', ''):8}{event.get('reason', ''):20} {subject}: {event.get('message', '')}{times}"


def _indented(text: str) -> str:
    return "\n".join(f"  {line}" for line in text.splitlines())


def concealed(obj: Object) -> Object:
    """Return an object for a failure message, which ends up in CI logs: a Secret gets a digest for each value."""
    if obj.get("kind") != "Secret":
        return obj
    result = dict(obj)
    for field in ("data", "stringData"):
        if obj.get(field):
            result[field] = {key: _digest(value) for key, value in obj[field].items()}
    annotations = obj["metadata"].get("annotations") or {}
    if LAST_APPLIED in annotations:
        hidden = {**annotations, LAST_APPLIED: _digest(annotations[LAST_APPLIED])}
        result["metadata"] = {**obj["metadata"], "annotations": hidden}
    return result


def _digest(value: str) -> str:
    return f"<hidden {hmac.new(_KEY, value.encode(), 'sha256').hexdigest()[:12]}>"
