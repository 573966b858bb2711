"""Gathers what placing a template depends on, and chooses between :mod:`.placement` and :mod:`.pinning`.

A binding that has no pins yet may still belong to a workload with data: it may be recreated, adopted, or running in
the hub. So the members and the hub are first asked for its copies and claims.
"""

import asyncio
import contextlib
from collections.abc import Mapping

from minik8s.addons.federation import copies, overrides, pinning, placement, status, volumes
from minik8s.addons.federation.hub import Hub, targets_of
from minik8s.addons.federation.kinds import CLAIM, INDIVISIBLE, JOB, SCALABLE, WORKLOADS, Ref, is_finished
from minik8s.addons.federation.member import Member
from minik8s.addons.federation.pinning import Holding, Pins
from minik8s.addons.federation.placement import Candidates, Decision, Targets
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, TransportError
from minik8s.kubeclient.discovery import ApiResource
from minik8s.kubeclient.federation import ADOPTED, HUB_LABEL, TEMPLATE_UID

#: Seconds for which a member is asked what it has, and after which one that did not answer is asked again.
_SURVEY_TIMEOUT = 5.0
_SELECTED_NODE = "volume.kubernetes.io/selected-node"


class Scheduling:
    """One decision for one template. ``spec`` is its binding's new spec, and ``members`` are the reachable ones."""

    def __init__(
        self, hub: Hub, members: Mapping[str, Member], template: Object, spec: Object, binding: Object | None
    ) -> None:
        self._hub = hub
        self._members = members
        self._template = template
        self._spec = spec
        self._stored: Object = binding["spec"] if binding else {}
        self._ref = Ref.from_object(template)
        self._previous = targets_of(binding)
        self._divided = placement.is_divided(spec["placement"]) and self._ref.kind in SCALABLE | INDIVISIBLE
        self._rebalance = "rescheduleTriggeredAt" in self._stored
        self._command = f"'mk8s federation rebalance {self._ref.kind.name.lower()}/{self._ref.name}'"

    async def decide(self, resource: ApiResource, *, has_hub_pods: bool) -> Decision:
        """Place the template. The reason RunsInHub means that its data is there."""
        template = self._template
        policy = self._spec["placement"]
        workload = self._with_volumes() if self._spec.get("statefulReplicas") != "Movable" else None
        if workload is None or is_finished(template):
            failover = self._rebalance or self._spec.get("failover", {}).get("enabled", True)
            clusters = self._hub.clusters.list()
            previous = self._previous if self._stored else self._existing()
            return placement.schedule(template, policy, clusters, previous, *self._serving(), failover=failover)
        members = placement.candidates(policy, self._hub.clusters.list())
        if self._rebalance and members.weights:
            pins = pinning.rebalance(workload, members, divided=self._divided)
        elif "pinned" in self._stored:
            pins = Pins.load(self._stored["pinned"])
        else:
            recovered = await self._recover(workload, resource, members, has_hub_pods)
            if isinstance(recovered, Decision):
                return recovered
            pins = recovered
        return pinning.schedule(workload, members, pins, self._previous, *self._serving(), divided=self._divided)

    def _existing(self) -> Targets:
        """Return where the template's copies are, which stands for the last decision if its binding was deleted."""
        copies = {name: member.copy(self._ref) for name, member in self._members.items()}
        return {
            name: placement.replicas_of(copy)
            for name, copy in copies.items()
            if copy and meta.annotations(copy).get(TEMPLATE_UID) == meta.uid(self._template)
        }

    def _with_volumes(self) -> Object | None:
        """Return the template if it has volumes, else the copy to which an override adds some, else None."""
        if volumes.has_volumes(self._template):
            return self._template
        policies = self._hub.overrides.by_index("namespace", self._ref.namespace)
        for cluster in self._hub.clusters.list() if policies and self._ref.kind in WORKLOADS else ():
            try:
                manifest = overrides.apply(copies.prune(self._template, None), policies, cluster)
            except overrides.OverrideError:
                if "pinned" in self._stored:  # a broken override must not unpin it
                    return self._template
                continue
            if volumes.has_volumes(manifest):
                replicas = {key: value for key, value in self._template["spec"].items() if key == "replicas"}
                return {**manifest, "spec": manifest["spec"] | replicas}
        return None

    def _serving(self) -> tuple[dict[str, int], set[str]]:
        """Return the ready replicas in each member, and the members in which that number may be out of date."""
        serving = {}
        unsettled = set()
        for name, member in self._members.items() if self._ref.kind in WORKLOADS else ():
            if (copy := member.copy(self._ref)) is None or meta.is_deleting(copy):
                continue
            serving[name] = min(status.serving(copy), member.wanted_replicas(self._ref))
            if not status.is_observed(copy) or member.is_pending(self._ref):
                unsettled.add(name)
        return serving, unsettled

    async def _recover(
        self, workload: Object, resource: ApiResource, members: Candidates, has_hub_pods: bool
    ) -> Pins | Decision:
        """Return the pins that keep a workload with the data that it has, or why it cannot be placed now."""
        holdings = await self._survey_all(workload, resource)
        size = placement.replicas_of(self._template) or 1
        placed = {name: 1 if count is None else count for name, count in self._previous.items()}
        if any(placed.values()):
            for name in placed.keys() | holdings.keys():
                holdings[name] = holdings.get(name, Holding())._replace(running=placed.get(name, 0))
            return pinning.recover(workload, holdings, members, self._stored.get("replicas", size))

        may_hold = [meta.name(cluster) for cluster in self._hub.clusters.list() if _may_hold(cluster, workload)]
        silent = [name for name in may_hold if name not in holdings and (self._divided or name not in members.selected)]
        if silent:
            self._hub.queue.add_after(str(self._ref), _SURVEY_TIMEOUT)
            return self._defer(f"{', '.join(sorted(silent))} may have its volumes, but does not answer: bring it back")

        pins = pinning.recover(workload, holdings, members, size)
        if any(held.running for held in holdings.values()):
            recreated = any(map(self._is_of_another_template, self._members.values()))
            return pins._replace(surplus=0) if recreated else pins
        return await self._data_elsewhere(workload, holdings, members, may_hold, has_hub_pods) or pins

    async def _data_elsewhere(
        self,
        workload: Object,
        holdings: dict[str, Holding],
        members: Candidates,
        may_hold: list[str],
        has_hub_pods: bool,
    ) -> Decision | None:
        """Return why a workload cannot be placed, if its data is in the hub or only in unselected members."""
        with_data = {name for name, held in holdings.items() if held.claimed or held.shared == pinning.CLAIM_BOUND}
        is_in_selected = not with_data.isdisjoint(members.selected)
        claim = await self._claim_in_hub(workload) if has_hub_pods or not is_in_selected else ""
        if claim:
            if self._ref.kind == JOB:  # a Job cannot be handed back to the hub
                return self._defer(f"its volume {claim} is in the hub: create it again so that no policy selects it")
            remedy = f"{self._command} starts it in the members, without the data"
            return Decision({}, "RunsInHub", f"it stays in the hub, with its volume {claim}; {remedy}")
        if not is_in_selected and (elsewhere := sorted(with_data.intersection(may_hold))):
            return self._defer(f"its volumes are in {', '.join(elsewhere)}: select that member in the policy")
        return None

    async def _survey_all(self, workload: Object, resource: ApiResource) -> dict[str, Holding]:
        """Return what each member that answers has of the workload."""
        surveys = await asyncio.gather(*(self._survey(member, workload, resource) for member in self._members.values()))
        return {name: held for name, held in zip(self._members, surveys, strict=True) if held is not None}

    def _defer(self, why: str) -> Decision:
        message = f"{why}, or run {self._command} to start elsewhere on empty volumes"
        return Decision(self._previous, "WaitingForVolumes", message, deferred=True)

    def _is_of_another_template(self, member: Member) -> bool:
        copy = member.copy(self._ref)
        return copy is not None and meta.annotations(copy).get(TEMPLATE_UID) not in (ADOPTED, meta.uid(self._template))

    async def _survey(self, member: Member, workload: Object, resource: ApiResource) -> Holding | None:
        """Return what a member has of the workload; None if it does not answer."""
        with contextlib.suppress(ApiError, TransportError, TimeoutError):
            async with asyncio.timeout(_SURVEY_TIMEOUT):
                live, claims = await member.survey(self._ref, resource)
            if live is not None and HUB_LABEL not in meta.labels(live) and not self._is_usable(live):
                return Holding()  # the member's own workload of this name, whose claims are not ours
            running = 0
            if live is not None and self._is_usable(live) and not meta.is_deleting(live) and not is_finished(live):
                running = live["spec"].get("replicas", 1)
            names = volumes.shared_claims(workload)
            shared = [claim for claim in claims if meta.name(claim) in names and not self._clashes(claim)]
            claimed = volumes.replicas_with_claims(workload, list(map(meta.name, claims)))
            states = [pinning.CLAIM_BOUND if _has_data(claim) else pinning.CLAIM_EXISTS for claim in shared]
            return Holding(running, claimed, max(states, default=0))
        return None

    def _is_usable(self, obj: Object) -> bool:
        """Return whether a member's object is our copy, or will become that."""
        owner = meta.labels(obj).get(HUB_LABEL)
        return owner == self._hub.id or (owner is None and self._spec.get("conflictResolution") == "Overwrite")

    def _clashes(self, claim: Object) -> bool:
        """Return whether a member's claim merely has the name of one that the workload brings along."""
        brought = self._hub.cached_template(Ref(CLAIM, self._ref.namespace, meta.name(claim)))
        return brought is not None and bool(self._spec.get("propagateDeps")) and not self._is_usable(claim)

    async def _claim_in_hub(self, workload: Object) -> str:
        """Return the name of one of the workload's claims that may have data in the hub, or an empty string."""
        claims = (await self._hub.client.resource("v1", "persistentvolumeclaims").list(self._ref.namespace))["items"]
        own = volumes.patterns(workload)
        used = (claim for claim in claims if own & {meta.key(claim), volumes.pattern_of(meta.key(claim))})
        return next((meta.name(claim) for claim in used if _has_data(claim)), "")


def _has_data(claim: Object) -> bool:
    """Return whether a claim has a volume, or is about to get one for a pod."""
    return bool(claim["spec"].get("volumeName")) or _SELECTED_NODE in meta.annotations(claim)


def _may_hold(cluster: Object, workload: Object) -> bool:
    """Return whether a Cluster's status lists one of the workload's claims."""
    return volumes.is_listed(workload, (cluster.get("status") or {}).get("volumeClaims", ()))
