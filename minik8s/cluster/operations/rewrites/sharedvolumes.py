"""Finds the volumes outside a cluster's directory to which the pods of its copy would write, as the original's do."""

import contextlib
import os
from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath
from typing import Any

import orjson

from minik8s.api import localvolumes, volumes
from minik8s.api.pod import is_terminal
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.rewrites import localize
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Kubeadm, Processes

_PODS = "/registry/pods/"
_CRON_JOBS = "/registry/cronjobs/"
_CLAIMS = "/registry/persistentvolumeclaims/"
_VOLUMES = "/registry/persistentvolumes/"
#: What node agents mount. Each node has these for itself, or they hold no data.
_SYSTEM_DIRECTORIES = (
    *("/dev", "/proc", "/sys", "/run", "/var/run", "/lib/modules", "/var/log", "/var/lib/kubelet"),
    *("/etc/cni", "/opt/cni", "/var/lib/cni"),
)
_NOT_DATA = ("Socket", "CharDevice")
_SHOWN = 5


def refuse_second_writers(values: Mapping[str, bytes], spec: Spec, home: Home, former: str, original: str) -> None:
    """Raise ClusterError if a pod among the stored ``values`` would write to a volume that the ``original`` has too.

    ``former`` is the original's directory: the PersistentVolumes in there move with the copy.
    """
    stored = localize.decrypted(values, (_PODS, _CRON_JOBS, _CLAIMS, _VOLUMES), spec, home)
    objects = {}
    for key, value in stored.items():
        with contextlib.suppress(orjson.JSONDecodeError):  # the start of the cluster names a corrupt object
            objects[key] = orjson.loads(value)
    writes = [
        f"{name} writes to {place}"
        for name, pod in _pods(objects)
        for place in _Places(objects, spec, home, former).written_by(pod)
    ]
    if writes:
        more = [f"and {len(writes) - _SHOWN} more"] if len(writes) > _SHOWN else []
        raise ClusterError(
            "\n  ".join([f"this copy of {original} would change the original's data:", *writes[:_SHOWN], *more])
            + "\nto run both, remove these workloads from the original, and copy or save it again; "
            "to go back to a backup, restore it over the original with --replace"
        )


def _pods(objects: dict[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yield the pods that would start unasked, each with a name for the user."""
    for key, obj in sorted(objects.items()):
        if key.startswith(_PODS) and not is_terminal(obj):
            yield f"pod {key.removeprefix(_PODS)}", obj
        elif key.startswith(_CRON_JOBS) and not obj["spec"].get("suspend"):
            template = obj["spec"]["jobTemplate"]["spec"]["template"]
            yield f"cronjob {key.removeprefix(_CRON_JOBS)}", {**template, "metadata": obj["metadata"]}


class _Places:
    """Follows a pod's volumes to where their data is."""

    def __init__(self, objects: dict[str, Any], spec: Spec, home: Home, former: str) -> None:
        self._objects = objects
        self._spec = spec
        self._home = home
        self._former = former

    def written_by(self, pod: Any) -> Iterator[str]:
        """Describe the pod's writable volumes that a copy does not get for itself."""
        containers = [each for kind in ("initContainers", "containers") for each in pod["spec"].get(kind) or ()]
        uses = [use for each in containers for kind in ("volumeMounts", "volumeDevices") for use in each.get(kind, ())]
        writable = {use["name"] for use in uses if not use.get("readOnly")}
        claims = volumes.claims_of(pod)
        for volume in pod["spec"].get("volumes") or ():
            if volume["name"] not in writable or volume.get("persistentVolumeClaim", {}).get("readOnly"):
                continue
            if claim := claims.get(volume["name"]):
                place = self._of_claim(f"{pod['metadata']['namespace']}/{claim}")
            else:
                place = self._of_source(volume)
            if place:
                yield place

    def _of_claim(self, key: str) -> str:
        name = self._objects.get(_CLAIMS + key, {}).get("spec", {}).get("volumeName", "")
        volume = self._objects.get(_VOLUMES + name)
        if volume is None or localvolumes.is_provisioned(volume):  # the copy has its own, or lacks that machine
            return ""
        source = volume["spec"]
        if (source.get("local") or source.get("hostPath") or {}).get("path", "").startswith(f"{self._former}/"):
            return ""
        if "csi" in source and not source["csi"].get("readOnly"):
            return f"volume {name} (of {source['csi']['driver']})"
        place = self._of_source(source)
        return place and f"volume {name} ({place})"

    def _of_source(self, source: Any) -> str:
        if "nfs" in source and not source["nfs"].get("readOnly"):
            return f"{source['nfs']['server']}:{source['nfs']['path']}"
        on_node = source.get("hostPath") or source.get("local")
        if not on_node or on_node.get("type") in _NOT_DATA:
            return ""
        return self._on_machine(PurePosixPath(os.path.normpath(on_node["path"])))

    def _on_machine(self, path: PurePosixPath) -> str:
        """Return the machine's writable path for a node's ``path``, or "" if each cluster has its own."""
        for inside, outside in self._node_mounts():
            if path.is_relative_to(inside):
                return "" if outside.endswith(":ro") else str(outside / path.relative_to(inside))
        if isinstance(self._spec.layout, Kubeadm) or any(map(path.is_relative_to, _SYSTEM_DIRECTORIES)):
            return ""
        own = [self._home.node(node) / "host-paths" / str(path).lstrip("/") for node in self._spec.node_names]
        is_on_machine = not isinstance(self._spec.layout, Processes) or os.path.lexists(path)  # a container cannot look
        return str(path) if is_on_machine and not any(map(os.path.lexists, own)) else ""

    def _node_mounts(self) -> list[tuple[str, str]]:
        """Return each ``extraMount``'s paths on the node and on the machine, the most specific first."""
        flags = [flag for flags in self._spec.config.flags.values() for flag in flags]
        lists = [flag.partition("=")[2] for flag in flags if flag.startswith("--node-mounts=")]
        return sorted((mount.partition("=")[::2] for each in lists for mount in each.split(",") if mount), reverse=True)
