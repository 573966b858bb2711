"""Checks the state in which a cluster must end: no orphans, nothing stuck, and every controller's work done.

Each check yields what is still wrong. It leaves out what the cluster cannot put right, such as a user's own
finalizer or a pod on a node that stays down.
"""

from collections import defaultdict
from collections.abc import Iterator

from minik8s.api.pod import TERMINAL_PHASES, is_active
from minik8s.apimachinery import meta, resources
from minik8s.apimachinery.meta import Object
from minik8s.simulation.errors import Guarantee, Violation
from minik8s.simulation.history import History, describe
from minik8s.simulation.invariants.workloads import is_healthy, phase, selected

_CLAIM_PROTECTION = "kubernetes.io/pvc-protection"
_VOLUME_PROTECTION = "kubernetes.io/pv-protection"
#: The finalizers that our own components remove.
_FINALIZERS = frozenset({
    meta.FOREGROUND_FINALIZER, meta.ORPHAN_FINALIZER, _CLAIM_PROTECTION, _VOLUME_PROTECTION,
    "batch.kubernetes.io/job-tracking", "customresourcecleanup.apiextensions.k8s.io",
})  # fmt: skip
_NODE_FAILURES = ("node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready")


def first_problem(history: History) -> Violation | None:
    """Check the invariants that must hold once the cluster has settled, and return the first violation, or None."""
    state = _State(history)
    for guarantee, problems in (
        (Guarantee.NO_ORPHANS, state.orphans()),
        (Guarantee.NO_FINALIZERS, state.stuck()),
        *((Guarantee.CONVERGENCE, check()) for check in state.convergence),
    ):
        if (problem := next(problems, None)) is not None:
            return Violation(guarantee, problem)
    return None


def _status(obj: Object, field: str) -> int:
    return int((obj.get("status") or {}).get(field) or 0)


class _State:
    """The cluster's final objects. Each check is a generator of problems."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._all = history.everything()
        self._ready_nodes = {meta.name(n) for n in history.list("Node") if meta.condition_is_true(n, "Ready")}
        self._children: defaultdict[tuple[str, str], list[Object]] = defaultdict(list)
        for obj in self._all:
            if (owner := meta.controller_of(obj)) is not None:
                self._children[owner["uid"], obj["kind"]].append(obj)
        # The API server refused these a pod, for a quota or a policy, and retrying is all that a controller can do.
        failures = (e for e in history.list("Event") if e.get("reason") == "FailedCreate")
        self._refused = {e["involvedObject"].get("uid") for e in failures if _is_refusal(e.get("message", ""))}
        self.convergence = (
            self._replica_sets, self._deployments, self._stateful_sets, self._daemon_sets, self._jobs, self._pods,
            self._nodes, self._endpoint_slices, self._budgets,
        )  # fmt: skip

    def _live(self, kind: str) -> list[Object]:
        """Return the objects of a kind that are not terminating, nor in a terminating namespace."""
        namespaces = self._history.objects["Namespace"]
        objects = (obj for obj in self._history.list(kind) if not meta.is_deleting(obj))
        return [obj for obj in objects if not meta.is_deleting(namespaces.get(meta.namespace(obj), obj))]

    def _pods_of(self, owner: Object) -> list[Object]:
        return self._children[meta.uid(owner), "Pod"]

    def orphans(self) -> Iterator[str]:
        """Yield the objects that outlive their owner, namespace or node."""
        uids = {meta.uid(obj) for obj in self._all}
        objects = self._history.objects
        custom = {definition["spec"]["names"]["kind"] for definition in objects["CustomResourceDefinition"].values()}
        for obj in self._all:
            if meta.is_deleting(obj):
                continue
            owners = obj["metadata"].get("ownerReferences") or ()
            known = all(o["kind"] in custom or resources.by_kind(o["apiVersion"], o["kind"]) for o in owners)
            if owners and known and not any(owner["uid"] in uids for owner in owners):
                yield f"{describe(obj)} outlives its owner, {owners[0]['kind']} {owners[0]['name']}"
            if (namespace := meta.namespace(obj)) and namespace not in objects["Namespace"]:
                yield f"{describe(obj)} outlives its namespace"
        for pod in objects["Pod"].values():
            if (node := pod["spec"].get("nodeName")) and node not in objects["Node"] and not meta.is_deleting(pod):
                yield f"{describe(pod)} outlives its node, {node}"

    def stuck(self) -> Iterator[str]:
        """Yield the terminating objects that nothing outside the cluster's control holds up."""
        deleting = [obj for obj in self._all if meta.is_deleting(obj)]
        free = [obj for obj in deleting if not self._is_held(obj)]
        # An object that waits for others comes last, since its being stuck is only a consequence.
        for obj in sorted(free, key=_waits_for_others):
            if len(free) == len(deleting) or not _waits_for_others(obj):
                finalizers = ", ".join(obj["metadata"].get("finalizers") or ["no finalizer"])
                yield f"{describe(obj)} is still terminating, with {finalizers}"

    def _is_held(self, obj: Object) -> bool:
        """Return whether something outside the cluster's control keeps a terminating object."""
        if not _FINALIZERS.issuperset(obj["metadata"].get("finalizers") or ()):
            return True
        if obj["kind"] == "Pod":
            node = obj["spec"].get("nodeName")
            return node in self._history.objects["Node"] and node not in self._ready_nodes
        if obj["kind"] == "PersistentVolumeClaim":
            return any(_mounts(pod, obj) for pod in self._history.list("Pod", meta.namespace(obj)))
        return bool(obj["kind"] == "PersistentVolume" and phase(obj) == "Bound")

    def _replica_sets(self) -> Iterator[str]:
        for owner in (*self._live("ReplicaSet"), *self._live("ReplicationController")):
            active = list(filter(is_active, self._pods_of(owner)))
            wanted = owner["spec"]["replicas"]
            if len(active) > wanted or (len(active) < wanted and meta.uid(owner) not in self._refused):
                yield f"{describe(owner)} has {len(active)} active pods, not {wanted}"
            yield from _compare(owner, replicas=len(active), readyReplicas=sum(map(is_healthy, active)))

    def _deployments(self) -> Iterator[str]:
        for owner in self._live("Deployment"):
            replica_sets = self._children[meta.uid(owner), "ReplicaSet"]
            total = sum(_status(replica_set, "replicas") for replica_set in replica_sets)
            ready = sum(_status(replica_set, "readyReplicas") for replica_set in replica_sets)
            yield from _compare(owner, replicas=total, readyReplicas=ready, observedGeneration=_generation(owner))
            wanted = owner["spec"]["replicas"]
            requested = sum(replica_set["spec"]["replicas"] for replica_set in replica_sets)
            blocked = requested != ready or owner["spec"].get("paused") or self._has_terminating(replica_sets)
            if not blocked and wanted != _status(owner, "updatedReplicas"):
                yield f"{describe(owner)} has {_status(owner, 'updatedReplicas')} updated pods, not {wanted}"

    def _has_terminating(self, replica_sets: list[Object]) -> bool:
        return any(meta.is_deleting(pod) for replica_set in replica_sets for pod in self._pods_of(replica_set))

    def _stateful_sets(self) -> Iterator[str]:
        for owner in self._live("StatefulSet"):
            pods = self._pods_of(owner)
            wanted = owner["spec"]["replicas"]
            yield from self._pod_count(owner, wanted)
            yield from _compare(owner, replicas=len(pods), observedGeneration=_generation(owner))

    def _daemon_sets(self) -> Iterator[str]:
        for owner in self._live("DaemonSet"):
            yield from _compare(owner, observedGeneration=_generation(owner))
            if len(self._ready_nodes) == len(self._history.objects["Node"]):
                yield from self._pod_count(owner, _status(owner, "desiredNumberScheduled"))

    def _pod_count(self, owner: Object, wanted: int) -> Iterator[str]:
        """Yield a wrong number of pods, unless an unhealthy pod or a refusal explains it."""
        pods = self._pods_of(owner)
        is_excused = meta.uid(owner) in self._refused or not all(map(is_healthy, pods))
        if len(pods) != wanted and not is_excused:
            yield f"{describe(owner)} has {len(pods)} pods, not {wanted}"

    def _jobs(self) -> Iterator[str]:
        for job in self._live("Job"):
            spec = job["spec"]
            is_paused = spec.get("suspend") or not spec.get("parallelism")
            if is_paused or "managedBy" in spec or meta.uid(job) in self._refused:
                continue
            finished = meta.condition_is_true(job, "Complete") or meta.condition_is_true(job, "Failed")
            if not finished and all(phase(pod) in TERMINAL_PHASES for pod in self._pods_of(job)):
                yield f"{describe(job)} has neither finished nor a pod that runs"

    def _pods(self) -> Iterator[str]:
        for pod in filter(is_active, self._live("Pod")):
            spec = pod["spec"]
            containers = pod["status"].get("containerStatuses")
            if "nodeName" not in spec:
                if spec.get("schedulerName") == "default-scheduler" and not meta.get_condition(pod, "PodScheduled"):
                    yield f"the scheduler never tried {describe(pod)}"
            elif spec["nodeName"] not in self._ready_nodes:
                continue
            elif not containers:
                yield f"{spec['nodeName']} never reported on {describe(pod)}"
            elif meta.condition_is_true(pod, "ContainersReady") and not (is_healthy(pod) or "readinessGates" in spec):
                yield f"{describe(pod)} is not ready, though its containers and its node are"

    def _nodes(self) -> Iterator[str]:
        for name in sorted(self._ready_nodes):
            for taint in self._history.objects["Node"][name]["spec"].get("taints") or ():
                if taint["key"] in _NODE_FAILURES:
                    yield f"Node {name} is ready, but still has the taint {taint['key']}"

    def _endpoint_slices(self) -> Iterator[str]:
        for service in self._live("Service"):
            spec = service["spec"]
            if not spec.get("selector") or spec.get("publishNotReadyAddresses") or spec["type"] == "ExternalName":
                continue
            pods = self._history.list("Pod", meta.namespace(service))
            matching = (pod for pod in pods if spec["selector"].items() <= meta.labels(pod).items())
            wanted = sorted(meta.name(pod) for pod in matching if is_healthy(pod))
            listed = sorted(_ready_targets(self._children[meta.uid(service), "EndpointSlice"]))
            if listed != wanted:
                yield f"the ready endpoints of {describe(service)} are {listed}, but its ready pods are {wanted}"

    def _budgets(self) -> Iterator[str]:
        for budget in self._live("PodDisruptionBudget"):
            if (meta.get_condition(budget, "DisruptionAllowed") or {}).get("reason") != "SyncFailed":
                yield from _compare(budget, currentHealthy=sum(map(is_healthy, selected(self._history, budget))))


def _mounts(pod: Object, claim: Object) -> bool:
    volumes = pod["spec"].get("volumes", ())
    return any(volume.get("persistentVolumeClaim", {}).get("claimName") == meta.name(claim) for volume in volumes)


def _ready_targets(slices: list[Object]) -> Iterator[str]:
    for endpoint_slice in slices:
        for endpoint in endpoint_slice.get("endpoints") or ():
            if endpoint["conditions"].get("ready"):
                yield endpoint["targetRef"]["name"]


def _is_refusal(message: str) -> bool:
    return any(text in message for text in ("is forbidden", "is invalid", "denied", "failed calling webhook"))


def _generation(obj: Object) -> int:
    return int(obj["metadata"].get("generation", 0))


def _waits_for_others(obj: Object) -> bool:
    """Return whether an object's deletion waits for that of its contents or dependents."""
    has_contents = obj["kind"] in ("Namespace", "CustomResourceDefinition")
    return has_contents or meta.has_finalizer(obj, meta.FOREGROUND_FINALIZER)


def _compare(obj: Object, **actual: int) -> Iterator[str]:
    """Yield each counter in an object's status that differs from its actual value."""
    for field, value in actual.items():
        if _status(obj, field) != value:
            yield f"{describe(obj)} reports {field} {_status(obj, field)}, not {value}"
