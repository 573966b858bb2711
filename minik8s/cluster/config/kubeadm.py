"""Translates kind's ``kubeadmConfigPatches`` into flags, labels and taints.

We do not run kubeadm, but most patches only set ``extraArgs`` or ``nodeRegistration``, which can be honoured; other
fields produce a note. File paths in flags refer to kind's node container, and are mapped back to the host through
``extraVolumes`` and ``extraMounts``. Both ``v1beta3`` (a map of arguments) and ``v1beta4`` (a list of names and
values) are accepted.
"""

from typing import Any

from pydantic import ValidationError

from minik8s.cluster import ClusterError
from minik8s.cluster.config.schema import Cluster, Node, Taint
from minik8s.componentbase import reader

_COMPONENTS = {"apiServer": "apiserver", "controllerManager": "controllers", "scheduler": "scheduler"}
_LOOPBACK = ("localhost", "127.0.0.1", "::1")  # always in the certificate
_PLACE = "kubeadmConfigPatches"


def merge(config: Cluster, notes: list[str]) -> None:
    """Merge all kubeadm patches into ``config``. The file's own settings take precedence."""
    try:
        _merge(config, notes)
    except (AttributeError, TypeError) as error:
        raise ClusterError(f"{_PLACE}: a patch is not a valid kubeadm configuration: {error}") from None


def _merge(config: Cluster, notes: list[str]) -> None:
    nodes = config.nodes or []
    for patch in _documents(config.kubeadmConfigPatches, _PLACE):
        _cluster(patch, config, notes)
        for node in nodes:
            _node(patch, node, config)
    for number, node in enumerate(nodes):
        for patch in _documents(node.kubeadmConfigPatches, f"nodes[{number}].{_PLACE}"):
            _cluster(patch, config, notes)
            _node(patch, node, config)


def _set_default_flag(config: Cluster, flags: Any, component: str, flag: str, value: str) -> None:
    """Set a flag from a kubeadm patch, unless the configuration sets it already."""
    if flag not in flags.setdefault(component, {}):
        flags[component][flag] = value
        config.foreign.add(flag)


def _documents(patches: list[str], place: str) -> list[dict[str, Any]]:
    found = []
    for number, text in enumerate(patches):
        try:
            found += [document.value for document in reader.documents(text, "")]
        except reader.ReadError as error:
            raise ClusterError(f"{place}[{number}] is not YAML: {error}") from None
    if not all(isinstance(document, dict) for document in found):
        raise ClusterError(f"{place}: each must be an object with a kind, such as ClusterConfiguration")
    return found


def _cluster(patch: dict[str, Any], config: Cluster, notes: list[str]) -> None:
    kind = patch.get("kind")
    if kind in ("InitConfiguration", "JoinConfiguration"):
        return
    if kind != "ClusterConfiguration":
        notes.append(f"{_PLACE}: {kind or 'a patch without kind'} has no effect: flags are set below flags:")
        return
    for name, component in _COMPONENTS.items():
        about = patch.get(name) or {}
        config.listen += [str(name) for name in about.get("certSANs") or [] if name and name not in _LOOPBACK]
        mounts = _mounts(config, about)
        for flag, value in _arguments(about.get("extraArgs")).items():
            _set_default_flag(config, config.flags, component, flag, _on_this_machine(value, mounts))
    known = {"kind", "apiVersion", *_COMPONENTS}
    if other := sorted(patch.keys() - known):
        notes.append(f"{_PLACE}: {', '.join(other)} of ClusterConfiguration has no effect")


def _node(patch: dict[str, Any], node: Node, config: Cluster) -> None:
    """Apply a patch's ``nodeRegistration`` to a node: InitConfiguration to non-workers, JoinConfiguration to workers."""
    joins = {"InitConfiguration": node.role != "worker", "JoinConfiguration": node.role == "worker"}
    registration = patch.get("nodeRegistration")
    if not joins.get(str(patch.get("kind"))) or not isinstance(registration, dict):
        return
    arguments = _arguments(registration.get("kubeletExtraArgs"))
    for label in filter(None, arguments.pop("node-labels", "").split(",")):
        key, _, value = label.partition("=")
        node.labels.setdefault(key, value)
    for taint in registration.get("taints") or []:
        try:
            node.taints.append(Taint.model_validate(taint))
        except ValidationError as error:
            raise ClusterError(f"{_PLACE}: {taint} is not a valid taint: {error.errors()[0]['msg']}") from None
    for flag, value in arguments.items():
        _set_default_flag(config, node.flags, "kubelet", flag, value)


def _arguments(found: Any) -> dict[str, str]:
    if isinstance(found, list):
        found = {str(one.get("name")): one.get("value") for one in found if isinstance(one, dict)}
    if not isinstance(found, dict):
        return {}
    return {name: str(value).lower() if isinstance(value, bool) else str(value) for name, value in found.items()}


def _mounts(config: Cluster, about: dict[str, Any]) -> list[tuple[str, str]]:
    """Return the (inner path, outer path) pairs that translate a path in a component's flag to a path on this host.

    ``about`` is the component's section of a kubeadm patch. Its ``extraVolumes`` (container to kind node) come
    first, then the nodes' ``extraMounts`` (kind node to host). Apply them in that order.
    """
    volumes = [(str(v.get("mountPath")), str(v.get("hostPath"))) for v in about.get("extraVolumes") or []]
    mounts = [mount for node in config.nodes or [] for mount in node.extraMounts]
    return volumes + [(mount.containerPath, mount.hostPath) for mount in mounts]


def _on_this_machine(value: str, mounts: list[tuple[str, str]]) -> str:
    for inside, outside in mounts:
        if value == inside or value.startswith(inside.rstrip("/") + "/"):
            value = outside + value[len(inside.rstrip("/")) :] if value != inside else outside
    return value
