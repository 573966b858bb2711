from pathlib import Path

from minik8s.api import nodeaffinity
from minik8s.apimachinery import meta
from minik8s.learn.lab import Lab

TAINT = {"key": "reserved", "value": "storage", "effect": "NoSchedule"}


def setup(lab: Lab) -> None:
    metadata = {"name": "node-2", "labels": {"disk": "ssd"}}
    lab.apply({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": {"taints": [TAINT]}})
    lab.mk8s("apply", "-f", str(Path(__file__).parent / "files/cache.yaml"))


def check_nodes(lab: Lab) -> None:
    """The nodes are as they were."""
    is_tainted = TAINT in lab.find("node/node-2")["spec"].get("taints", [])
    lab.require(is_tainted, "node-2 has lost its taint, so any pod may take its disk. mk8s learn reset brings it back.")
    fast = [meta.name(node) for node in lab.list("nodes", "disk=ssd")]
    lab.require(fast == ["node-2"], f"The label disk=ssd is now on {' and '.join(fast) or 'no node'}.")


def check_placed(lab: Lab) -> None:
    """Both pods run on the node with the fast disk."""
    for pod in lab.ready_pods("deployment/cache", 2):
        lab.require(pod["spec"]["nodeName"] == "node-2", f"{meta.name(pod)} runs on {pod['spec']['nodeName']}.")


def check_rule(lab: Lab) -> None:
    """They could run on any node with that label, and on no other."""
    template = lab.find("deployment/cache")["spec"]["template"]["spec"]
    labels = {**meta.labels(lab.find("node/node-1")), "kubernetes.io/hostname": "node-3"}
    unlabelled = {"metadata": {"name": "node-3", "labels": labels}}
    slow = {"metadata": {"name": "node-3", "labels": {**labels, "disk": "hdd"}}}
    fast = {"metadata": {"name": "node-3", "labels": {**labels, "disk": "ssd"}}}
    is_free = "nodeName" not in template and nodeaffinity.matches(template, fast)
    lab.require(is_free, "They are tied to node-2, and could not use a new node with a fast disk.")
    lab.require(not nodeaffinity.matches(template, unlabelled), "Nothing keeps them off a node without that label.")
    lab.require(not nodeaffinity.matches(template, slow), "Nothing keeps them off a node with the label disk=hdd.")
