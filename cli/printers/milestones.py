"""Sums a trace up by pod: when each was created, scheduled, pulled, started and ready, and how it ended."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from minik8s.apimachinery.meta import Object

_CREATION = re.compile(r"pods/(?P<name>[^/ ]+)(?P<binding>/binding)? 201")
_NAMESPACE = re.compile(r"/namespaces/([^/]+)/")


class Milestone(NamedTuple):
    """Something that happened to a pod ``at`` microseconds into the trace, ``waited`` after its last milestone."""

    at: int
    waited: int
    text: str
    failed: bool


class PodHistory(NamedTuple):
    """The milestones of one pod, in order. ``node`` is empty until a kubelet has taken part."""

    namespace: str
    name: str
    node: str
    milestones: list[Milestone]

    @property
    def failed(self) -> bool:
        """Whether anything went wrong on the way, even if the pod has recovered."""
        return any(milestone.failed for milestone in self.milestones)


class _Sighting(NamedTuple):
    """A span that shows a milestone of a pod, which is given by namespace and name."""

    pod: tuple[str, str]
    span: Object
    text: str
    failed: bool = False


def pod_histories(spans: list[Object]) -> list[PodHistory]:
    """Return the history of each pod in a trace: those with failures first, then those that took longest."""
    origin = min((span["startMicros"] for span in spans), default=0)
    by_pod: dict[tuple[str, str], list[_Sighting]] = {}
    for sighting in sorted(_sightings(spans), key=lambda seen: _end(seen.span)):
        by_pod.setdefault(sighting.pod, []).append(sighting)
    histories = []
    for (namespace, name), sightings in by_pod.items():
        milestones: list[Milestone] = []
        for sighting in sightings:
            if sighting.span["name"] != "Exited" and any(known.text == sighting.text for known in milestones):
                continue  # a retry or a restart
            at = _end(sighting.span) - origin
            waited = at - milestones[-1].at if milestones else 0
            milestones.append(Milestone(at, waited, sighting.text, sighting.failed))
        node = next((seen.span["node"] for seen in sightings if seen.span["service"] == "kubelet"), "")
        histories.append(PodHistory(namespace, name, node, milestones))
    return sorted(histories, key=lambda history: (not history.failed, -history.milestones[-1].at))


def _end(span: Object) -> int:
    return int(span["startMicros"] + span["durationMicros"])


def _sightings(spans: list[Object]) -> Iterator[_Sighting]:
    """Yield the spans that mark a milestone of a pod."""
    by_id = {span["spanId"]: span for span in spans}
    for span in spans:
        attributes = span["attributes"]
        summary = span["summary"]
        if "milestone" in attributes:
            pod = str(attributes.get("k8s.namespace.name", "")), summary
            yield _Sighting(pod, span, str(attributes["milestone"]), bool(span["error"]))
        elif span["kind"] == "server" and (created := _CREATION.fullmatch(summary)):
            if namespace := _NAMESPACE.search(str(attributes.get("url.path"))):
                yield _Sighting((namespace[1], created["name"]), span, "scheduled" if created["binding"] else "created")
        elif span["name"] == "Filter" and summary.startswith("0 of "):
            yield _Sighting(_pod_of(span, by_id), span, f"unschedulable: {summary}", failed=True)
        elif span["name"] == "Ensure image" and not span["error"]:
            yield _Sighting(_pod_of(span, by_id), span, f"pulled or found image {summary}")
        elif span["name"] == "StartContainer" and not span["error"]:
            yield _Sighting(_pod_of(span, by_id), span, f"started container {summary}")


def _pod_of(span: Object, by_id: dict[str, Object]) -> tuple[str, str]:
    """Return the namespace and name of the pod whose scheduling cycle or sync a span belongs to."""
    name = ""
    visited = set()
    while span["spanId"] not in visited and span["parentSpanId"] in by_id:
        visited.add(span["spanId"])
        span = by_id[span["parentSpanId"]]
        if not name and span["name"] in ("Schedule", "syncPod"):
            name = span["summary"]
        if name and "k8s.namespace.name" in span["attributes"]:  # the watch event that began it
            return str(span["attributes"]["k8s.namespace.name"]), name.rpartition("/")[2]
    namespace, _, name = name.rpartition("/")
    return namespace, name
