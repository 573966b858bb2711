"""Applies a kind file's patches to a node's kubeadm configuration, by kind's rules. Upstream: ``pkg/internal/patch``.

kind generates five documents for each node. It applies the cluster's merge patches and JSON patches to them, and then
the node's. A patch is for the document of its ``kind``, and is skipped if it names another ``apiVersion``.
"""

import re
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from minik8s.apimachinery.patch import PatchError, json_merge, json_patch
from minik8s.cluster import ClusterError
from minik8s.cluster.planning.config.schema import Cluster, Node
from minik8s.cluster.unsupported import Unapplied
from minik8s.util.formats import reader

FIELD = "kubeadmConfigPatches"
_V1BETA2 = "kubeadm.k8s.io/v1beta2"
_V1BETA3 = "kubeadm.k8s.io/v1beta3"
_V1BETA4 = "kubeadm.k8s.io/v1beta4"
#: Fields that hold flags: a map up to v1beta3, and from then on a list of names and values.
_ARGUMENTS = ("extraArgs", "kubeletExtraArgs")
_INDEXES_ARGUMENTS = re.compile(r"[eE]xtraArgs/(-|\d+)(/|$)")
_MINOR = re.compile(r"(?:^|:)v?[01]\.(\d+)(?=[.@]|$)")


class Patch(NamedTuple):
    """``content`` is a merge patch, or a list of JSON patch operations. ``place`` names it in messages."""

    kind: str
    api_version: str
    content: Any
    place: str


@dataclass
class Document:
    """One of a node's documents: all of its ``fields``, and the ``changes`` that patches have made."""

    api_versions: tuple[str, ...]
    fields: dict[str, Any]
    changes: dict[str, Any] = field(default_factory=dict)


def kubeadm_versions(kubernetes: str, kind: str) -> tuple[str, ...]:
    """Return the versions of kubeadm's API that kind may generate.

    ``kubernetes`` is a version or a node image, and ``kind`` a release of kind. Each is empty if it is unknown.
    """
    kubernetes_minor = _minor(kubernetes)
    kind_minor = _minor(kind)
    if 0 < kubernetes_minor < 23:
        return (_V1BETA2,)
    if 0 < kubernetes_minor < 36 or 0 < kind_minor < 32:
        return (_V1BETA3,)
    return (_V1BETA4,) if kind_minor else (_V1BETA3, _V1BETA4)


def _minor(version: str) -> int:
    match = _MINOR.search(version.rpartition("/")[2])
    return int(match[1]) if match else 0


def generate(config: Cluster, node: Node, versions: tuple[str, ...]) -> dict[str, Document]:
    """Return a node's documents by kind, with the fields of kind's that a JSON patch may rely on."""
    gates = {"feature-gates": _joined(config.featureGates)} if config.featureGates else {}
    runtime_config = {"runtime-config": _joined(config.runtimeConfig)}
    cluster = {
        "apiServer": {"certSANs": ["localhost", "127.0.0.1"], "extraArgs": runtime_config | gates},
        "controllerManager": {"extraArgs": gates | {"enable-hostpath-provisioner": "true"}},
        "scheduler": {"extraArgs": gates},
        "networking": {"podSubnet": "", "serviceSubnet": ""},
    }
    labels = ",".join(f"{key}={value}" for key, value in node.labels.items())
    arguments = {"node-ip": "", "provider-id": "", "node-labels": labels}
    joining = {"nodeRegistration": {"criSocket": "", "kubeletExtraArgs": arguments}, "skipPhases": []}
    kubelet = dict.fromkeys(("cgroupDriver", "cgroupRoot", "failSwapOn", "imageGCHighThresholdPercent"))
    kubelet_maps: dict[str, Any] = {"evictionHard": {}, "featureGates": {}}
    proxy = {"mode": "", "iptables": {"minSyncPeriod": ""}, "conntrack": {"maxPerCore": 0}, "featureGates": {}}
    return {
        "ClusterConfiguration": Document(versions, cluster),
        "InitConfiguration": Document(versions, joining),
        "JoinConfiguration": Document(versions, joining),
        "KubeletConfiguration": Document(("kubelet.config.k8s.io/v1beta1",), kubelet | kubelet_maps),
        "KubeProxyConfiguration": Document(("kubeproxy.config.k8s.io/v1alpha1",), proxy),
    }


def _joined(switches: dict[str, Any]) -> str:
    return ",".join(f"{name}={str(value).lower()}" for name, value in sorted(switches.items()))


def patches_of(owner: Cluster | Node, place: str) -> list[Patch]:
    """Return the patches of the cluster or a node, in the order in which they apply. Raises ClusterError."""
    patches = []
    for number, text in enumerate(owner.kubeadmConfigPatches):
        try:
            documents = [document.value for document in reader.documents(text, "")]
        except reader.ReadError as error:
            raise ClusterError(f"{place}[{number}] is not YAML: {error}") from None
        for document in documents:
            if not isinstance(document, dict):
                raise ClusterError(f"{place}: each must be an object with a kind, such as ClusterConfiguration")
            content = {
                name: value for name, value in document.items() if name not in ("kind", "apiVersion", "metadata")
            }
            patches.append(Patch(document.get("kind") or "", document.get("apiVersion") or "", content, place))
    for number, entry in enumerate(owner.kubeadmConfigPatchesJSON6902):
        patches.append(_json_patch(entry, f"{place}JSON6902[{number}]"))
    return patches


def _json_patch(entry: dict[str, Any], place: str) -> Patch:
    try:
        operations = reader.document(entry.get("patch") or "[]", "").value
    except reader.ReadError as error:
        raise ClusterError(f"{place}.patch is not YAML: {error}") from None
    if not isinstance(operations, list) or not all(isinstance(operation, dict) for operation in operations):
        raise ClusterError(f"{place}.patch must be a list of operations, each with op and path")
    version = entry.get("version") or ""
    api_version = f"{entry['group']}/{version}" if entry.get("group") else version
    return Patch(entry.get("kind") or "", api_version, operations, place)


def apply(patch: Patch, documents: dict[str, Document], notes: list[str]) -> bool:
    """Apply a patch to its document, and return True; or note why kind skips it. Raises ClusterError as kind fails."""
    document = documents.get(patch.kind)
    if document is None:
        notes.append(f"{FIELD}: {patch.kind or 'a patch without kind'} has no effect: kind generates no such document")
        return False
    if patch.api_version and patch.api_version not in document.api_versions:
        wanted = " or ".join(document.api_versions)
        notes.append(f"{FIELD}: patches for {patch.api_version} are skipped, as by kind: this cluster takes {wanted}")
        return False
    if isinstance(patch.content, list):
        changes = json_merge.diff(document.fields, _after_operations(patch, document, notes))
    else:
        changes = _with_maps(patch.content, notes)
        if (changes.get("apiServer") or {}).get("certSANs"):  # kind appends these
            changes["apiServer"]["certSANs"] = [*_names_in_certificate(document), *changes["apiServer"]["certSANs"]]
    document.fields = json_merge.apply(document.fields, changes)
    document.changes = json_merge.apply(document.changes, changes)
    return True


def _names_in_certificate(document: Document) -> list[Any]:
    return document.fields.get("apiServer", {}).get("certSANs") or []


def _after_operations(patch: Patch, document: Document, notes: list[str]) -> Any:
    """Return the document's fields after a JSON patch, which sees flags in the form of its version of the API."""
    has_indexes = any(_INDEXES_ARGUMENTS.search(str(operation.get("path"))) for operation in patch.content)
    expects_lists = patch.api_version == _V1BETA4 if patch.api_version else has_indexes
    fields = _with_lists(document.fields) if expects_lists else document.fields
    try:
        return _with_maps(json_patch.apply(fields, patch.content), notes)
    except PatchError as error:
        raise ClusterError(f"{patch.place} does not apply to the {patch.kind} that kind generates: {error}") from None


def _with_lists(section: Any, name: str = "") -> Any:
    if not isinstance(section, dict):
        return section
    if name in _ARGUMENTS:
        return [{"name": flag, "value": value} for flag, value in section.items()]
    return {key: _with_lists(value, key) for key, value in section.items()}


def _with_maps(section: Any, notes: list[str], name: str = "") -> Any:
    """Return a copy in which all flags are maps. Of a repeated flag the last value is kept."""
    if isinstance(section, dict):
        return {key: _with_maps(value, notes, key) for key, value in section.items()}
    if name not in _ARGUMENTS or section is None:
        return section
    if not isinstance(section, list) or not all(isinstance(item, dict) and "name" in item for item in section):
        raise ClusterError(f"{FIELD}: arguments must be a map, or a list of name and value, not {section!r}")
    arguments: dict[str, Any] = {}
    for item in section:
        flag = str(item["name"])
        if flag in arguments:
            remedy = "a flag is passed once; give it one value, or join a list with commas"
            notes.append(Unapplied(f"{FIELD}: --{flag}={arguments[flag]} cannot be applied: {remedy}"))
        arguments[flag] = item.get("value")
    return arguments
