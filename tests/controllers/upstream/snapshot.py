"""Renders a scenario's objects and events as text that is the same in every run.

A state maps a heading (``Pod web-*``, or a whole event) to the objects under it, each a tuple of lines. Masked: uids, times,
generated names, template hashes and allocated addresses. Left out: resource versions, managed fields, empty values, repeated events,
the defaults of a pod spec, what a kubelet writes, and the fields of ``spec`` and ``data`` that are as the script created them.
"""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.eventcorrelator import COMBINED
from tests.controllers.upstream.scenario import Scenario

State = dict[str, list[tuple[str, ...]]]

_MASKS = [
    (re.compile(pattern), mask)
    for pattern, mask in (
        (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "<uid>"),
        (r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)", "<time>"),
        (r"\b10\.96\.\d+\.\d+", "<cluster-ip>"),
        (r"\b10\.244\.\d+\.0/", "<pod-cidr>/"),
        (r"-\d{8}\b", "-<minute>"),
        (r"(?<=kubernetes.io/description: )[^{}]+", "<text>"),
        (r"-----BEGIN CERTIFICATE-----.*", "<certificate>"),
        (r"[A-Za-z0-9+/]{200,}=*", "<base64>"),
        (r'(?<=pods ")([\w.<>-]+-)[bcdfghj-np-tv-xz24-9]{5}(?=" is forbidden)', r"\1*"),
    )
]
_HASH_LABELS = ("pod-template-hash", "controller-revision-hash", "controller.kubernetes.io/hash")
_NEVER = {"resourceVersion", "managedFields", "creationTimestamp"}
_METADATA = ("labels", "annotations", "finalizers", "generation")
_POD_DEFAULTS = {
    "dnsPolicy": "ClusterFirst", "enableServiceLinks": True, "preemptionPolicy": "PreemptLowerPriority", "priority": 0,
    "restartPolicy": "Always", "serviceAccount": "default", "serviceAccountName": "default", "schedulerName": "script",
    "terminationGracePeriodSeconds": 30, "imagePullPolicy": "IfNotPresent", "terminationMessagePolicy": "File",
    "terminationMessagePath": "/dev/termination-log",
}  # fmt: skip
_USUAL_CONTAINERS = [{"name": "app", "image": "app:1"}]
_KUBELET_STATUS = {"containerStatuses", "podIP", "podIPs", "hostIP", "hostIPs", "startTime", "qosClass"}
#: Events that are sent once for each object: their number shows a controller that created or deleted too many.
_COUNTED = ("SuccessfulCreate", "SuccessfulDelete")


class Observed:
    """The objects of one scenario, as the watches have reported them."""

    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self.objects: dict[str, Object] = {}
        #: By uid, as the server returned them to the script.
        self.created: dict[str, Object] = {}
        #: The uids in the order of their first appearance.
        self.order: dict[str, int] = {}
        #: The last resourceVersion of each uid, deleted objects included.
        self.versions: dict[str, int] = {}
        #: What to write instead of a text that differs between runs.
        self.aliases: dict[str, str] = {scenario.namespace: "$ns"}
        self._hashes: dict[str, str] = {}

    def update(self, obj: Object) -> None:
        self.objects[meta.uid(obj)] = obj
        self.versions[meta.uid(obj)] = int(obj["metadata"]["resourceVersion"])
        self.order.setdefault(meta.uid(obj), len(self.order))
        prefix = obj["metadata"].get("generateName")
        if prefix and re.fullmatch(re.escape(prefix) + r"\w{5}", meta.name(obj)):
            self.aliases[meta.name(obj)] = f"{prefix}*"
        if obj["kind"] in ("ReplicaSet", "ControllerRevision"):
            for label in _HASH_LABELS:
                if value := meta.labels(obj).get(label):
                    self._hashes.setdefault(value, f"<hash{len(self._hashes) + 1}>")

    def remove(self, obj: Object) -> None:
        self.update(obj)
        del self.objects[meta.uid(obj)]

    def state(self) -> State:
        state: State = defaultdict(list)
        events: dict[str, set[str]] = defaultdict(set)
        for obj in self.objects.values():
            if obj["kind"] == "Event" and obj["involvedObject"].get("kind") in self.scenario.kinds:
                events[self.mask(_event(obj))].add(obj.get("message", "") if obj.get("reason") in _COUNTED else "")
            elif obj["kind"] in self.scenario.kinds:
                lines = map(self.mask, _lines(_as_in_v1_34(obj), self.created.get(meta.uid(obj), {})))
                heading = self.mask(f"{obj['kind']} {meta.name(obj)}")
                state[heading].append(tuple(line for line in lines if not self._is_racy(line)))
        for heading, messages in events.items():
            state[heading] = [()] * len(messages)
        return {heading: sorted(objects) for heading, objects in state.items() if not self._is_racy(heading)}

    def _is_racy(self, line: str) -> bool:
        return any(re.search(pattern, line) for pattern in self.scenario.racy)

    def mask(self, text: str) -> str:
        for table in (self.aliases, self._hashes):
            for old in sorted(table, key=len, reverse=True):
                text = text.replace(old, table[old])
        for pattern, mask in _MASKS:
            text = pattern.sub(mask, text)
        return text


def _event(event: Object) -> str:
    about = event["involvedObject"]
    source = (event.get("source") or {}).get("component") or event.get("reportingComponent")
    message = event.get("message", "").removeprefix(COMBINED).replace("\n", "\\n").strip()
    return f"Event {about['kind']} {about.get('name')}: {event.get('type')} {event.get('reason')} [{source}] {message}".strip()


def _as_in_v1_34(obj: Object) -> Object:
    """Without what v1.37 adds: a claim's condition Unused, and an autoscaler's generation."""
    status = obj.get("status") or {}
    if obj["kind"] == "PersistentVolumeClaim":
        conditions = [each for each in status.get("conditions", ()) if each["type"] != "Unused"]
        return {**obj, "status": {**status, "conditions": conditions}}
    if obj["kind"] == "HorizontalPodAutoscaler":
        metadata = {**obj["metadata"], "generation": None}
        return {**obj, "metadata": metadata, "status": {**status, "observedGeneration": None}}
    return obj


def _lines(obj: Object, created: Object) -> Iterator[str]:
    metadata = obj["metadata"]
    if meta.is_deleting(obj):
        yield "terminating"
    for owner in metadata.get("ownerReferences") or ():
        flags = [flag for flag in ("controller", "blockOwnerDeletion") if owner.get(flag)]
        yield " ".join([f"owner: {owner['kind']}/{owner['name']}", *flags])
    for key in _METADATA:
        if metadata.get(key) and not (key == "generation" and obj["kind"] == "Pod"):
            yield f"{key}: {_flow(metadata[key])}"
    for key in sorted(obj.keys() - {"apiVersion", "kind", "metadata"}):
        value, before = _pruned(obj[key]), _pruned(created.get(key))
        if key == "status" and obj["kind"] == "Pod":
            value = _pod_status(value)
        if key == "spec" and obj["kind"] == "Pod" and not created and value["containers"] == _USUAL_CONTAINERS:
            del value["containers"]
        if key == "status" and obj["kind"] != "Node":
            before = None
        if isinstance(value, dict):
            before = before or {}
            for field in sorted(value.keys() | before.keys()):
                if value.get(field) != before.get(field):
                    yield from _field(f"{key}.{field}", value.get(field))
        elif value != before:
            yield from _field(key, value)


def _pod_status(status: Object) -> Object:
    """Without the kubelet's details. ``Ready`` goes beside the phase; ``PodScheduled=True`` says no more than ``nodeName``."""
    brief = {k: v for k, v in status.items() if k not in _KUBELET_STATUS and k != "conditions"}
    for condition in status.get("conditions", ()):
        if condition["type"] == "Ready":
            brief["phase"] += ", ready" if condition["status"] == "True" else ", not ready"
        elif (condition["type"], condition["status"]) != ("PodScheduled", "True"):
            brief.setdefault("conditions", []).append(condition)
    return brief


def _field(path: str, value: Any) -> Iterator[str]:
    """A list of objects gives a line for each, sorted: most of them come from Go maps."""
    if isinstance(value, list) and all(isinstance(item, dict) for item in value):
        yield from sorted(f"{path}[]: {_flow(item)}" for item in value)
    else:
        yield f"{path}: {_flow(value)}"


def _pruned(value: Any) -> Any:
    if isinstance(value, list):
        return [_pruned(item) for item in value if not _is_admission_default(item)] or None
    if not isinstance(value, dict):
        return value
    defaults = _POD_DEFAULTS if "containers" in value or "image" in value else {}
    pruned = {k: _pruned(v) for k, v in value.items() if k not in _NEVER and defaults.get(k) != v}
    return {k: v for k, v in pruned.items() if v is not None} or None


def _is_admission_default(item: Any) -> bool:
    """The token volume and the two tolerations that every pod gets."""
    return isinstance(item, dict) and (
        str(item.get("name")).startswith("kube-api-access-") or item.get("tolerationSeconds") == 300
    )


def _flow(value: Any) -> str:
    if isinstance(value, dict):
        keys = sorted(value, key=lambda key: (key not in ("type", "name"), key != "status", key))
        return "{" + ", ".join(f"{key}: {_flow(value[key])}" for key in keys) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(_flow, value)) + "]"
    return value.replace("\n", "\\n") if isinstance(value, str) and value else json.dumps(value)


def render(state: State) -> str:
    """Equal objects are written once, with their number; an empty list of objects is ``(gone)``."""
    lines = []
    for heading in sorted(state, key=lambda heading: (heading.startswith("Event "), heading)):
        if not state[heading]:
            lines.append(f"{heading} (gone)")
        for body, count in Counter(state[heading]).items():
            lines += [f"{heading} (x{count})" if count > 1 else heading, *(f"    {line}" for line in body)]
    return "".join(f"{line}\n" for line in lines)


def parse(text: str) -> State:
    """The inverse of ``render``."""
    state: State = {}
    for heading, gone, count, body in re.findall(r"^(\S.*?)(?:( \(gone\))| \(x(\d+)\))?\n((?:    .*\n)*)", text, re.M):
        lines = tuple(line[4:] for line in body.splitlines())
        state[heading] = sorted(state.get(heading, []) + [lines] * (0 if gone else int(count or 1)))
    return state
