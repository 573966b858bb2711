"""Builds the objects of a ``create`` step. Their pods tolerate hollow nodes and run nowhere else."""

from typing import NamedTuple

from minik8s.api import hollow
from minik8s.apimachinery.meta import Object
from minik8s.scenario.model import Create

#: Pod labels: the name of the ``create`` step, and how often its workloads have been rolled.
GROUP = "scenario.minik8s.io/workload"
REVISION = "scenario.minik8s.io/revision"
#: Kind -> its API version and plural.
RESOURCES = {
    "Deployment": ("apps/v1", "deployments"),
    "StatefulSet": ("apps/v1", "statefulsets"),
    "DaemonSet": ("apps/v1", "daemonsets"),
    "Job": ("batch/v1", "jobs"),
    "Service": ("v1", "services"),
    "PodDisruptionBudget": ("policy/v1", "poddisruptionbudgets"),
}
_NODE_FAILURES = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


class Workload(NamedTuple):
    """One of the ``count`` workloads of a ``create`` step; ``number`` starts at 1."""

    namespace: str
    name: str
    number: int


def objects(step: Create, workload: Workload) -> list[Object]:
    """Return one workload, after its Service and PodDisruptionBudget if it has them."""
    selector = {"matchLabels": {"app": workload.name}}
    specs: dict[str, Object] = {}
    if workload.number <= step.services:
        specs["Service"] = {"selector": {"app": workload.name}, "ports": [{"port": 80}]}
    if step.maxUnavailable:
        specs["PodDisruptionBudget"] = {"selector": selector, "maxUnavailable": step.maxUnavailable}
    by_kind: dict[str, Object] = {
        "Deployment": {"selector": selector, "replicas": step.replicas},
        "StatefulSet": {"selector": selector, "replicas": step.replicas, "podManagementPolicy": "Parallel"},
        "DaemonSet": {"selector": selector, "updateStrategy": {"rollingUpdate": {"maxUnavailable": "25%"}}},
        "Job": {"parallelism": step.replicas, "completions": step.replicas},
    }
    specs[step.kind] = {**by_kind[step.kind], "template": _template(step, workload)}
    metadata = {"name": workload.name, "namespace": workload.namespace}
    return [
        {"apiVersion": RESOURCES[kind][0], "kind": kind, "metadata": metadata, "spec": specs[kind]} for kind in specs
    ]


def roll_patch(revision: int) -> Object:
    """Return the strategic merge patch that rolls a workload to a revision."""
    container = {"name": "main", "image": _image(revision)}
    return {
        "spec": {"template": {"metadata": {"labels": {REVISION: str(revision)}}, "spec": {"containers": [container]}}}
    }


def _image(revision: int) -> str:
    return f"mk8s.local/scenario:{revision}"


def _template(step: Create, workload: Workload) -> Object:
    tolerations: list[Object] = [{"key": hollow.LABEL, "operator": "Exists"}]
    if step.evictAfter is not None:
        limit = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": round(step.evictAfter)}
        tolerations += [{"key": key, **limit} for key in _NODE_FAILURES]
    requests = {"cpu": step.cpu, "memory": step.memory}
    return {
        "metadata": {
            "labels": {"app": workload.name, GROUP: step.name, REVISION: "0"},
            "annotations": {hollow.PREFIX + name: value for name, value in step.behavior.items()},
        },
        "spec": {
            "nodeSelector": {hollow.LABEL: "true"},
            "tolerations": tolerations,
            "restartPolicy": "OnFailure" if step.kind == "Job" else "Always",
            "containers": [{"name": "main", "image": _image(0), "resources": {"requests": requests}}],
        },
    }
