"""Reads the scheduler's verdict on each node from its FailedScheduling event (:mod:`api.nodeverdicts`).

Nothing here filters nodes. It only adds the facts behind a verdict, such as a node's taints.
"""

from collections.abc import Iterator
from typing import Any

from minik8s.api import nodeverdicts, podresources, tolerations, volumes
from minik8s.apimachinery import meta, quantity, selectors
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import podspec
from minik8s.diagnosis.model import NodeVerdict, Ref

#: A request of this many cores was probably meant in thousandths.
_IMPLAUSIBLE_CORES = 50


def node_verdicts(pod: Object, message: str, events: list[Object], nodes: list[Object]) -> tuple[NodeVerdict, ...]:
    """Return the verdicts behind the scheduler's ``message``. ``nodes`` may be empty."""
    by_name = {meta.name(node): node for node in nodes}
    return tuple(each for verdict in _verdicts(message, events) for each in _with_facts(verdict, pod, by_name))


def _verdicts(message: str, events: list[Object]) -> list[nodeverdicts.NodeRejection]:
    """Return the verdicts of the last event that reports the same outcome as the pod's condition."""
    for event in reversed(events):
        value = (event.get("metadata", {}).get("annotations") or {}).get(nodeverdicts.ANNOTATION)
        if value and message[:900] in " ".join(event.get("message", "").split()):
            try:
                return nodeverdicts.decode(value)
            except ValueError:
                continue  # not the scheduler's: anybody who may create events can set the annotation
    return []


def _with_facts(verdict: nodeverdicts.NodeRejection, pod: Object, nodes: dict[str, Object]) -> list[NodeVerdict]:
    """Split the nodes rejected for one reason by its details, such as their taints, unless only some are named."""
    by_facts: dict[str, list[str]] = {}
    for name in verdict.names:
        facts = (_fact(reason, pod, nodes[name]) for reason in verdict.reasons) if name in nodes else ()
        by_facts.setdefault("; ".join(filter(None, facts)), []).append(name)
    if len(verdict.names) < verdict.total:
        shared = f"for example, {next(iter(by_facts))}" if any(by_facts) and "" not in by_facts else ""
        return [NodeVerdict(verdict.reasons, verdict.names, verdict.total, shared)]
    return [NodeVerdict(verdict.reasons, tuple(names), len(names), facts) for facts, names in by_facts.items()]


def untolerated(node: Object, pod_spec: Object) -> Iterator[str]:
    """Yield the taints that keep a pod off a node."""
    for taint in node["spec"].get("taints") or ():
        if taint["effect"] != "PreferNoSchedule" and not tolerations.matching(pod_spec.get("tolerations") or (), taint):
            yield f"{taint['key']}{'=' + taint['value'] if taint.get('value') else ''}:{taint['effect']}"


def _fact(reason: str, pod: Object, node: Object) -> str:
    if reason.startswith("Insufficient ") or reason == "Too many pods":
        resource = reason.rpartition(" ")[2]
        return f"allocatable {resource}: {((node.get('status') or {}).get('allocatable') or {}).get(resource, 0)}"
    if "untolerated taint" in reason:
        return ", ".join(untolerated(node, pod["spec"]))
    if "node affinity/selector" in reason:
        labels = meta.labels(node)
        wanted = pod["spec"].get("nodeSelector") or {}
        differing = [key for key, value in wanted.items() if labels.get(key) != value]
        return ", ".join(f"has {key}={labels[key]}" if key in labels else f"has no label {key}" for key in differing)
    return "cordoned" if "were unschedulable" in reason else ""


def relevant_spec(pod: Object, message: str) -> list[str]:
    """Return the fields of the pod's spec, such as requests, that the scheduler's message refers to."""
    requests = podresources.pod_requests(pod)
    lines = [
        f"the pod requests {resource}: {amount}; a node offers its allocatable less other pods' requests"
        for resource, amount in requests.items()
        if f"Insufficient {resource}" in message
    ]
    cores = quantity.value(str(requests.get("cpu", 0)))
    if "Insufficient cpu" in message and cores >= _IMPLAUSIBLE_CORES:
        lines.append(f"cpu: {cores} means {cores} cores; thousandths of a core are written {cores}m")
    if "topology spread" in message:
        for spread in pod["spec"].get("topologySpreadConstraints") or ():
            lines.append(f"topology spread: maxSkew {spread['maxSkew']} over the node label {spread['topologyKey']}")
    for kind, part in (("podAffinity", "pod affinity"), ("podAntiAffinity", "anti-affinity")):
        if part in message:
            for term in _required_affinity(pod, kind) or ():
                chosen = selectors.from_label_selector(term.get("labelSelector"))
                lines.append(f"required {kind}: pods with {chosen}, by the node label {term['topologyKey']}")
    if "node affinity/selector" in message:
        lines += _node_constraints(pod)
    return lines


def _required_affinity(pod: Object, kind: str) -> Any:
    return ((pod["spec"].get("affinity") or {}).get(kind) or {}).get("requiredDuringSchedulingIgnoredDuringExecution")


def _node_constraints(pod: Object) -> Iterator[str]:
    if selector := pod["spec"].get("nodeSelector"):
        yield f"nodeSelector: {wording.labels(selector)}"
    for term in (_required_affinity(pod, "nodeAffinity") or {}).get("nodeSelectorTerms", ()):
        requirements = [*(term.get("matchExpressions") or ()), *(term.get("matchFields") or ())]
        yield "node affinity: " + " and ".join(_describe(requirement).strip() for requirement in requirements)


def _describe(requirement: Object) -> str:
    return f"{requirement['key']} {requirement['operator']} {','.join(requirement.get('values') or ())}"


def _host_ports(pod: Object) -> set[str]:
    ports = podspec.ports(pod)
    return {f"{port['hostPort']}/{port.get('protocol', 'TCP')}" for port in ports if port.get("hostPort")}


def host_port_holders(pod: Object, others: list[Object]) -> list[str]:
    """Return a line for each host port of the pod, with the scheduled pods among ``others`` that have it."""
    placed = [other for other in others if other["spec"].get("nodeName")]
    lines = []
    for port in sorted(_host_ports(pod)):
        holders = [
            f"{Ref.from_object(each)} on {each['spec']['nodeName']}" for each in placed if port in _host_ports(each)
        ]
        lines.append(f"hostPort {port} is taken" + (f" by {wording.some(holders)}" if holders else ""))
    return lines


def volume_location(claim: Object, volume: Object, nodes: list[Object]) -> str:
    """Return a line that says which nodes can reach a claim's volume; empty if all can."""
    if not (affinity := (volume["spec"].get("nodeAffinity") or {}).get("required")):
        return ""
    names = [meta.name(node) for node in nodes if volumes.reachable_from(volume, meta.labels(node))]
    terms = (e for term in affinity.get("nodeSelectorTerms") or () for e in term.get("matchExpressions") or ())
    wanted = ", ".join(map(_describe, terms))
    where = f"on {wording.some(names)}" if names else f"only on a node with {wanted}"
    modes = "+".join(claim["spec"].get("accessModes") or ())
    return f"{Ref.from_object(claim)} ({modes}) is bound to {Ref.from_object(volume)}, which is {where}"
