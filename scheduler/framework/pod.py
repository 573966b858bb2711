"""PodInfo: a pod with the values that scheduling needs, computed once."""

from typing import Any, NamedTuple, override

import orjson

from minik8s.api.hostports import HostPort
from minik8s.api.podresources import resize_is_infeasible
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.scheduler.affinity import PodAffinityTerm, WeightedTerm, affinity_terms, weighted_terms
from minik8s.scheduler.resources import Requests, container_statuses

#: Spec fields that local plugins read; pods that agree on them have the same shape.
_SHAPE_FIELDS = ("nodeName", "nodeSelector", "tolerations", "overhead", "resources")
_CONTAINER_FIELDS = ("resources", "ports", "image", "restartPolicy")
_UNREAD_STATUS = ("hostIP", "hostIPs", "podIP", "podIPs", "ephemeralContainerStatuses")
_CONTAINER_STATUS_FIELDS = ("name", "resources", "allocatedResources")
_KUBELET_CONDITIONS = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady")


class _Terms(NamedTuple):
    required_affinity: list[PodAffinityTerm]
    required_anti_affinity: list[PodAffinityTerm]
    preferred_affinity: list[WeightedTerm]
    preferred_anti_affinity: list[WeightedTerm]


class PodInfo:
    """A pod with its precomputed requests, ports and affinity terms. A change that affects scheduling creates a new
    PodInfo.
    """

    __slots__ = (
        "_shape",
        "_terms",
        "deleting",
        "key",
        "labels",
        "name",
        "namespace",
        "node_name",
        "pod",
        "ports",
        "priority",
        "requests",
        "spec",
        "uid",
    )

    def __init__(self, pod: v1.Pod) -> None:
        metadata = pod["metadata"]
        spec = pod["spec"]
        self.pod = pod
        self.spec = spec
        self.name: str = metadata["name"]
        self.namespace: str = metadata.get("namespace", "")
        self.key = f"{self.namespace}/{self.name}"
        self.uid: str = metadata["uid"]
        self.labels: dict[str, str] = metadata.get("labels") or {}
        self.deleting = "deletionTimestamp" in metadata
        self.priority: int = spec.get("priority") or 0
        self.node_name: str = spec.get("nodeName") or ""
        statuses = container_statuses(pod) if self.node_name else None
        self.requests = Requests(spec, statuses, infeasible=statuses is not None and resize_is_infeasible(pod))
        self.ports: tuple[HostPort, ...] = host_ports(spec)
        self._shape: bytes | None = None
        self._terms: _Terms | None = None

    @override
    def __repr__(self) -> str:
        return f"PodInfo({self.key})"

    @property
    def scheduler_name(self) -> str:
        return self.spec.get("schedulerName") or "default-scheduler"

    @property
    def nominated_node(self) -> str:
        return (self.pod.get("status") or {}).get("nominatedNodeName") or ""

    @property
    def gates(self) -> list[str]:
        return [gate["name"] for gate in self.spec.get("schedulingGates") or ()]

    @property
    def shape(self) -> bytes:
        """A cache key made of the spec fields that per-node plugins (``Plugin.local``) read. Pods with equal keys, such
        as replicas of one workload, get the same results from those plugins.
        """
        if self._shape is None:
            spec = self.spec
            fields: list[Any] = [spec.get(field) for field in _SHAPE_FIELDS]
            fields.append((spec.get("affinity") or {}).get("nodeAffinity"))
            for containers in (spec.get("containers"), spec.get("initContainers")):
                fields.append([[c.get(field) for field in _CONTAINER_FIELDS] for c in containers or ()])
            fields.append([volume["image"] for volume in spec.get("volumes") or () if "image" in volume])
            self._shape = orjson.dumps(fields, option=orjson.OPT_SORT_KEYS)
        return self._shape

    @property
    def has_affinity(self) -> bool:
        """Whether the pod has any pod affinity or anti-affinity, required or preferred."""
        affinity = self.spec.get("affinity")
        return affinity is not None and bool(affinity.get("podAffinity") or affinity.get("podAntiAffinity"))

    def _parse_terms(self) -> _Terms:
        if self._terms is None:
            affinity = self.spec.get("affinity") or {}
            self._terms = _Terms(
                affinity_terms(self, affinity.get("podAffinity")),
                affinity_terms(self, affinity.get("podAntiAffinity")),
                weighted_terms(self, affinity.get("podAffinity")),
                weighted_terms(self, affinity.get("podAntiAffinity")),
            )
        return self._terms

    @property
    def required_affinity(self) -> list[PodAffinityTerm]:
        return self._parse_terms().required_affinity

    @property
    def required_anti_affinity(self) -> list[PodAffinityTerm]:
        return self._parse_terms().required_anti_affinity

    @property
    def preferred_affinity(self) -> list[WeightedTerm]:
        return self._parse_terms().preferred_affinity

    @property
    def preferred_anti_affinity(self) -> list[WeightedTerm]:
        return self._parse_terms().preferred_anti_affinity

    @property
    def attracts(self) -> bool:
        """Whether the pod has terms that affect other pods' scores: any but required anti-affinity."""
        return bool(self.required_affinity or self.preferred_affinity or self.preferred_anti_affinity)

    @property
    def start_time(self) -> float:
        """The pod's ``status.startTime`` in seconds since the epoch, or infinity if it has not started."""
        started = (self.pod.get("status") or {}).get("startTime")
        return meta.parse_time(started) if started else float("inf")

    def same_to_others(self, other: PodInfo) -> bool:
        """Return whether ``other``, a later version of this pod, is the same in everything that affects scheduling
        other pods.
        """
        return (
            self.node_name == other.node_name
            and self.deleting == other.deleting
            and self.priority == other.priority
            and self.labels == other.labels
            and self.ports == other.ports
            and self.requests == other.requests
            and self.spec.get("affinity") == other.spec.get("affinity")
        )

    def on(self, node_name: str) -> PodInfo:
        """Return a copy of this PodInfo with its node set to ``node_name``, as it will be once bound."""
        clone = PodInfo.__new__(PodInfo)
        for field in PodInfo.__slots__:
            setattr(clone, field, getattr(self, field))
        clone.node_name = node_name
        return clone


def host_ports(spec: v1.PodSpec) -> tuple[HostPort, ...]:
    """Return the host ports used by the pod's regular and sidecar containers."""
    ports = []
    sidecars = [c for c in spec.get("initContainers") or () if c.get("restartPolicy") == "Always"]
    for container in [*(spec.get("containers") or ()), *sidecars]:
        for port in container.get("ports") or ():
            if number := port.get("hostPort"):
                ports.append((port.get("hostIP") or "0.0.0.0", port.get("protocol") or "TCP", number))
    return tuple(ports)


def trimmed(obj: Object) -> Object:
    """Drop from a bound pod what differs between replicas and affects no other pod: addresses, container states and
    projected volumes. Other objects are returned unchanged. For use as an informer's transform.
    """
    spec = obj.get("spec") or {}
    if obj.get("kind") != "Pod" or not spec.get("nodeName"):
        return obj
    if "volumes" in spec:
        spec["volumes"] = [volume for volume in spec["volumes"] if "projected" not in volume]
    for container in (*(spec.get("containers") or ()), *(spec.get("initContainers") or ())):
        container.pop("volumeMounts", None)
    status = obj.get("status") or {}
    for field in _UNREAD_STATUS:
        status.pop(field, None)
    for field in ("containerStatuses", "initContainerStatuses"):
        if field in status:
            status[field] = [{k: c[k] for k in _CONTAINER_STATUS_FIELDS if k in c} for c in status[field]]
    if "conditions" in status:
        status["conditions"] = [c for c in status["conditions"] if c["type"] not in _KUBELET_CONDITIONS]
    return obj
