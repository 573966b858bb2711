"""Builds the objects that scenarios create. Their pods name the scheduler ``script``, so only the script binds them."""

from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.util.world import current_world


def pod_spec(image: str = "app:1", **spec: Any) -> Object:
    return {"schedulerName": "script", "containers": [{"name": "app", "image": image}], **spec}


def pod(name: str, labels: Object | None = None, metadata: Object | None = None, **spec: Any) -> Object:
    return {
        "kind": "Pod",
        "metadata": {"name": name, "labels": labels or {}, **(metadata or {})},
        "spec": pod_spec(**spec),
    }


def workload(kind: str, name: str = "web", pod: Object | None = None, **spec: Any) -> Object:
    """A ReplicaSet, ReplicationController, Deployment, StatefulSet or DaemonSet that selects ``app=NAME``."""
    labels = {"app": name}
    selector = labels if kind == "ReplicationController" else {"matchLabels": labels}
    template = {"metadata": {"labels": labels}, "spec": pod_spec(**(pod or {}))}
    return {"kind": kind, "metadata": {"name": name}, "spec": {"selector": selector, "template": template, **spec}}


def job(name: str = "work", pod: Object | None = None, **spec: Any) -> Object:
    template = {"spec": pod_spec(**{"restartPolicy": "Never", **(pod or {})})}
    return {"kind": "Job", "metadata": {"name": name}, "spec": {"template": template, **spec}}


def new_image(image: str) -> Object:
    """A merge patch for a workload."""
    return {"spec": {"template": {"spec": {"containers": [{"name": "app", "image": image}]}}}}


def owned_by(*owners: Object, **flags: bool) -> Object:
    """Metadata with references to the owners."""
    references = [
        {"apiVersion": o["apiVersion"], "kind": o["kind"], "name": meta.name(o), "uid": meta.uid(o)} for o in owners
    ]
    return {"ownerReferences": [reference | flags for reference in references]}


def disruption(seconds_ago: float) -> Object:
    """A patch of a pod's status."""
    since = meta.format_time(current_world().time() - seconds_ago)
    return {
        "conditions": [{"type": "DisruptionTarget", "status": "True", "reason": "Test", "lastTransitionTime": since}]
    }


#: Makes admission refuse every new pod in the namespace.
FORBID_PODS = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}
ALLOW_PODS = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": None}}}
#: Metadata, and the patch that undoes it: the object outlives its deletion.
HELD = {"finalizers": ["example.com/hold"]}
RELEASE = {"metadata": {"$deleteFromPrimitiveList/finalizers": ["example.com/hold"]}}


def new_memory(amount: str) -> Object:
    """A merge patch for a workload."""
    container = {"name": "app", "image": "app:1", "resources": {"limits": {"memory": amount}}}
    return {"spec": {"template": {"spec": {"containers": [container]}}}}


def new_term(**fields: Any) -> Object:
    """A merge patch that gives a workload an anti-affinity term with these further fields."""
    term = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "db"}}, **fields}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    return {"spec": {"template": {"spec": {"affinity": affinity}}}}


async def change_notations(s: Any, target: str) -> None:
    """Change a workload's template in ways that a comparison of texts gets wrong."""
    await s.settle("created")
    await s.patch(target, new_memory("1Gi"))
    await s.settle("a limit")
    await s.patch(target, new_memory("1073741824"))
    await s.settle("the same limit in bytes")
    await s.patch(target, new_term())
    await s.settle("an anti-affinity term")
    await s.patch(target, new_term(namespaceSelector={}))
    await s.settle("an empty selector")
    await s.patch(target, "spec: {template: {spec: {tolerations: [], nodeSelector: {}, hostNetwork: false}}}")
    await s.settle("empty and zero values")


async def offer_orphans(s: Any, app: str = "web", **spec: Any) -> None:
    """Offer pods to a workload that exists already, selects ``app`` and wants none."""
    await s.create(pod(f"{app}-1", **spec))
    await s.settle("leaves a pod without labels alone")
    await s.create(pod(f"{app}-0", {"app": app}, **spec))
    await s.settle("adopts a new pod, and deletes it")
    await s.patch(f"Pod/{app}-1", {"metadata": {"labels": {"app": app}}})
    await s.settle("does the same with a relabelled one")


async def collide_with_a_revision(s: Any, target: str) -> None:
    """Give the name of a StatefulSet's or DaemonSet's first revision to another, and return to that template."""
    await s.settle("created")
    [first] = await s.list("ControllerRevision")
    await s.patch(target, new_image("app:2"))
    await s.settle("a second revision")
    await s.delete(first)
    await s.create({"kind": "ControllerRevision", "metadata": {"name": meta.name(first)}, "revision": 1, "data": {}})
    await s.patch(target, new_image("app:1"))
    await s.settle("counts the collision")
