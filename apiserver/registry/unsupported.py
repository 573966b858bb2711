"""Warns about API fields that minik8s stores but does not implement, or implements only in part. A write that sets one
gets a ``Warning`` header.

``TABLE`` is the only list of them. A test compares it with the served schema and ``docs/reference/compatibility.md``,
so a field that is neither implemented nor listed fails the build. ``unattended.py`` does the same for whole kinds.
"""

from collections.abc import Callable
from functools import cache
from typing import Any, NamedTuple

from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import Schema, schema_for


def _is_set(value: Any, parent: ReadOnlyObject) -> bool:
    """Return whether a field counts as set. Helm charts write ``{}`` and ``false`` for features that are off."""
    return bool(value)


class Row(NamedTuple):
    """An entry in the list of unsupported fields. It also covers everything nested below those fields.

    - ``types``: names of API types, such as ``PodSpec``, separated by spaces.
    - ``fields``: the unsupported fields of those types, separated by spaces.
    - ``effect``: what happens instead, for the warning.
    - ``when(value, parent)``: whether a value gets the warning; other values of the field may be implemented.
    """

    types: str
    fields: str
    effect: str
    when: Callable[[Any, ReadOnlyObject], bool] = _is_set


_IN_TREE_VOLUMES = (
    "awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker gcePersistentDisk glusterfs iscsi "
    "photonPersistentDisk portworxVolume quobyte rbd scaleIO storageos vsphereVolume"
)
_CONTEXTS = "SecurityContext PodSecurityContext"
_NO_PLUGIN = "this volume type cannot be mounted, so pods that use it do not start; use a CSI driver"
_NO_SELINUX = "no SELinux labels are applied"
_NOT_REPORTED = "no component reports or reads this status"
_LOCAL_PROVISIONER = "minik8s.io/local"

TABLE = (
    # Pods and pod templates
    Row("PodSecurityContext", "seLinuxChangePolicy", _NO_SELINUX),
    Row(_CONTEXTS, "windowsOptions", "there are no Windows nodes", lambda options, _: any(options.values())),
    Row("PodOS", "name", "there are no Windows nodes, so the pod is rejected", lambda name, _: name == "windows"),
    Row(
        _CONTEXTS,
        "appArmorProfile",
        "the container starts only with Docker or containerd, as root on a machine with AppArmor",
        lambda profile, _: profile.get("type") != "Unconfined",
    ),
    Row("LifecycleHandler", "tcpSocket", "the hook always fails, as upstream; use exec, httpGet or sleep"),
    Row("Volume PersistentVolumeSpec", _IN_TREE_VOLUMES, _NO_PLUGIN),
    Row("Volume", "gitRepo", "the pod does not start; clone into an emptyDir from an init container"),
    # Services and nodes
    Row("Endpoint", "deprecatedTopology", "ignored, as upstream; use zone and nodeName"),
    Row("NodeSpec", "configSource", "dynamic kubelet configuration was removed from Kubernetes"),
    Row("NodeSpec", "externalID", "deprecated and unused, as upstream"),
    # Storage
    Row(
        "PersistentVolumeSpec",
        "persistentVolumeReclaimPolicy",
        "Recycle scrubs nothing: the released volume becomes Failed",
        lambda policy, _: policy == "Recycle",
    ),
    Row(
        "PersistentVolumeSpec",
        "mountOptions",
        "a hostPath volume takes no option but ro, so pods that use it do not start; use a local volume",
        lambda options, spec: "hostPath" in spec and bool(set(options) - {"ro"}),
    ),
    Row("LocalVolumeSource", "fsType", "block devices are not formatted or mounted; give the path of a directory"),
    Row(
        "StorageClass",
        "parameters",
        "the built-in provisioner has no parameters, so claims of this class stay Pending",
        lambda value, storage_class: bool(value) and storage_class.get("provisioner") == _LOCAL_PROVISIONER,
    ),
    Row(
        "StorageClass",
        "provisioner",
        "there are no in-tree provisioners, so no volumes are created; use a CSI driver",
        lambda name, _: name.startswith("kubernetes.io/") and name != "kubernetes.io/no-provisioner",
    ),
    Row("CSIDriverSpec", "seLinuxMount", _NO_SELINUX),
    Row("VolumeAttachmentSource", "inlineVolumeSpec", "in-tree volumes are not migrated to CSI drivers"),
    # Status
    Row("PodStatus", "extendedResourceClaimStatus resize", _NOT_REPORTED),
    Row("VolumeMountStatus", "volumeStatus", _NOT_REPORTED),
    Row("StatefulSetStatus DaemonSetStatus", "conditions", _NOT_REPORTED),
    Row("HorizontalPodAutoscalerCondition", "observedGeneration", _NOT_REPORTED),
    Row("NodeStatus", "config phase", _NOT_REPORTED),
)


#: The parts of a type's schema that lead to a row: field -> its own row, and the parts below it.
type _Paths = dict[str, tuple[Row | None, _Paths]]


def warnings(
    resource: Resource, obj: ReadOnlyObject, old: ReadOnlyObject | None = None, *, status: bool = False
) -> list[str]:
    """Return a warning for each unsupported field that a validated object sets; with ``old``, only for those that
    changed.

    Fields under ``status`` are checked only if ``status`` is true. Only the parts of the object that can contain an
    unsupported field are visited.
    """
    if resource.definition is not None or resource.group not in _GROUPS:
        return []
    paths = _paths(schema_for(resource))
    if not status and "status" in paths:
        paths = {name: entry for name, entry in paths.items() if name != "status"}
    uses = _find_uses(obj, paths)
    if uses and old is not None:
        old_values = {path: value for path, value, _ in _find_uses(old, paths)}
        uses = [(path, value, row) for path, value, row in uses if old_values.get(path) != value]
    return [f"{path}: not supported in this cluster: {row.effect}" for path, _, row in uses]


_GROUPS = frozenset({"", "apps", "autoscaling", "batch", "discovery.k8s.io", "storage.k8s.io"})


def _find_uses(obj: ReadOnlyObject, paths: _Paths) -> list[tuple[str, Any, Row]]:
    """Return the path, value and table row of each unsupported field that an object sets."""
    uses: list[tuple[str, Any, Row]] = []
    for name, value in obj.items():
        if name not in paths or not value:
            continue
        row, children = paths[name]
        if row is not None and row.when(value, obj):
            uses.append((name, value, row))
        elif children and isinstance(value, list):
            for i, item in enumerate(value):
                uses += [
                    (f"{name}[{i}].{path}", child_value, child_row)
                    for path, child_value, child_row in _find_uses(item, children)
                ]
        elif children:
            uses += [
                (f"{name}.{path}", child_value, child_row)
                for path, child_value, child_row in _find_uses(value, children)
            ]
    return uses


@cache
def rows_by_field() -> dict[tuple[str, str], Row]:
    """Return the entries of ``TABLE``, indexed by API type name and field name."""
    return {(type_, field): row for row in TABLE for type_ in row.types.split() for field in row.fields.split()}


@cache
def _paths(schema: Schema) -> _Paths:
    """Return the tree of a type's fields that lead to a row of ``TABLE``."""
    type_ = schema.name.rpartition(".")[2]
    rows = rows_by_field()
    paths: _Paths = {}
    for name, field in schema.fields.items():
        inner = field.schema.element if field.schema.kind == "list" else field.schema
        children = _paths(inner) if inner is not None and inner.fields else {}
        if children or (type_, name) in rows:
            paths[name] = rows.get((type_, name)), children
    return paths
