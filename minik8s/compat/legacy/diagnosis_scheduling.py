"""Adds the scheduler's verdict on each node to the finding of an unschedulable pod that the caller has read."""

from dataclasses import replace

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis._facts.pods import Pod
from minik8s.diagnosis._facts.store import Facts
from minik8s.diagnosis._facts.verdicts import host_port_holders, volume_location
from minik8s.diagnosis._ranking import judge
from minik8s.diagnosis.model import Finding

__all__ = ["explained", "host_port_holders", "volume_location"]


def explained(finding: Finding, pod: Object, events: list[Object], nodes: list[Object]) -> Finding:
    """Return an Unschedulable finding with advice and the verdict for each node. ``nodes`` may be empty."""
    condition = {"type": "PodScheduled", "status": "False", "message": finding.message}
    rejected = {**pod, "status": {**pod["status"], "phase": "Pending", "conditions": [condition]}}
    [full] = judge(Pod(Facts.given(0, pod, events, Node=nodes), rejected), "unschedulable")
    return replace(
        finding, message=full.message, advice=full.advice, link=full.link, details=full.details, nodes=full.nodes
    )
