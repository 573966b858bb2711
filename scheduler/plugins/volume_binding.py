"""The VolumeBinding plugin: rejects nodes on which the pod's claims cannot be bound, provisioned or accessed.

Of the others, it prefers those where the claims take the smallest share of the storage.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any, override

from minik8s.api import volumes
from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import MAX_SCORE, ClusterView, NodeFilter, NodeScore, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.volumes import Reservation, Storage

_NAME = "VolumeBinding"
_NO_VOLUME = Rejection(_NAME, "node(s) didn't find available persistent volumes to bind", resolvable=False)
_NODE_CONFLICT = Rejection(_NAME, "node(s) didn't match PersistentVolume's node affinity", resolvable=False)
_NO_CAPACITY = Rejection(_NAME, "node(s) did not have enough free storage", resolvable=False)
_VOLUME_MISSING = Rejection(
    _NAME, "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)", resolvable=False
)


class VolumeBinding(Plugin):
    name = _NAME
    events = (
        ClusterEvent.NODE_ADD
        | ClusterEvent.NODE_LABELS
        | ClusterEvent.CLAIM
        | ClusterEvent.VOLUME
        | ClusterEvent.STORAGE_CLASS
        | ClusterEvent.CSI_DRIVER
        | ClusterEvent.CSI_CAPACITY
    )

    def __init__(self, storage: Storage) -> None:
        self._storage = storage

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        if not event & ClusterEvent.CLAIM:
            return True
        return meta.namespace(new) == pod.namespace and meta.name(new) in volumes.claims_of(pod.pod).values()

    # --- pre-filter

    @override
    def narrow(self, pod: PodInfo) -> set[str] | Rejection | None:
        """Reject all nodes if one of the pod's claims is missing, unusable, or unbound with immediate binding."""
        problem = self._problem(pod)
        return Rejection(_NAME, problem, resolvable=False) if problem else None

    def _problem(self, pod: PodInfo) -> str:
        """Return why the pod's claims are unusable on every node, or an empty string."""
        unbound = False
        claim_names = volumes.claims_of(pod.pod)
        if not claim_names:
            return ""
        for volume in pod.spec.get("volumes") or ():
            name = claim_names.get(volume["name"])
            if name is None:
                continue
            claim = self._storage.claims.get(f"{pod.namespace}/{name}")
            if claim is None:
                if "ephemeral" in volume:
                    return f'waiting for ephemeral volume controller to create the persistentvolumeclaim "{name}"'
                return f'persistentvolumeclaim "{name}" not found'
            if (claim.get("status") or {}).get("phase") == "Lost":
                volume_name = claim["spec"].get("volumeName", "")
                return f'persistentvolumeclaim "{name}" bound to non-existent persistentvolume "{volume_name}"'
            if meta.is_deleting(claim):
                return f'persistentvolumeclaim "{name}" is being deleted'
            if "ephemeral" in volume and (reason := volumes.not_for_pod(pod.pod, claim)):
                return reason
            unbound |= not volumes.is_bound(claim) and not self._is_delayed(claim)
        return "pod has unbound immediate PersistentVolumeClaims" if unbound else ""

    def _is_delayed(self, claim: Object) -> bool:
        """Return whether the claim waits for the scheduler: it names no volume, with a WaitForFirstConsumer class."""
        storage_class = self._storage.classes.get(volumes.class_of(claim))
        waits = storage_class is not None and storage_class.get("volumeBindingMode") == volumes.WAIT_FOR_CONSUMER
        return waits and not claim["spec"].get("volumeName")

    # --- filter and reserve

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        claims = self._claims(pod)
        if not claims:
            return None

        def check(node: NodeInfo) -> Rejection | None:
            plan = self._plan(claims, node)
            return plan if isinstance(plan, Rejection) else None

        return check

    def reserve(self, pod: PodInfo, node: NodeInfo) -> Reservation | None:
        """Reserve the volumes to bind or provision on the node before the pod is bound. Return None for none."""
        claims = self._claims(pod)
        plan = self._plan(claims, node) if claims else None
        if not isinstance(plan, Reservation) or not (plan.links or plan.provisions):
            return None
        plan.assume()
        return plan

    def _claims(self, pod: PodInfo) -> list[Object]:
        """Return the pod's claims, smallest first, so that a small claim does not take the only volume that fits a
        large one.
        """
        keys = {f"{pod.namespace}/{name}" for name in volumes.claims_of(pod.pod).values()}
        claims = [claim for key in sorted(keys) if (claim := self._storage.claims.get(key)) is not None]
        return sorted(claims, key=lambda claim: volumes.size_of(claim["spec"])) if len(claims) > 1 else claims

    def _plan(self, claims: list[Object], node: NodeInfo) -> Reservation | Rejection:
        """Return the bindings and provisioning that the claims need on this node, or why the node does not fit."""
        plan = Reservation(self._storage, node.name, labels=node.labels)
        taken = {volume for _, volume in self._storage.assumed.values() if volume}
        of_bound: Rejection | None = None
        of_unbound: Rejection | None = None
        for claim in claims:
            if volumes.is_bound(claim):
                of_bound = of_bound or self._check_bound(claim, node)
            else:
                of_unbound = of_unbound or self._plan_unbound(claim, node, plan, taken)
        if of_bound and of_unbound:
            return Rejection(_NAME, *of_bound.reasons, *of_unbound.reasons, resolvable=False)
        return of_bound or of_unbound or plan

    def _check_bound(self, claim: Object, node: NodeInfo) -> Rejection | None:
        volume = self._storage.volumes.get(claim["spec"]["volumeName"])
        if volume is None:
            return _VOLUME_MISSING
        return None if volumes.reachable_from(volume, node.labels) else _NODE_CONFLICT

    def _plan_unbound(self, claim: Object, node: NodeInfo, plan: Reservation, taken: set[str]) -> Rejection | None:
        """Add a matching volume or a provisioning request for an unbound claim to ``plan``, or return a rejection."""
        assumed_node, name = self._storage.assumed.get(meta.key(claim), ("", ""))
        selected = assumed_node or meta.annotations(claim).get(volumes.SELECTED_NODE)
        if selected and selected != node.name:
            return _NO_VOLUME
        volume = self._storage.volumes.get(name) if name else None
        if volume is None and not selected:
            known = self._storage.volumes
            candidates = known.by_index("claim", meta.key(claim)) + known.by_index("claim", volumes.UNCLAIMED)
            volume = volumes.find_matching_volume(claim, candidates, node_labels=node.labels, taken=taken)
        if volume is not None:
            taken.add(meta.name(volume))
            plan.links.append((claim, volume))
            return None
        storage_class = self._storage.classes.get(volumes.class_of(claim))
        if storage_class is None or not _can_provision(storage_class, node):
            return _NO_VOLUME
        if self._reports_capacity(storage_class) and self._capacity(claim, node) is None:
            return _NO_CAPACITY
        plan.provisions.append(claim)
        return None

    def _reports_capacity(self, storage_class: Object) -> bool:
        driver = self._storage.drivers.get(storage_class["provisioner"])
        return driver is not None and bool(driver["spec"].get("storageCapacity"))

    def _capacity(self, claim: Object, node: NodeInfo) -> Object | None:
        """Return a CSIStorageCapacity of the node that has room for the claim."""
        wanted = volumes.size_of(claim["spec"])
        fitting = (
            capacity
            for capacity in self._storage.capacities.list()
            if capacity["storageClassName"] == volumes.class_of(claim)
            and quantity.parse(str(capacity.get("maximumVolumeSize") or capacity.get("capacity") or "0")) >= wanted
            and capacity.get("nodeTopology") is not None
            and from_label_selector(capacity["nodeTopology"]).matches(node.labels)
        )
        return next(fitting, None)

    # --- score

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        claims = self._claims(pod)
        if all(map(volumes.is_bound, claims)):
            return None
        scores = {node.name: self._free_share(claims, node) for node in feasible}
        return (lambda node: scores[node.name]) if any(scores.values()) else None

    def _free_share(self, claims: list[Object], node: NodeInfo) -> int:
        """Return the percentage that the claims leave of their existing volumes, or else of the node's capacity.

        It is the mean over the storage classes. Upstream: ``Score``, with the default shape.
        """
        plan = self._plan(claims, node)
        if isinstance(plan, Rejection):
            return 0
        requested = Counter[str]()
        available = Counter[str]()
        for claim, volume in plan.links:
            requested[volumes.class_of(claim)] += volumes.size_of(claim["spec"]).value
            available[volumes.class_of(claim)] += volumes.size_of(volume["spec"]).value
        for claim in () if plan.links else plan.provisions:
            name = volumes.class_of(claim)
            storage_class = self._storage.classes.get(name)
            if storage_class and self._reports_capacity(storage_class) and (capacity := self._capacity(claim, node)):
                requested[name] += volumes.size_of(claim["spec"]).value
                available[name] = quantity.parse(str(capacity.get("capacity") or "0")).value
        shares = [
            max(MAX_SCORE - size * MAX_SCORE // available[name], 0) if available[name] else 0
            for name, size in requested.items()
        ]
        return int(sum(shares) / len(shares) + 0.5) if shares else 0


def _can_provision(storage_class: Object, node: NodeInfo) -> bool:
    """Return whether the class has a provisioner, and its ``allowedTopologies`` include the node."""
    if storage_class["provisioner"] == volumes.NO_PROVISIONER:
        return False
    terms = storage_class.get("allowedTopologies")
    return not terms or any(
        all(
            node.labels.get(expression["key"]) in expression["values"]
            for expression in term.get("matchLabelExpressions") or ()
        )
        for term in terms
    )
