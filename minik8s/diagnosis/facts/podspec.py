"""Reads pods and pod templates: their containers, what they refer to, and how two of them differ."""

import re
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, override

from minik8s.api import endedby, volumes
from minik8s.api.pod import is_terminal
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.model import Ref

#: The kinds of workloads that users write, and that have a pod template.
TEMPLATED_KINDS = ("Deployment", "StatefulSet", "DaemonSet", "CronJob")
#: The name of a variable or key whose value lets its holder in.
CREDENTIAL = re.compile(r"PASS|PWD|AUTH(?!.*(URL|HOST|PORT|ADDR))|TOKEN|SECRET|KEY$", re.IGNORECASE)
_CHART_LABELS = {"helm.sh/chart", "chart", "app.kubernetes.io/instance"}
_VALUE_LENGTH = 100


class Reference(NamedTuple):
    """A required use of a ConfigMap or Secret. ``key`` is empty if the whole object is used."""

    target: Ref
    key: str
    used_by: str


def claims(pod: Object) -> list[Ref]:
    """Return the PersistentVolumeClaims that the pod mounts, including those of its ephemeral volumes."""
    return [Ref("PersistentVolumeClaim", name, meta.namespace(pod)) for name in volumes.claims_of(pod).values()]


def volumes_in_use(pod: Object) -> list[Object]:
    """Return the volumes that a container mounts or uses as a device; all of them if the spec has no containers."""
    containers = [*specs(pod), *(pod["spec"].get("ephemeralContainers") or ())]
    uses = (use for spec in containers for field in ("volumeMounts", "volumeDevices") for use in spec.get(field) or ())
    names = {use["name"] for use in uses}
    return [volume for volume in pod["spec"].get("volumes") or () if volume["name"] in names or not containers]


def _sources(pod: Object) -> Iterator[tuple[str, Object, str]]:
    """Yield the kind, the selector and the user of each place in which a pod may name a ConfigMap or Secret."""
    for kind, field in (("ConfigMap", "configMap"), ("Secret", "secret")):
        for volume in volumes_in_use(pod):
            if volume["name"].startswith("kube-api-access-"):  # added to every pod, and not the user's to correct
                continue
            for source in (volume, *((volume.get("projected") or {}).get("sources") or ())):
                yield kind, source.get(field) or {}, f"volume {volume['name']}"
        for spec in specs(pod):
            for source in spec.get("envFrom") or ():
                yield kind, source.get(f"{field}Ref") or {}, f"envFrom of container {spec['name']}"
            for variable in spec.get("env") or ():
                source = (variable.get("valueFrom") or {}).get(f"{field}KeyRef") or {}
                yield kind, source, f"variable {variable['name']} of container {spec['name']}"


def from_template(workload: Object) -> Object:
    """Return a pod with the labels and spec of a workload's template, under the workload's name."""
    spec = workload["spec"]
    template = (spec["jobTemplate"]["spec"] if "jobTemplate" in spec else spec)["template"]
    metadata: Object = {"name": meta.name(workload), "namespace": meta.namespace(workload)}
    metadata["labels"] = (template.get("metadata") or {}).get("labels") or {}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


def statuses(pod: Object) -> list[Object]:
    """Return the statuses of a pod's init containers and then of its other containers."""
    status = pod.get("status") or {}
    return [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]


def specs(pod: Object) -> list[Object]:
    """Return a pod's init containers and then its other containers."""
    return [*(pod["spec"].get("initContainers") or ()), *(pod["spec"].get("containers") or ())]


def last_exit(status: Object) -> Object:
    """Return the terminated state of a container's latest finished run; empty if no run has finished."""
    ended = (status.get("state") or {}).get("terminated") or (status.get("lastState") or {}).get("terminated")
    return ended or {}


def is_active(pod: Object) -> bool:
    """Return whether a pod has not finished."""
    return not is_terminal(pod)


def changed_at(obj: Object, part: str = "") -> str:
    """Return when an object was last written apart from its status; with ``part``, by a manager of that field."""
    entries = obj["metadata"].get("managedFields") or ()
    times = [e.get("time", "") for e in entries if not e.get("subresource") and part in str(e.get("fieldsV1"))]
    return str(max([obj["metadata"].get("creationTimestamp", ""), *times]))


def references(pod: Object, *, optional: bool = False) -> Iterator[Reference]:
    """Yield the ConfigMaps, Secrets and keys without which the pod cannot start, or else the ``optional`` ones."""
    for kind, source, used_by in _sources(pod):
        name = source.get("name") or source.get("secretName")
        if name and bool(source.get("optional")) == optional:
            keys = [item["key"] for item in source.get("items") or ()] or [source.get("key", "")]
            yield from (Reference(Ref(kind, name, meta.namespace(pod)), key, used_by) for key in keys)


def ports(*pods: Object) -> list[Object]:
    """Return the ports that the containers of some pods declare."""
    return [port for pod in pods for spec in specs(pod) for port in spec.get("ports") or ()]


def port_numbers(*pods: Object) -> list[int]:
    """Return the numbers of the ports that the containers of some pods declare."""
    return [port["containerPort"] for port in ports(*pods)]


def limit(spec: Object, resource: str) -> str:
    """Return a container's limit for a resource, or an empty string."""
    return str(((spec.get("resources") or {}).get("limits") or {}).get(resource, ""))


def owner_kind(obj: Object) -> str:
    """Return the kind of an object's controller, or an empty string."""
    return (meta.controller_of(obj) or {}).get("kind", "")


def one_of_each(pods: Iterable[Object]) -> list[Object]:
    """Return one pod for each controller, and each pod that has none."""
    return list({(meta.controller_of(pod) or pod["metadata"])["uid"]: pod for pod in reversed(list(pods))}.values())


def is_shipped(obj: Object) -> bool:
    """Return whether an object's labels are those of a chart or of a release manifest."""
    labels = meta.labels(obj)
    return labels.get("app.kubernetes.io/managed-by") == "Helm" or not _CHART_LABELS.isdisjoint(labels)


def signature(pod: Object) -> tuple[object, ...]:
    """Return what pods have in common if one of them can be diagnosed for all."""
    states = []
    for container in statuses(pod):
        waiting = ((container.get("state") or {}).get("waiting") or {}).get("reason", "")
        ended = last_exit(container)
        state = (ended.get("exitCode"), ended.get("reason")) if ended else re.sub(".*ImagePull.*", "pull", waiting)
        states.append((state, endedby.recorded(pod, container["name"], ended.get("containerID", ""))))
    status = pod.get("status") or {}
    owner = (meta.controller_of(pod) or {"uid": meta.uid(pod)})["uid"]
    unscheduled = (meta.get_condition(pod, "PodScheduled") or {}).get("message")
    is_ready = meta.condition_is_true(pod, "Ready")
    return owner, status.get("phase"), status.get("reason"), is_ready, meta.is_deleting(pod), unscheduled, *states


class Change(NamedTuple):
    """A field that differs between two pod specs. An empty value is unset."""

    field: str
    before: str
    after: str

    @override
    def __str__(self) -> str:
        if re.search(r"env\[.*\]\.value$", self.field) and CREDENTIAL.search(self.field.removesuffix("].value")):
            return f"{self.field} has another value"
        before = self.before[:_VALUE_LENGTH] or "unset"
        return f"{self.field}: {before} -> {self.after[:_VALUE_LENGTH] or 'unset'}"


def _flattened(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each leaf of a value. An item of a list goes by its name if it has one."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from _flattened(inner, f"{path}.{key}" if path else key)
    elif isinstance(value, list) and all(isinstance(each, dict) for each in value):
        for index, each in enumerate(value):
            unnamed = {key: inner for key, inner in each.items() if key != "name" or len(each) == 1}
            yield from _flattened(unnamed, f"{path}[{each.get('name', index)}]")
    else:
        yield path, " ".join(map(str, value)) if isinstance(value, list) else str(value)


def changes(before: Object, after: Object) -> list[Change]:
    """Return the fields in which two pod specs, or two containers, differ."""
    old = dict(_flattened(before))
    new = dict(_flattened(after))
    differing = [field for field in old | new if old.get(field) != new.get(field)]
    return [Change(field, old.get(field, ""), new.get(field, "")) for field in differing]


def seconds(start: str | None, end: str | None) -> float | None:
    """Return the time between two timestamps, or None if one is missing."""
    return meta.parse_time(end) - meta.parse_time(start) if start and end else None
