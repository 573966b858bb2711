"""Takes a workload over from the hub's own controllers, writes its status in their place, and hands it back.

Karmada's hub runs no workload controllers. Ours may, so the template gets a label that minik8s' controllers respect.
Other controllers give themselves away by overwriting the status that we wrote. Then the template is *contested*: it
is left to them, rather than run twice.
"""

import asyncio
from dataclasses import dataclass

from minik8s.addons.federation.hub import Hub
from minik8s.addons.federation.kinds import DAEMON_SET, DEPLOYMENT, JOB, STATEFUL_SET, Kind, Ref
from minik8s.addons.federation.status import differs
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Informer, ResourceClient
from minik8s.kubeclient.federation import GROUP, JOB_MANAGER, MANAGED_BY, MANAGED_BY_LABEL, RUNS_IN_HUB
from minik8s.util.formats import jsonvalue
from minik8s.util.world import current_world

#: On a template: the name of its binding. It tells our label from one that the user set ahead of a policy.
_BINDING = f"{GROUP}/binding"
#: What the hub's controllers create for a workload. The Jobs of a CronJob are left to finish.
_CHILDREN = {DEPLOYMENT: ("apps/v1", "replicasets"), STATEFUL_SET: ("v1", "pods"), DAEMON_SET: ("v1", "pods")}
#: Seconds for which our status must stand before the hub's pods are deleted.
_QUIET = 2.0
#: Foreign status writes after which a template is contested.
_MAX_OVERWRITES = 2


@dataclass
class _Record:
    """The last status that we wrote to a template, and how often others have replaced ours."""

    status: Object
    version: int
    quiet_from: float
    overwrites: int = 0


class Handover:
    """Keeps the hub's own controllers from running federated workloads. ``api`` is the client of a template's kind."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._children: dict[tuple[str, str], Informer] = {}
        self._records: dict[Ref, _Record] = {}

    async def claim(self, api: ResourceClient, template: Object) -> Object:
        """Mark a workload as federated, and return it as it is then."""
        ref = Ref.from_object(template)
        labelled = meta.labels(template).get(MANAGED_BY_LABEL) == MANAGED_BY
        if ref.kind == JOB or (labelled and _BINDING in meta.annotations(template)):
            return template
        self.forget(ref)
        return await _mark(api, template, MANAGED_BY, {_BINDING: ref.binding_name, RUNS_IN_HUB: None})

    async def leave_in_hub(self, api: ResourceClient, template: Object) -> None:
        """Let the hub's controllers run a workload although a policy selects it."""
        self.forget(Ref.from_object(template))
        if meta.labels(template).get(MANAGED_BY_LABEL) == MANAGED_BY:
            await _mark(api, template, None, {_BINDING: None, RUNS_IN_HUB: "true"})

    async def release(self, api: ResourceClient, template: Object) -> None:
        """Let the hub's controllers have a workload again, if we claimed it."""
        if _BINDING in meta.annotations(template):
            await _mark(api, template, None, {_BINDING: None})

    async def has_children(self, template: Object) -> bool:
        """Return whether the hub's controllers have created something for a workload that is still there."""
        return bool(await self._children_of(template))

    def forget(self, ref: Ref) -> None:
        """Drop what is remembered about a template."""
        self._records.pop(ref, None)

    def is_stale(self, template: Object) -> bool:
        """Return whether a cached template is older than our last status write."""
        record = self._records.get(Ref.from_object(template))
        return record is not None and int(template["metadata"]["resourceVersion"]) < record.version

    async def obstacle(self, template: Object) -> str:
        """Return why the hub's own controllers cannot be stopped from running this workload, or an empty string."""
        ref = Ref.from_object(template)
        if ref.kind == JOB:
            if template["spec"].get("managedBy") == JOB_MANAGER:
                return ""
            return f"this Job runs in the hub: create it again after its policy, or with spec.managedBy: {JOB_MANAGER}"
        record = self._records.get(ref)
        if record and record.overwrites >= _MAX_OVERWRITES and await self._children_of(template):
            remedy = f"restart its controller manager with --controllers=*,-{ref.kind.name.lower()}, then the add-on"
            return f"the hub runs this {ref.kind.name} itself: {remedy}"
        return ""

    async def write_status(self, api: ResourceClient, template: Object, status: Object) -> None:
        """Write a template's summed status if it has changed, and note if someone else replaced the last one."""
        ref = Ref.from_object(template)
        now = current_world().monotonic()
        if differs(template.get("status"), status):
            stored = await api.update_status({**template, "status": status})
        else:
            stored = template
        version = int(stored["metadata"]["resourceVersion"])
        record = self._records.setdefault(ref, _Record(template.get("status") or {}, version, now + _QUIET))
        if not jsonvalue.equal(record.status, template.get("status") or {}):
            record.overwrites += 1
            record.quiet_from = now + _QUIET
            self._hub.enqueue(ref)
        record.status = stored.get("status") or {}
        record.version = version

    async def stop_in_hub(self, template: Object) -> None:
        """Delete what the hub's controllers created for a workload before it was claimed."""
        ref = Ref.from_object(template)
        children = await self._children_of(template)
        record = self._records.get(ref)
        if not children or record is None:
            return
        if (wait := record.quiet_from - current_world().monotonic()) > 0:
            self._hub.queue.add_after(str(ref), wait)
            return
        api = self._children[_CHILDREN[ref.kind]].resource
        for child in children:
            try:
                await api.delete(meta.name(child), ref.namespace, uid=meta.uid(child), propagation_policy="Background")
            except ApiError as error:
                if not error.not_found:
                    raise

    async def _children_of(self, template: Object) -> list[Object]:
        """Return the ReplicaSets or pods that a workload controls in the hub. Their cache starts on first use."""
        resource = _CHILDREN.get(Kind.from_object(template))
        if resource is None:
            return []
        if resource not in self._children:
            api = self._hub.client.resource(*resource, metadata_only=True)
            informer = Informer(api, transform=_identity_only)
            self._children[resource] = informer
            informer.add_index("owner", lambda child: [(meta.controller_of(child) or {}).get("uid", "")])
            informer.on(add=self._child_changed, delete=self._child_changed)
            self._hub.start(informer)
        async with asyncio.timeout(5):
            await self._children[resource].wait_synced()
        owned = self._children[resource].by_index("owner", meta.uid(template))
        return [obj for obj in owned if meta.namespace(obj) == meta.namespace(template) and not meta.is_deleting(obj)]

    def _child_changed(self, child: Object) -> None:
        if owner := meta.controller_of(child):
            ref = Ref(Kind.from_object(dict(owner)), meta.namespace(child), owner["name"])
            if ref in self._records:
                self._hub.enqueue(ref)


def _identity_only(obj: Object) -> Object:
    fields = ("name", "namespace", "uid", "resourceVersion", "ownerReferences", "deletionTimestamp")
    return {"metadata": {field: value for field, value in obj["metadata"].items() if field in fields}}


async def _mark(
    api: ResourceClient, template: Object, manager: str | None, annotations: dict[str, str | None]
) -> Object:
    """Patch a template's managed-by label and its annotations. None removes a key."""
    version = template["metadata"]["resourceVersion"]  # the caller has decided on this version
    metadata = {"resourceVersion": version, "labels": {MANAGED_BY_LABEL: manager}, "annotations": annotations}
    return await api.patch(meta.name(template), {"metadata": metadata}, meta.namespace(template))
