"""Submits a template's copy to each member, unless the hub would refuse it or a dependency is missing there."""

from collections.abc import Mapping

from minik8s.addons.federation import copies, dependencies, overrides, placement, quota, volumes
from minik8s.addons.federation.admission import RETRY_DELAY, Admission
from minik8s.addons.federation.hub import Hub, dependencies_of, targets_of
from minik8s.addons.federation.kinds import JOB, SERVICE, WORKLOADS, Kind, Ref, is_finished, will_propagate
from minik8s.addons.federation.member import Member, Work
from minik8s.addons.federation.report import Observation
from minik8s.addons.federation.selection import best_policy
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.federation import ADOPTED, TEMPLATE_UID

#: Seconds between checks for a dependency that is still being copied.
_POLL = 0.1
_POD_SECURITY = "pod-security.kubernetes.io/"


class Dispatch:
    """One round of submitting a template to the members. A non-empty ``refusal`` says why none may get it now."""

    def __init__(self, hub: Hub, admission: Admission, template: Object, binding: Object, refusal: str) -> None:
        self._hub = hub
        self._admission = admission
        self._template = template
        self._binding = binding
        self._refusal = refusal
        self._ref = Ref.from_object(template)

    async def run(self, members: Mapping[str, Member]) -> dict[str, Observation]:
        """Submit the desired copy to each ready member, and return the state in each member that the binding names."""
        ref = self._ref
        targets = {target["name"]: target for target in self._binding["spec"]["clusters"]}
        observations = dict.fromkeys(targets, Observation(reachable=False))
        for name, member in members.items():
            if (cluster := self._hub.clusters.get(name)) is None:
                continue
            if name not in targets:
                member.submit(ref, Work(None))
            elif is_finished(self._template):
                member.leave(ref)  # a deleted copy must not run again
                observations[name] = Observation(copy=member.copy(ref), applied=True)
            elif ref.kind in WORKLOADS and not member.has_listed(ref.kind):
                observations[name] = Observation()  # it was scheduled as if it had no ready pods
            else:
                observations[name] = await self._submit(member, cluster, targets[name])
        return observations

    async def _submit(self, member: Member, cluster: Object, target: Object) -> Observation:
        """Submit the copy to one member, or hold it back if an override, admission or a dependency is in the way."""
        ref = self._ref
        copy = member.copy(self._ref)
        if copy and meta.annotations(copy).get(TEMPLATE_UID) not in (meta.uid(self._template), ADOPTED):
            copy = None  # of an earlier template with this name
        try:
            work = self._build_work(cluster, target, copy)
        except overrides.OverrideError as error:
            is_divided = placement.is_divided(self._binding["spec"].get("placement"))
            return self._hold(member, target if is_divided else {}, copy, str(error))
        assert work.manifest is not None
        warning = ""
        if ref.kind in WORKLOADS:
            target = {**target, "replicas": work.manifest["spec"].get("replicas")}
            if refusal := self._refusal or await self._admission.refusal(self._template, work.manifest, member.name):
                return self._hold(member, target, copy, refusal)
            missing = await self._missing_dependencies(member, work.manifest)
            failed = {needed: error for needed, error in missing.items() if error}
            is_any_pending = len(failed) < len(missing)
            if missing:
                self._hub.queue.add_after(str(ref), _POLL if is_any_pending else RETRY_DELAY)
            warning = "; ".join(f"it needs {needed.kind.name} {needed.name}: {why}" for needed, why in failed.items())
            # Pods read nothing from a Service, so they may run beside the member's own.
            if is_any_pending or any(needed.kind != SERVICE for needed in failed):
                return self._hold(member, target, copy, warning)
            work = work._replace(
                dependencies=tuple(needed for needed in self._referenced_by(work.manifest) if member.copy(needed))
            )
        member.submit(ref, work)
        outcome = member.outcome(ref)
        return Observation(copy=copy, applied=member.in_sync(ref), error=(outcome.error if outcome else "") or warning)

    def _build_work(self, cluster: Object, target: Object, copy: Object | None) -> Work:
        """Build what a member should have. Raises OverrideError."""
        ref = self._ref
        spec = self._binding["spec"]
        replicas = target.get("replicas")
        pruned = copies.prune(self._template, replicas)
        if ref.kind == JOB and copy:  # its pod template is immutable, whatever the LimitRanges have become
            for container, existing in zip(quota.containers(pruned), quota.containers(copy), strict=False):
                container["resources"] = existing.get("resources", {})
        else:
            quota.apply_limit_ranges(pruned, self._hub.limit_ranges.by_index("namespace", ref.namespace))
        policies = self._hub.overrides.by_index("namespace", ref.namespace)
        manifest = overrides.apply(pruned, policies, cluster)
        divided = replicas is not None and placement.is_divided(spec.get("placement"))
        if divided and manifest["spec"].get("replicas") != replicas:
            raise overrides.OverrideError("spec.replicas cannot be overridden when replicas are Divided: use weights")
        patched_by = overrides.with_plaintext(pruned, policies, cluster)
        copies.stamp(manifest, self._template, self._hub.id)
        labels = meta.labels(self._hub.namespaces.get(ref.namespace) or {"metadata": {}})
        scaled_from = target.get("scaledFrom", 0)
        return Work(
            volumes.protect_claims(manifest, copy, scaled_from),
            overwrite=spec.get("conflictResolution") == "Overwrite",
            scaled_from=scaled_from,
            patched_by=patched_by,
            pod_security={key: value for key, value in labels.items() if key.startswith(_POD_SECURITY)},
        )

    def _hold(self, member: Member, target: Object, copy: Object | None, error: str) -> Observation:
        """Leave a member's copy as it is, except that it may lose replicas."""
        replicas = target.get("replicas")
        scaled_from = target.get("scaledFrom", 0)
        if error and copy and isinstance(replicas, int) and replicas < copy["spec"].get("replicas", 0):
            member.submit(self._ref, Work(copies.scaled(copy, replicas), scaled_from=scaled_from))
        elif error or not member.is_pending(self._ref):
            member.leave(self._ref)
        return Observation(copy=copy, error=error)

    def _referenced_by(self, manifest: Object) -> list[Ref]:
        return sorted(Ref(kind, self._ref.namespace, name) for kind, name in dependencies.find(manifest, ()))

    async def _missing_dependencies(self, member: Member, manifest: Object) -> dict[Ref, str]:
        """Return the propagated objects that the pods need and the member lacks, each with its error if it failed.

        Without them, pods would start with the member's own object of that name, or without an optional one.
        """
        declared = set(dependencies_of(self._binding))
        policies = self._hub.policies.by_index("namespace", self._ref.namespace)
        selected = {
            Kind.from_object(selector) for policy in policies for selector in policy["spec"]["resourceSelectors"]
        }
        missing = {}
        for ref in sorted(declared.union(self._referenced_by(manifest))):
            if ref.kind in selected or self._hub.binding(ref):
                await self._hub.templates(ref.kind)
            template = self._hub.cached_template(ref)
            binding = self._hub.binding(ref)
            copy = member.copy(ref)
            has_arrived = copy and meta.controller_of(copy) is None
            if template is None or not will_propagate(template) or has_arrived:
                continue
            is_coming = member.name in targets_of(binding) if binding else best_policy(policies, template) is not None
            if is_coming or ref in declared:
                items = ((binding or {}).get("status") or {}).get("aggregatedStatus", ())
                missing[ref] = "".join(i.get("appliedMessage", "") for i in items if i["clusterName"] == member.name)
        return missing
