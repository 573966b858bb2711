"""Deletes the contents of a terminating namespace, then finalizes it. Upstream: ``pkg/controller/namespace``.

Resources come from discovery, so custom kinds are deleted too. While objects remain (a pod in its grace period, an
object with a finalizer), the namespace's conditions list them and the controller retries.
"""

import asyncio
from collections import Counter
from dataclasses import dataclass, field
from typing import override

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import ApiError, Informer, ResourceClient, TransportError
from minik8s.kubeclient.discovery import ApiResource, preferred_and_stale
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text

_FIRST, _DEFAULT, _LAST = range(3)
#: The order of deletion. Pods go first, while the policies and secrets that they rely on still exist. Events go last,
#: because controllers keep sending them.
_STAGES = {("", "pods"): _FIRST, ("", "events"): _LAST, ("events.k8s.io", "events"): _LAST}
_BACKOFF = Backoff(0.1, cap=5.0)


@dataclass
class RemainingContent:
    """The objects, finalizers and errors that remain in a namespace after one deletion pass."""

    resources: Counter[str] = field(default_factory=Counter)
    finalizers: Counter[str] = field(default_factory=Counter)
    errors: list[str] = field(default_factory=list)
    discovery_error: str = ""
    grace: int = 0

    @property
    def empty(self) -> bool:
        return not (self.resources or self.errors or self.discovery_error)


def _listing(counts: Counter[str], text: str) -> str:
    return ", ".join(text.format(name, counts[name]) for name in sorted(counts))


#: For each deletion condition: its reason when True, and its reason and message when False.
_CONDITIONS = {
    "NamespaceDeletionDiscoveryFailure": (
        "DiscoveryFailed",
        "ResourcesDiscovered",
        "All resources successfully discovered",
    ),
    "NamespaceDeletionGroupVersionParsingFailure": (
        "GroupVersionParsingFailed",
        "ParsedGroupVersions",
        "All legacy kube types successfully parsed",
    ),
    "NamespaceDeletionContentFailure": (
        "ContentDeletionFailed",
        "ContentDeleted",
        "All content successfully deleted, may be waiting on finalization",
    ),
    "NamespaceContentRemaining": ("SomeResourcesRemain", "ContentRemoved", "All content successfully removed"),
    "NamespaceFinalizersRemaining": (
        "SomeFinalizersRemain",
        "ContentHasNoFinalizers",
        "All content-preserving finalizers finished",
    ),
}


def _problems(remains: RemainingContent) -> dict[str, str]:
    """Return the message of each deletion condition that is True, by condition type."""
    problems = {}
    if remains.discovery_error:
        problems["NamespaceDeletionDiscoveryFailure"] = remains.discovery_error
    if remains.errors:
        errors = ", ".join(sorted(remains.errors))
        message = f"Failed to delete all resource types, {len(remains.errors)} remaining: {errors}"
        problems["NamespaceDeletionContentFailure"] = message
    if remains.resources:
        resources = _listing(remains.resources, "{} has {} resource instances")
        problems["NamespaceContentRemaining"] = f"Some resources are remaining: {resources}"
    if remains.finalizers:
        finalizers = _listing(remains.finalizers, "{} in {} resource instances")
        message = f"Some content in the namespace has finalizers remaining: {finalizers}"
        problems["NamespaceFinalizersRemaining"] = message
    return problems


def conditions(status: Object, remains: RemainingContent, now: str) -> Object:
    """Return the namespace status with upstream's five deletion conditions set from ``remains``."""
    new_status = {**status, "conditions": [dict(c) for c in status.get("conditions") or ()]}
    problems = _problems(remains)
    for type_, (problem_reason, ok_reason, ok_message) in _CONDITIONS.items():
        if type_ in problems:
            condition = {"type": type_, "status": "True", "reason": problem_reason, "message": problems[type_]}
        else:
            condition = {"type": type_, "status": "False", "reason": ok_reason, "message": ok_message}
        meta.set_condition(new_status, condition, now)
    return new_status


class NamespaceController(BaseController):
    name = "namespace-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 10

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.namespaces = self.watch("v1", "namespaces")
        self.pods: Informer[v1.Pod] = self.watch("v1", "pods")
        self.api = self.client.resource("v1", "namespaces")
        self.namespaces.on(self._changed, lambda old, new: self._changed(new))
        self.pods.on(delete=self._pod_gone)
        self._attempts: Counter[str] = Counter()

    def _changed(self, namespace: Object) -> None:
        if meta.is_deleting(namespace):
            self.queue.add(meta.name(namespace))

    def _pod_gone(self, pod: v1.Pod) -> None:
        """Requeue a terminating namespace when one of its pods is deleted, since pods are usually the last objects to
        go.
        """
        namespace = self.namespaces.get(meta.namespace(pod))
        if namespace is not None and meta.is_deleting(namespace):
            self.queue.add(meta.name(namespace))

    @override
    async def reconcile(self, key: str) -> None:
        namespace = self.namespaces.get(key)
        if namespace is None or not meta.is_deleting(namespace):
            self._attempts.pop(key, None)
            return
        if "kubernetes" not in (namespace["spec"].get("finalizers") or ()):
            return
        remains = await self._delete_content(key)
        namespace = await self._write_status(namespace, remains)
        if remains.empty:
            await self._finalize(namespace)
            self._attempts.pop(key, None)
            return
        self._attempts[key] += 1
        self.queue.add_after(key, _BACKOFF.delay(self._attempts[key]))

    async def _write_status(self, namespace: Object, remains: RemainingContent) -> Object:
        status = namespace.get("status") or {}
        new_status = {**conditions(status, remains, meta.format_time(self.clock())), "phase": "Terminating"}
        is_held = bool(meta.finalizers(namespace)) or namespace["spec"]["finalizers"] != ["kubernetes"]
        goes_at_once = remains.empty and not is_held and not status.get("conditions")
        if new_status == status or goes_at_once:
            return namespace
        return await self.api.update_status({**namespace, "status": new_status})

    async def _finalize(self, namespace: Object) -> None:
        finalizers = [f for f in namespace["spec"].get("finalizers") or () if f != "kubernetes"]
        finalized = {**namespace, "spec": {**namespace["spec"], "finalizers": finalizers}}
        try:
            await self.api.update(finalized, subresource="finalize")
        except ApiError as error:
            if not error.not_found:
                raise

    async def _delete_content(self, namespace: str) -> RemainingContent:
        """Delete all objects in the namespace, stage by stage, and return what remains."""
        remains = RemainingContent()
        try:
            resources, stale = await preferred_and_stale(self.client)
        except (ApiError, TransportError) as error:
            remains.discovery_error = error_text(error)
            return remains
        deletable = [r for r in resources if r.namespaced and "delete" in r.verbs and "list" in r.verbs]
        for stage in (_FIRST, _DEFAULT, _LAST):
            batch = [r for r in deletable if _STAGES.get((r.group, r.plural), _DEFAULT) == stage]
            await asyncio.gather(*(self._delete_resource(r, namespace, remains) for r in batch))
            if not remains.empty:
                break
        if stale:  # such an API may have objects here
            versions = ", ".join(f"{version}: stale GroupVersion discovery: {version}" for version in stale)
            remains.discovery_error = (
                f"Discovery failed for some groups, {len(stale)} failing: "
                f"unable to retrieve the complete list of server APIs: {versions}"
            )
        return remains

    async def _delete_resource(self, resource: ApiResource, namespace: str, remains: RemainingContent) -> None:
        """Delete the namespace's objects of one resource, and add those that still exist to ``remains``."""
        api = self.client.resource(resource.api_version, resource.plural, metadata_only=True)
        name = f"{resource.plural}.{resource.group}"
        try:
            items = (await api.list(namespace))["items"]
            if not items:
                return
            if "deletecollection" in resource.verbs:
                # Without a policy, each object's finalizers or kind would decide whether it waits for its dependents.
                await self.client.json("DELETE", api.path(namespace), params={"propagationPolicy": "Background"})
            else:
                for item in items:
                    await self._delete(api, item)
            items = (await api.list(namespace))["items"]
        except (ApiError, TransportError) as error:
            if not isinstance(error, ApiError):
                remains.errors.append(f"{name}: {error_text(error)}")
            elif error.code not in (404, 405):
                remains.errors.append(str(error))
            return
        if items:
            remains.resources[name] += len(items)
            for item in items:
                remains.finalizers.update(meta.finalizers(item))

    async def _delete(self, api: ResourceClient, item: Object) -> None:
        try:
            await api.delete(meta.name(item), meta.namespace(item), propagation_policy="Background")
        except ApiError as error:
            if not error.not_found:
                raise
