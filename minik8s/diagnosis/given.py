"""Applies the rules to a pod or a workload, and to events, that the caller has read."""

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts.containers import State
from minik8s.diagnosis.facts.graph import Vertex, class_of
from minik8s.diagnosis.facts.pods import Pod, Stage
from minik8s.diagnosis.facts.store import Facts, version_of
from minik8s.diagnosis.facts.workloads import Workload
from minik8s.diagnosis.model import Finding
from minik8s.diagnosis.ranking import Graph, Ranking
from minik8s.diagnosis.rules.table import observe


def judge(vertex: Vertex, *rules: str) -> list[Finding]:
    """Return the findings at one vertex whose facts are all given; with ``rules``, only theirs, unranked."""
    graph = Graph([vertex])
    graph.edges[vertex] = []
    graph.observed[vertex] = observe(vertex, rules)
    if rules:
        return [each.finding for each in graph.observed[vertex]]
    return [each for each in Ranking(graph, None).findings() if not each.caused_by]


def pod_findings(pod: Object, events: list[Object], now: float) -> list[Finding]:
    """Return why the pod is neither ready nor complete. ``events`` are the pod's own, oldest first."""
    vertex = Pod(Facts.given(now, pod, events), pod)
    if vertex.stage is not Stage.PAST:
        return judge(vertex)
    failing = [container for container in vertex.containers if container.state in (State.BLOCKED, State.CRASHING)]
    waiting = [container for container in vertex.containers if container.state in (State.UNREADY, State.INITIALIZING)]
    return [finding for each in failing or waiting for finding in judge(each)[:1]]


def workload_findings(workload: Object, events: list[Object], pod_count: int) -> list[Finding]:
    """Return what keeps the workload from having its pods. ``events`` are its own, oldest first."""
    vertex = class_of(version_of(workload["kind"]), workload["kind"])(Facts.given(0, workload, events), workload)
    assert isinstance(vertex, Workload)
    vertex.pods = [{}] * pod_count
    unsettled = () if vertex.is_settled else ("refused", "rollout_paused", "rollout_late", "job_failed", "suspended")
    return judge(vertex, "not_observed", "no_eligible_node", *unsettled)
