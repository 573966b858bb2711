"""Decides on which Nodes a DaemonSet's pods run, and builds pods pinned to a Node."""

import copy

from minik8s.api.nodeaffinity import matches
from minik8s.api.tolerations import matching
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.util.history import POD_LABEL, hash_of, template_of

GENERATION_ANNOTATION = "deprecated.daemonset.template.generation"
GENERATION_LABEL = "pod-template-generation"
_TOLERATED = (
    ("node.kubernetes.io/not-ready", "NoExecute"),
    ("node.kubernetes.io/unreachable", "NoExecute"),
    ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    ("node.kubernetes.io/memory-pressure", "NoSchedule"),
    ("node.kubernetes.io/pid-pressure", "NoSchedule"),
    ("node.kubernetes.io/unschedulable", "NoSchedule"),
)


def tolerations(pod_spec: v1.PodSpec) -> list[v1.Toleration]:
    """Return the template's tolerations plus the default ones that keep daemons on unhealthy Nodes.

    A default replaces the template's own form of it, which may have ``tolerationSeconds``.
    """
    combined = list(pod_spec.get("tolerations") or ())
    defaults = list(_TOLERATED)
    if pod_spec.get("hostNetwork"):
        defaults.append(("node.kubernetes.io/network-unavailable", "NoSchedule"))
    for key, effect in defaults:
        toleration: v1.Toleration = {"key": key, "operator": "Exists", "effect": effect}
        combined = [toleration if _untimed(own) == toleration else own for own in combined]
        if toleration not in combined:
            combined.append(toleration)
    return combined


def _untimed(toleration: v1.Toleration) -> Object:
    return {field: value for field, value in toleration.items() if field != "tolerationSeconds"}


def should_run(owner: v1.DaemonSet, node: v1.Node) -> tuple[bool, bool]:
    """Return whether a daemon pod should be started on the node, and whether a running one may stay."""
    spec = owner["spec"]["template"]["spec"]
    if spec.get("nodeName") and spec["nodeName"] != meta.name(node):
        return False, False
    if not matches(spec, node):
        return False, False
    taints = (node.get("spec") or {}).get("taints") or ()
    pod_tolerations = tolerations(spec) if taints else []
    untolerated = [taint for taint in taints if not matching(pod_tolerations, taint)]
    if any(taint["effect"] == "NoExecute" for taint in untolerated):
        return False, False
    return not any(taint["effect"] == "NoSchedule" for taint in untolerated), True


def target_of(pod: v1.Pod) -> str:
    """Return the pod's Node or, for an unscheduled pod, the Node named in its affinity."""
    if name := pod["spec"].get("nodeName"):
        return str(name)
    node_affinity = (pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}
    required = node_affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}
    for term in required.get("nodeSelectorTerms") or ():
        for field in term.get("matchFields") or ():
            if field.get("key") == "metadata.name" and field.get("operator") == "In" and len(field["values"]) == 1:
                return str(field["values"][0])
    return ""


def make_pod(owner: v1.DaemonSet, revision: v1.ControllerRevision, node: str) -> v1.Pod:
    """Build a daemon pod with a node affinity that lets the scheduler bind it only to ``node``."""
    template = template_of(revision)
    template_metadata = template.get("metadata") or {}
    labels = {**(template_metadata.get("labels") or {}), POD_LABEL: hash_of(revision)}
    if generation := meta.annotations(owner).get(GENERATION_ANNOTATION):
        labels[GENERATION_LABEL] = generation
    metadata: v1.ObjectMeta = {
        "generateName": f"{meta.name(owner)}-",
        "namespace": meta.namespace(owner),
        "labels": labels,
        "ownerReferences": [meta.controller_reference(owner)],
    }
    metadata.update(meta.omit_empty(meta.pick(template_metadata, "annotations", "finalizers")))
    spec = copy.deepcopy(template["spec"])
    spec["tolerations"] = tolerations(spec)
    term: v1.NodeSelectorTerm = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    node_affinity = spec.setdefault("affinity", {}).setdefault("nodeAffinity", {})
    node_affinity["requiredDuringSchedulingIgnoredDuringExecution"] = {"nodeSelectorTerms": [term]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
