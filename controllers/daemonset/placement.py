"""Decides on which Nodes a DaemonSet's pods run, and builds pods pinned to a Node."""

import copy

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.nodeaffinity import matches
from minik8s.apimachinery.tolerations import matching
from minik8s.controllers.history import POD_LABEL, hash_of, template_of

_TOLERATED = (
    ("node.kubernetes.io/not-ready", "NoExecute"),
    ("node.kubernetes.io/unreachable", "NoExecute"),
    ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    ("node.kubernetes.io/memory-pressure", "NoSchedule"),
    ("node.kubernetes.io/pid-pressure", "NoSchedule"),
    ("node.kubernetes.io/unschedulable", "NoSchedule"),
)


def tolerations(pod_spec: Object) -> list[Object]:
    """Return the template's tolerations plus the default ones that keep daemons on unhealthy Nodes."""
    found = list(pod_spec.get("tolerations") or ())
    extra = list(_TOLERATED)
    if pod_spec.get("hostNetwork"):
        extra.append(("node.kubernetes.io/network-unavailable", "NoSchedule"))
    for key, effect in extra:
        toleration = {"key": key, "operator": "Exists", "effect": effect}
        if toleration not in found:
            found.append(toleration)
    return found


def should_run(owner: Object, node: Object) -> tuple[bool, bool]:
    """Return whether a daemon pod should be started on the node, and whether a running one may stay."""
    spec = owner["spec"]["template"]["spec"]
    if spec.get("nodeName") and spec["nodeName"] != meta.name(node):
        return False, False
    if not matches(spec, node):
        return False, False
    taints = (node.get("spec") or {}).get("taints") or ()
    mine = tolerations(spec) if taints else []
    hated = [t for t in taints if not matching(mine, t)]
    if any(t["effect"] == "NoExecute" for t in hated):
        return False, False
    return not any(t["effect"] == "NoSchedule" for t in hated), True


def target_of(pod: Object) -> str:
    """Return the pod's Node or, for an unscheduled pod, the Node named in its affinity."""
    if name := pod["spec"].get("nodeName"):
        return str(name)
    affinity = ((pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}).get(
        "requiredDuringSchedulingIgnoredDuringExecution"
    ) or {}
    for term in affinity.get("nodeSelectorTerms") or ():
        for field in term.get("matchFields") or ():
            if field.get("key") == "metadata.name" and field.get("operator") == "In" and len(field["values"]) == 1:
                return str(field["values"][0])
    return ""


def make_pod(owner: Object, revision: Object, node: str) -> Object:
    """Build a daemon pod with a node affinity that lets the scheduler bind it only to ``node``."""
    template = template_of(revision)
    source = template.get("metadata") or {}
    labels = {**(source.get("labels") or {}), POD_LABEL: hash_of(revision)}
    if generation := meta.annotations(owner).get("deprecated.daemonset.template.generation"):
        labels["pod-template-generation"] = generation
    metadata: Object = {
        "generateName": f"{meta.name(owner)}-",
        "namespace": meta.namespace(owner),
        "labels": labels,
        "ownerReferences": [meta.controller_reference(owner)],
    }
    for field in ("annotations", "finalizers"):
        if source.get(field):
            metadata[field] = source[field]
    spec = copy.deepcopy(template["spec"])
    spec["tolerations"] = tolerations(spec)
    only = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    node_affinity = spec.setdefault("affinity", {}).setdefault("nodeAffinity", {})
    node_affinity["requiredDuringSchedulingIgnoredDuringExecution"] = {"nodeSelectorTerms": [only]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
