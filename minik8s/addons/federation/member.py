"""Keeps the copies in one ready member as the hub wants them. Upstream: Karmada's execution controller.

Each member has its own queue, so that one that hangs delays no other.
"""

import asyncio
import sys
from collections.abc import Mapping
from typing import NamedTuple

from minik8s.addons.federation import copies, dependencies, volumes
from minik8s.addons.federation.hub import MAX_RETRY_DELAY, Hub, Tasks
from minik8s.addons.federation.kinds import CLAIM, DEPENDENCIES, JOB, SERVICE, WORKLOADS, Kind, Ref
from minik8s.addons.federation.removal import delete_copy
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, Config, Controller, Informer, ResourceClient, TransportError, WorkQueue
from minik8s.kubeclient.discovery import ApiResource
from minik8s.kubeclient.federation import ADOPTED, GROUP, HUB_LABEL, TEMPLATE_UID
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.util.errors import error_text
from minik8s.util.formats import jsonvalue
from minik8s.util.world import current_world

#: Seconds for which scheduling waits for a member's first list of a kind. It may not serve the kind at all.
_SYNC_TIMEOUT = 3.0
#: Seconds before drift is repaired, which limits the rate of a fight with a controller in the member.
_REPAIR_DELAY = 0.5
#: Seconds before a copy that could not be written or removed is tried again.
_RETRY_DELAY = 2.0
#: On a namespace that a hub created: the keys of the Pod Security labels that it has from the hub.
_NAMESPACE_LABELS = f"{GROUP}/pod-security-labels"


class Work(NamedTuple):
    """What a member should have: the ``manifest``, or nothing if that is None.

    ``overwrite`` allows taking over an object that is not ours. The copy is written only while the member has copies of
    its ``dependencies``. ``scaled_from`` is as for ``volumes.protect_claims``. ``patched_by`` names the
    OverridePolicies that may have added an unknown field, and ``pod_security`` has the namespace's Pod Security labels.
    ``deleted`` says that nothing is wanted because the user deleted the template.
    """

    manifest: Object | None
    overwrite: bool = False
    dependencies: tuple[Ref, ...] = ()
    scaled_from: int = 0
    patched_by: tuple[str, ...] = ()
    pod_security: Mapping[str, str] | None = None
    deleted: bool = False


class Outcome(NamedTuple):
    """The result of the last attempt at a Work: the ``content`` that the member stored, or an ``error``."""

    work: Work
    content: Object | None = None
    error: str = ""


class _Cache(NamedTuple):
    """The copies of one kind, and the time until which scheduling waits for their first list."""

    informer: Informer
    deadline: float


class _Refused(Exception):
    """The copy cannot be written for now; the message says why."""


class Member:
    """A connection to a member, which lasts while it is Ready. After an outage a new one lists everything afresh."""

    def __init__(self, hub: Hub, cluster: Object, config: Config) -> None:
        self.name = meta.name(cluster)
        self.config = config
        self._hub = hub
        self._tasks = Tasks()
        self._client = Client(config, user_agent="federation", timeout=10.0)
        self._copies: dict[Kind, _Cache] = {}
        self._work: dict[Ref, Work] = {}
        self._outcomes: dict[Ref, Outcome] = {}
        self._recorded_kinds: list[Object] = list((cluster.get("status") or {}).get("propagatedKinds", ()))
        self._recorded_claims: set[str] = set((cluster.get("status") or {}).get("volumeClaims", ()))
        self._recording = asyncio.Lock()
        #: The Pod Security labels with which each namespace was last checked.
        self._namespaces: dict[str, Mapping[str, str]] = {}
        self._queue: WorkQueue[str] = WorkQueue(self.name, base_delay=0.02, max_delay=MAX_RETRY_DELAY)
        self._tasks.start(Controller(self.name, self._reconcile, queue=self._queue).run())
        for kind in self._recorded_kinds:  # to find the copies of templates that were deleted during an outage
            self._watch(kind["apiVersion"], kind["kind"], kind["resource"])

    async def close(self) -> None:
        """Stop all watches and writes."""
        await self._tasks.stop()
        await self._client.close()

    def _watch(self, api_version: str, name: str, plural: str) -> None:
        kind = Kind.from_object({"apiVersion": api_version, "kind": name})
        if kind not in self._copies:
            api = self._client.resource(api_version, plural)
            selector = f"{HUB_LABEL}={self._hub.id}"
            informer = Informer(api, label_selector=selector, transform=without_managed_fields)
            informer.on_any(lambda copy: self._hub.enqueue(Ref.from_object(copy)))
            self._copies[kind] = _Cache(informer, current_world().monotonic() + _SYNC_TIMEOUT)
            self._tasks.start(informer.run())
            self._tasks.start(self._requeue_if_late(informer))

    async def _requeue_if_late(self, informer: Informer) -> None:
        """Requeue all bindings if the first list comes so late that they may have been scheduled without it."""
        began = current_world().monotonic()
        await informer.wait_synced()
        if current_world().monotonic() > began + _SYNC_TIMEOUT / 2:
            self._hub.enqueue_bindings()

    def watch(self, resource: ApiResource) -> bool:
        """Watch the copies of a kind. Return False while their first list is still worth waiting for."""
        self._watch(resource.api_version, resource.kind, resource.plural)
        informer, deadline = self._copies[Kind(resource.group, resource.kind)]
        return informer.has_synced or current_world().monotonic() > deadline

    def has_listed(self, kind: Kind) -> bool:
        """Return whether :meth:`copy` knows all copies of a kind."""
        return kind in self._copies and self._copies[kind].informer.has_synced

    async def survey(self, ref: Ref, resource: ApiResource) -> tuple[Object | None, list[Object]]:
        """Read the object that has a template's name, whoever owns it, and the claims of its namespace."""
        live = await _get(self._client.resource(resource.api_version, resource.plural), ref)
        claims = (await self._client.resource("v1", "persistentvolumeclaims").list(ref.namespace))["items"]
        return live, [claim for claim in claims if not meta.is_deleting(claim)]

    def copy(self, ref: Ref) -> Object | None:
        """Return the cached copy of a template."""
        return self._copies[ref.kind].informer.get(ref.key) if ref.kind in self._copies else None

    def outcome(self, ref: Ref) -> Outcome | None:
        """Return the outcome of the Work last submitted for a template, or None while it is pending."""
        outcome = self._outcomes.get(ref)
        return outcome if outcome and jsonvalue.equal(outcome.work, self._work.get(ref)) else None

    def in_sync(self, ref: Ref) -> bool:
        """Return whether the cached copy is what the last submitted Work made it."""
        outcome = self.outcome(ref)
        copy = self.copy(ref)
        return outcome is not None and copy is not None and jsonvalue.equal(outcome.content, copies.content(copy))

    def is_pending(self, ref: Ref) -> bool:
        """Return whether the cached copy is about to be changed by the last submitted Work."""
        outcome = self.outcome(ref)
        return ref in self._work and not (outcome and outcome.error) and not self.in_sync(ref)

    def wanted_replicas(self, ref: Ref) -> int:
        """Return the most replicas that the last submitted Work leaves a copy."""
        work = self._work.get(ref)
        if work is None:
            return sys.maxsize
        if work.manifest is None:
            return 0
        replicas = work.manifest["spec"].get("replicas")
        return replicas if isinstance(replicas, int) else sys.maxsize

    def submit(self, ref: Ref, work: Work) -> None:
        """Set what the member should have for a template. Call :meth:`watch` first, unless the manifest is None."""
        if work.manifest is None:
            copy = self.copy(ref)
            last = self._work.get(ref)
            is_gone = copy is None or ref.kind == CLAIM or not copies.is_copy(copy, self._hub.id)
            # A removal is remembered until the cache shows it, so that the copy's pods are not counted on.
            is_settled = last is None or (last.manifest is None and self.outcome(ref))
            if is_gone and is_settled:
                self.leave(ref)
                return
        if not jsonvalue.equal(self._work.get(ref), work):
            self._work[ref] = work
            self._queue.forget(str(ref))
            self._queue.add(str(ref))
        elif (outcome := self.outcome(ref)) and not outcome.error and not self.in_sync(ref):
            self._queue.add_after(str(ref), _REPAIR_DELAY)

    def leave(self, ref: Ref) -> None:
        """Stop maintaining a copy, and leave it as it is."""
        self._work.pop(ref, None)
        self._outcomes.pop(ref, None)

    async def _reconcile(self, key: str) -> None:
        """Write or delete one copy according to its Work, and report the outcome."""
        ref = Ref.parse(key)
        work = self._work.get(ref)
        if work is None:
            return
        api = self._copies[ref.kind].informer.resource
        if work.manifest is None and not work.deleted and self._is_needed(ref):
            self._queue.add_after(key, _RETRY_DELAY)
            return
        if any(self.copy(dependency) is None for dependency in work.dependencies):  # lost since the Work was submitted
            self._hub.enqueue(ref)
            self._queue.add_after(key, _RETRY_DELAY)
            return
        try:
            live = await _get(api, ref)
            if self._work.get(ref) is not work:
                return
            if work.manifest is not None:
                self._report(ref, Outcome(work, copies.content(await self._write(api, work, live))))
            elif await self._remove(api, work, live):
                self._report(ref, Outcome(work))
            else:
                self._queue.add_after(key, _REPAIR_DELAY)
        except (ApiError, TransportError, _Refused) as error:
            if not (isinstance(error, ApiError) and (error.conflict or error.already_exists)):
                self._report(ref, Outcome(work, error=_describe_error(error, work)))
            if isinstance(error, _Refused):
                self._queue.add_after(key, _RETRY_DELAY)
                return
            raise

    async def _remove(self, api: ResourceClient, work: Work, live: Object | None) -> bool:
        """Delete the member's object if it is our copy. Return False if the call must be repeated."""
        if live is None or not copies.is_copy(live, self._hub.id):
            return True
        return await delete_copy(api, live, keep_claims=not work.deleted)

    def _report(self, ref: Ref, outcome: Outcome) -> None:
        if ref in self._work and not jsonvalue.equal(self._outcomes.get(ref), outcome):
            self._outcomes[ref] = outcome
            self._hub.enqueue(ref)

    def _is_needed(self, ref: Ref) -> bool:
        """Return whether a workload here refers to a copy. A workload that stays with its volumes still needs it."""
        if ref.kind not in DEPENDENCIES or (copy := self.copy(ref)) is None:
            return False
        services = [copy] if ref.kind == SERVICE else []
        for kind, (informer, _) in self._copies.items():
            if kind in WORKLOADS:
                needs = (dependencies.find(workload, services) for workload in informer.list(ref.namespace))
                if not informer.has_synced or any((ref.kind, ref.name) in dependencies for dependencies in needs):
                    return True
        return False

    async def _write(self, api: ResourceClient, work: Work, live: Object | None) -> Object:
        """Create or update the copy, and return what the member stored."""
        assert work.manifest is not None
        manifest = work.manifest
        kind = Kind.from_object(work.manifest)
        await self._record_kind(api, kind)
        await self._record_claims(manifest)
        await self._secure_namespace(meta.namespace(manifest), work.pod_security)
        if live is None:
            return await self._create(api, work)
        owner = meta.labels(live).get(HUB_LABEL)
        if owner not in (None, self._hub.id):
            remedy = f"if that is gone, run 'mk8s federation join {self.name} --adopt {owner[:8]}'"
            raise _Refused(f"a {kind.name} of this name already exists, and belongs to another hub: {remedy}")
        made_from = meta.annotations(live).get(TEMPLATE_UID)
        uid = meta.annotations(manifest).get(TEMPLATE_UID)
        inherited = made_from != uid and meta.controller_of(live) is not None  # it has the label from its owner
        if (owner is None or inherited) and not work.overwrite:
            remedy = "delete it there, or set conflictResolution: Overwrite in the policy"
            raise _Refused(f"a {kind.name} of this name already exists, and is not a copy: {remedy}")
        if meta.is_deleting(live):
            raise _Refused(f"the previous {kind.name} is still being deleted")
        if made_from not in (None, ADOPTED, uid) and not inherited and kind != CLAIM:
            if not await delete_copy(api, live):  # the template was recreated, and its immutable fields may differ
                raise _Refused(f"the previous {kind.name} is still releasing its volumes")
            return await self._create(api, work)
        last = self._outcomes.get(Ref.from_object(manifest))
        if last and jsonvalue.equal(last.work, work) and jsonvalue.equal(last.content, copies.content(live)):
            return live
        try:
            merged = copies.merge(volumes.protect_claims(manifest, live, work.scaled_from), live)
        except KeyError, TypeError, AttributeError:
            if kind != JOB:
                raise
            raise _Refused("the overrides left no valid pod template") from None
        path = api.path(meta.namespace(manifest), meta.name(manifest))
        return await self._client.json("PUT", path, body=merged, params=_validation(work))

    async def _create(self, api: ResourceClient, work: Work) -> Object:
        """Create the copy, and first its namespace if the member lacks that."""
        assert work.manifest is not None
        manifest = work.manifest
        namespace = meta.namespace(work.manifest)
        try:
            return await self._client.json("POST", api.path(namespace), body=manifest, params=_validation(work))
        except ApiError as error:
            if not error.not_found:
                raise
            if (error.status.get("details") or {}).get("kind") != "namespaces":
                raise _Refused(f"{manifest['kind']} in {api.api_version} is not served: install its CRD") from None
        labels = dict(work.pod_security or {})
        metadata = {"name": namespace, "labels": labels, "annotations": {_NAMESPACE_LABELS: ",".join(sorted(labels))}}
        await self._client.resource("v1", "namespaces").create({"metadata": metadata})
        return await self._client.json("POST", api.path(namespace), body=manifest, params=_validation(work))

    async def _secure_namespace(self, name: str, labels: Mapping[str, str] | None) -> None:
        """Give a namespace that we created the hub's Pod Security labels. They also bind the pods of operators."""
        if labels is None or self._namespaces.get(name) == labels:
            return
        api = self._client.resource("v1", "namespaces")
        namespace = await _get(api, Ref(Kind("", "Namespace"), "", name))
        if namespace and (keys := meta.annotations(namespace).get(_NAMESPACE_LABELS)) is not None:
            current = {key: meta.labels(namespace).get(key) for key in keys.split(",") if key}
            if current != labels:
                annotations = {_NAMESPACE_LABELS: ",".join(sorted(labels))}
                metadata = {"labels": {**dict.fromkeys(current), **labels}, "annotations": annotations}
                await api.patch(name, {"metadata": metadata})
        self._namespaces[name] = labels

    async def _record_claims(self, manifest: Object) -> None:
        """Note a workload's claims in the Cluster's status before they are made, so that they are known in an outage.

        Entries whose claims are gone are dropped on the way.
        """
        if volumes.patterns(manifest) <= self._recorded_claims:
            return
        async with self._recording:
            listed = await self._client.resource("v1", "persistentvolumeclaims", metadata_only=True).list()
            existing = {name for key in map(meta.key, listed["items"]) for name in (key, volumes.pattern_of(key))}
            wanted = [work.manifest for work in self._work.values() if work.manifest]
            still_used = self._recorded_claims & existing.union(*map(volumes.patterns, wanted))
            claims = still_used | volumes.patterns(manifest)
            patch = {"status": {"volumeClaims": sorted(claims)}}
            await self._hub.clusters.resource.patch(self.name, patch, subresource="status")
            self._recorded_claims = claims

    async def _record_kind(self, api: ResourceClient, kind: Kind) -> None:
        """Note in the Cluster's status that the member has copies of a kind, before the first one is written."""
        entry = {"apiVersion": api.api_version, "kind": kind.name, "resource": api.plural}
        async with self._recording:
            if entry not in self._recorded_kinds:
                patch = {"status": {"propagatedKinds": [*self._recorded_kinds, entry]}}
                await self._hub.clusters.resource.patch(self.name, patch, subresource="status")
                self._recorded_kinds.append(entry)


async def _get(api: ResourceClient, ref: Ref) -> Object | None:
    try:
        return await api.get(ref.name, ref.namespace)
    except ApiError as error:
        if error.not_found:
            return None
        raise


def _validation(work: Work) -> dict[str, str]:
    """Return the query that makes a member refuse a misspelt path, instead of dropping it."""
    return {"fieldValidation": "Strict"} if work.patched_by else {}


def _describe_error(error: Exception, work: Work) -> str:
    message = error_text(error)
    if work.patched_by and isinstance(error, ApiError) and "unknown field" in message:
        return f"{message} (check the paths in OverridePolicy {', '.join(work.patched_by)})"
    return message
