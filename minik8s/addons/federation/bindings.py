"""The binding controller: finds each template's policy, schedules it, submits it to members, and sums its status.

Upstream: Karmada's detector, scheduler, and binding and binding status controllers, in one loop. The ResourceBinding
holds all that must survive a restart, and a change is stored there before it reaches any member.
"""

from collections.abc import Mapping
from functools import partial

from minik8s.addons.federation import dependencies, pinning, placement, report, status, volumes
from minik8s.addons.federation.admission import Admission
from minik8s.addons.federation.dispatch import Dispatch
from minik8s.addons.federation.handover import Handover
from minik8s.addons.federation.hub import MAX_RETRY_DELAY, Hub, dependencies_of, targets_of
from minik8s.addons.federation.kinds import (
    DAEMON_SET,
    DEPENDENCIES,
    SCALABLE,
    SERVICE,
    WORKLOADS,
    Kind,
    Ref,
    will_propagate,
)
from minik8s.addons.federation.member import Member, Work
from minik8s.addons.federation.placement import Decision, Targets
from minik8s.addons.federation.report import Observation
from minik8s.addons.federation.scheduler import Scheduling
from minik8s.addons.federation.selection import best_policy
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Controller, ResourceClient
from minik8s.kubeclient.discovery import ApiResource
from minik8s.kubeclient.federation import API_VERSION
from minik8s.util.formats import jsonvalue

#: What a binding copies from its policy, and goes on using if the policy is deleted.
_FROM_POLICY = ("placement", "propagateDeps", "conflictResolution", "statefulReplicas", "failover")
#: Seconds for which dependencies outlive a deleted binding, in case it is recreated at once.
_DEPENDENCY_GRACE = 1.0
#: Requeue delays while the cache lacks our last write, and while a member's first list is pending.
_STALE_CACHE_DELAY = 0.5
_FIRST_LIST_DELAY = 0.05
#: The reasons for which the members run fewer replicas than the template has.
_INCOMPLETE = ("ExceededQuota", "ClusterUnjoined", "WaitingForVolumes")


class BindingController:
    """Reconciles templates. ``members`` is the cluster controller's live map of the ready members."""

    def __init__(self, hub: Hub, members: Mapping[str, Member]) -> None:
        self._hub = hub
        self._members = members
        self._handover = Handover(hub)
        self._admission = Admission(hub)
        self._api = hub.bindings.resource
        #: The resourceVersion of our last write to each binding, until the cache has it.
        self._written: dict[Ref, int] = {}
        hub.on_template.append(self._template_changed)
        hub.bindings.on(partial(self._binding_changed, {"spec": {}}), self._binding_changed, self._binding_deleted)
        hub.namespaces.on(update=lambda _, namespace: hub.enqueue_bindings(meta.name(namespace)))
        hub.limit_ranges.on_any(lambda limits: hub.enqueue_bindings(meta.namespace(limits)))

    async def run(self) -> None:
        """Process templates until cancelled."""
        await Controller("binding", self._reconcile, queue=self._hub.queue).run()

    def _template_changed(self, template: Object) -> None:
        self._hub.enqueue(Ref.from_object(template))
        if Kind.from_object(template) == SERVICE:  # it may have begun or ceased to select a workload's pods
            for binding in self._hub.bindings.by_index("namespace", meta.namespace(template)):
                if binding["spec"].get("propagateDeps"):
                    self._hub.enqueue(Ref.bound_by(binding))

    def _binding_changed(self, old: Object, new: Object) -> None:
        self._hub.enqueue(Ref.bound_by(new))
        if old["spec"] != new["spec"]:
            for ref in (*dependencies_of(old), *dependencies_of(new)):
                self._hub.enqueue(ref)
        if Ref.bound_by(new).kind in DEPENDENCIES and _has_apply_failed(new) and not _has_apply_failed(old):
            self._hub.enqueue_bindings(meta.namespace(new))  # any workload may need it

    def _binding_deleted(self, binding: Object) -> None:
        self._written.pop(Ref.bound_by(binding), None)
        self._hub.enqueue(Ref.bound_by(binding))
        for ref in dependencies_of(binding):
            self._hub.queue.add_after(str(ref), _DEPENDENCY_GRACE)

    async def _reconcile(self, key: str) -> None:
        """Propagate a template, or withdraw its copies if it is gone or no longer selected."""
        ref = Ref.parse(key)
        templates = await self._hub.templates(ref.kind)
        resource = await self._hub.resource(ref.kind)
        if templates is None or resource is None:
            await self._kind_unknown(ref)
            return
        template = templates.get(ref.key)
        binding = self._hub.binding(ref)
        if self._is_stale(ref, binding) or (template and self._handover.is_stale(template)):
            self._hub.queue.add_after(key, _STALE_CACHE_DELAY)  # normally the watch event for our write comes first
            return
        is_deleted = template is None or meta.is_deleting(template)
        if is_deleted and binding and _is_orphaned(template, binding):
            self._admission.forget(ref)  # as with --cascade=orphan in one cluster, the pods stay
            for member in self._members.values():
                member.leave(ref)
        elif template is None or not will_propagate(template):
            await self._withdraw(ref, binding, deleted=is_deleted)
        elif binding and binding["spec"]["resource"].get("uid") != meta.uid(template):
            await self._delete(binding)
        elif (spec := await self._binding_spec(template, binding)) is None:
            await self._withdraw(ref, binding)
            await self._handover.release(templates.resource, template)
        else:
            await self._propagate(resource, template, binding, spec)

    def _is_stale(self, ref: Ref, binding: Object | None) -> bool:
        """Return whether the cached binding predates our last write. A missing one is created, which fails if stale."""
        if binding and int(binding["metadata"]["resourceVersion"]) < self._written.get(ref, 0):
            return True
        self._written.pop(ref, None)
        return False

    async def _kind_unknown(self, ref: Ref) -> None:
        """Remove the copies of a kind that the hub no longer serves, once garbage collection has taken the binding."""
        if self._hub.binding(ref) is None:
            await self._withdraw(ref, None, deleted=True)
        else:
            self._hub.queue.add_after(str(ref), MAX_RETRY_DELAY)

    async def _withdraw(self, ref: Ref, binding: Object | None, *, deleted: bool = False) -> None:
        """Delete a template's binding and its copies. ``deleted`` means that the user deleted the template."""
        self._handover.forget(ref)
        self._admission.forget(ref)
        if binding:
            await self._delete(binding)
        for member in self._members.values():
            member.submit(ref, Work(None, deleted=deleted))

    async def _delete(self, binding: Object) -> None:
        version = binding["metadata"]["resourceVersion"]  # it may have been orphaned since
        try:
            await self._api.delete(meta.name(binding), meta.namespace(binding), resource_version=version)
        except ApiError as error:
            if not error.not_found:
                raise

    async def _binding_spec(self, template: Object, binding: Object | None) -> Object | None:
        """Return a binding's new spec, without its clusters; None if no policy or workload selects the template."""
        ref = Ref.from_object(template)
        policy = best_policy(self._hub.policies.by_index("namespace", ref.namespace), template)
        source = (policy or binding or {"spec": {}})["spec"]
        spec = {field: source[field] for field in _FROM_POLICY if field in source} if "placement" in source else {}
        parents = self._parents(ref)
        if not spec and not parents:
            return None
        identity = {"apiVersion": template["apiVersion"], "kind": template["kind"], "name": ref.name}
        spec["resource"] = {**identity, "uid": meta.uid(template)}
        if policy:
            spec["policy"] = meta.name(policy)
        if parents:
            spec["requiredBy"] = sorted(map(meta.name, parents))
            if all(parent["spec"].get("conflictResolution") == "Overwrite" for parent in parents):
                spec.setdefault("conflictResolution", "Overwrite")
        if ref.kind in SCALABLE:
            spec["replicas"] = template["spec"].get("replicas", 1)
        if spec.get("propagateDeps") and ref.kind in WORKLOADS:
            services = await self._hub.templates(SERVICE)
            needed = sorted(dependencies.find(template, services.list(ref.namespace) if services else ()))
            spec["dependencies"] = [{"apiVersion": "v1", "kind": kind.name, "name": name} for kind, name in needed]
            for kind, _ in needed:
                await self._hub.templates(kind)
        return spec

    def _parents(self, ref: Ref) -> list[Object]:
        """Return the bindings of the workloads that depend on this object."""
        return self._hub.bindings.by_index("dependency", str(ref))

    async def _propagate(self, resource: ApiResource, template: Object, binding: Object | None, spec: Object) -> None:
        """Schedule a template, store its binding, submit it to the members, and write both statuses."""
        ref = Ref.from_object(template)
        api = self._hub.client.resource(resource.api_version, resource.plural)
        members = dict(self._members)  # those that the decision is made for: one that returns meanwhile must not get it
        has_listed = [member.watch(resource) for member in members.values()]
        if not all(has_listed):
            self._hub.queue.add_after(str(ref), _FIRST_LIST_DELAY)
            return
        refusal = ""
        if ref.kind in WORKLOADS:
            decision, refusal = await self._schedule_workload(resource, template, binding, spec, members)
            if decision.reason != "RunsInHub":
                template = await self._handover.claim(api, template)
        else:
            decision = await self._schedule(resource, template, binding, spec, members)
        self._record_decision(decision, template, binding, spec)
        binding = await self._store(template, binding, spec)
        if decision.deferred:
            observations = dict.fromkeys(targets_of(binding), Observation())
        else:
            observations = await Dispatch(self._hub, self._admission, template, binding, refusal).run(members)
        await self._store_status(template, binding, report.binding_status(binding, decision, observations))
        if ref.kind in WORKLOADS and decision.reason != "RunsInHub":
            await self._sum_status(api, template, binding, decision, observations)

    async def _schedule(
        self, resource: ApiResource, template: Object, binding: Object | None, spec: Object, members: dict[str, Member]
    ) -> Decision:
        """Place a template that has no pods by its own policy, and add the members of the workloads that need it."""
        inherited: Targets = {
            name: None for parent in self._parents(Ref.from_object(template)) for name in targets_of(parent)
        }
        if "placement" not in spec:
            return Decision(inherited)
        own = await Scheduling(self._hub, members, template, spec, binding).decide(resource, has_hub_pods=False)
        return own._replace(targets=inherited | own.targets)

    async def _schedule_workload(
        self, resource: ApiResource, template: Object, binding: Object | None, spec: Object, members: dict[str, Member]
    ) -> tuple[Decision, str]:
        """Place as much of a workload as the hub's quotas allow, and record the charge in ``spec``.

        Return the decision and, if the quotas refuse the template as it is, why.
        """
        ref = Ref.from_object(template)
        pinned = binding["spec"].get("pinned") if binding else None
        if obstacle := await self._handover.obstacle(template):
            self._admission.forget(ref)
            return Decision(targets_of(binding) if pinned else {}, "RunsInHub", obstacle, pinned), ""
        has_hub_pods = await self._handover.has_children(template)
        allowance = await self._admission.allow(template, binding, has_hub_pods=has_hub_pods)
        allowed = template
        if ref.kind in SCALABLE:
            allowed = {**template, "spec": {**template["spec"], "replicas": allowance.charge["pods"]}}
        scheduling = Scheduling(self._hub, members, allowed, spec, binding)
        decision = await scheduling.decide(resource, has_hub_pods=has_hub_pods)
        if decision.reason == "RunsInHub":
            self._admission.forget(ref)
            api = self._hub.client.resource(resource.api_version, resource.plural)
            await self._handover.leave_in_hub(api, template)
            return decision, ""
        spec["admitted"] = allowance.charge
        if allowance.message and decision.reason == "Success":
            decision = decision._replace(reason="ExceededQuota", message=allowance.message)
        if has_hub_pods and not decision.message:
            decision = decision._replace(message="the hub's own pods run until as many are ready in the members")
        return decision, allowance.message if allowance.refused else ""

    def _record_decision(self, decision: Decision, template: Object, binding: Object | None, spec: Object) -> None:
        """Write a decision into a binding's new ``spec``."""
        scaled_from = {}
        if binding and volumes.deletes_claims(template, "whenScaled"):
            scaled_from = pinning.scaled_from(binding["spec"], spec, decision.targets)
        # A member's last claim is deleted only if its copy is scaled to 0, and not if the copy is removed.
        staying = [meta.name(cluster) for cluster in self._hub.clusters.list() if not meta.is_deleting(cluster)]
        targets = {**{name: 0 for name in staying if name in scaled_from}, **decision.targets}
        spec["clusters"] = []
        for name, replicas in sorted(targets.items()):
            fields = {"name": name, "replicas": replicas, "scaledFrom": scaled_from.get(name)}
            spec["clusters"].append({field: value for field, value in fields.items() if value is not None})
        if decision.pinned:
            spec["pinned"] = decision.pinned

    async def _sum_status(
        self,
        api: ResourceClient,
        template: Object,
        binding: Object,
        decision: Decision,
        observations: dict[str, Observation],
    ) -> None:
        """Write a workload's summed status, and stop the hub's own pods once the members can replace them."""
        expected = report.expected(binding, observations).values()
        applied = [observation.copy for observation in expected if observation.applied and observation.copy]
        up_to_date = list(filter(status.is_observed, applied))
        current = bool(expected) and len(up_to_date) == len(expected) and decision.reason not in _INCOMPLETE
        copies = {name: observation.copy for name, observation in observations.items() if observation.copy}
        await self._handover.write_status(api, template, status.aggregate(template, copies, current=current))

        wanted = 1 if Kind.from_object(template) == DAEMON_SET else placement.replicas_of(template) or 0
        admitted = binding["spec"].get("admitted", {}).get("pods", wanted)
        needed = min(wanted, max(1, admitted))
        if up_to_date and sum(map(status.serving, up_to_date)) >= needed:
            await self._handover.stop_in_hub(template)

    async def _store(self, template: Object, binding: Object | None, spec: Object) -> Object:
        """Create or update a binding, record events about what changed, and return it as stored."""
        ref = Ref.from_object(template)
        if binding is None:
            owner = {**spec["resource"], "controller": True}
            metadata = {"name": ref.binding_name, "namespace": ref.namespace, "ownerReferences": [owner]}
            new = {"apiVersion": API_VERSION, "kind": "ResourceBinding", "metadata": metadata, "spec": spec}
            stored = await self._api.create(new)
        elif not jsonvalue.equal(binding["spec"], spec):
            stored = await self._api.update({**binding, "spec": spec})
        else:
            return binding
        self._written[ref] = int(stored["metadata"]["resourceVersion"])
        if "placement" in spec and targets_of(stored) != targets_of(binding):
            shown = [name if count is None else f"{name} ({count})" for name, count in targets_of(stored).items()]
            self._hub.events.event(template, "Normal", "Scheduled", f"Placed on {', '.join(shown) or 'no member'}")
        if binding and "policy" in binding["spec"] and "policy" not in spec:
            message = f"It keeps its last placement. To withdraw it, delete resourcebinding/{ref.binding_name}"
            if "pinned" in spec:
                message += "; its data stays in the members"
            self._hub.events.event(template, "Warning", "NoPolicy", f"No policy selects this any more. {message}")
        return stored

    async def _store_status(self, template: Object, binding: Object, status: Object) -> None:
        """Write a binding's status if it has changed, with an event for each new message of a condition."""
        if jsonvalue.equal(binding.get("status"), status):
            return
        stored = await self._api.update_status({**binding, "status": status})
        self._written[Ref.from_object(template)] = int(stored["metadata"]["resourceVersion"])
        for condition in status["conditions"]:
            reason = condition.get("reason", "")  # a condition that somebody else has written may lack these
            message = condition.get("message", "")
            is_unscheduled = (condition["type"], condition["status"]) == ("Scheduled", "False")
            if message in ("", (meta.get_condition(binding, condition["type"]) or {}).get("message")):
                continue
            if reason == "ApplyFailed" or is_unscheduled:
                self._hub.events.event(template, "Warning", reason, message)
            elif condition["type"] == "Scheduled":
                self._hub.events.event(template, "Normal", "Scheduled", message)


def _has_apply_failed(binding: Object) -> bool:
    return (meta.get_condition(binding, "FullyApplied") or {}).get("reason") == "ApplyFailed"


def _is_orphaned(template: Object | None, binding: Object) -> bool:
    """Return whether a binding's template is being deleted with ``--cascade=orphan``, or has been."""
    is_orphaning = template is not None and meta.has_finalizer(template, meta.ORPHAN_FINALIZER)
    return is_orphaning or not meta.owner_references(binding)
