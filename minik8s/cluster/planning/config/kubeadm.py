"""Translates kind's ``kubeadmConfigPatches`` into flags, labels and taints.

:mod:`.patching` patches each node's documents as kind does. This module reads those that kubeadm would read: the first
control-plane node runs ``kubeadm init``, and every other node takes only its JoinConfiguration. Most patches set
``extraArgs`` or ``nodeRegistration``; others are unapplied. File paths in flags refer to kind's node container,
and are mapped back to the host through ``extraVolumes`` and ``extraMounts``. Patches of a component's own configuration
are left to :mod:`.componentpatches`.
"""

from pathlib import PurePosixPath
from typing import Any

from pydantic import ValidationError

from minik8s.apimachinery import names
from minik8s.cluster import ClusterError
from minik8s.cluster.planning.config import kindfields, patching
from minik8s.cluster.planning.config.patching import FIELD, Document
from minik8s.cluster.planning.config.schema import Cluster, Networking, Node, Taint
from minik8s.cluster.unsupported import Unapplied

_COMPONENTS = {"apiServer": "apiserver", "controllerManager": "controllers", "scheduler": "scheduler"}
_LOOPBACK = ("localhost", "127.0.0.1", "::1")  # always in the certificate
_JOIN = "JoinConfiguration"
_PKI = "/etc/kubernetes/pki"
#: kubeadm's values of the flags that name credentials and ports. The cluster has equivalents, under other names.
_KUBEADM_VALUES = {
    "client-ca-file": f"{_PKI}/ca.crt",
    "cluster-signing-cert-file": f"{_PKI}/ca.crt",
    "cluster-signing-key-file": f"{_PKI}/ca.key",
    "etcd-cafile": f"{_PKI}/etcd/ca.crt",
    "etcd-certfile": f"{_PKI}/apiserver-etcd-client.crt",
    "etcd-keyfile": f"{_PKI}/apiserver-etcd-client.key",
    "etcd-servers": "https://127.0.0.1:2379",
    "kubelet-certificate-authority": f"{_PKI}/ca.crt",
    "kubelet-client-certificate": f"{_PKI}/apiserver-kubelet-client.crt",
    "kubelet-client-key": f"{_PKI}/apiserver-kubelet-client.key",
    "proxy-client-cert-file": f"{_PKI}/front-proxy-client.crt",
    "proxy-client-key-file": f"{_PKI}/front-proxy-client.key",
    "requestheader-allowed-names": "front-proxy-client",
    "requestheader-client-ca-file": f"{_PKI}/front-proxy-ca.crt",
    "root-ca-file": f"{_PKI}/ca.crt",
    "service-account-key-file": f"{_PKI}/sa.pub",
    "service-account-private-key-file": f"{_PKI}/sa.key",
    "service-account-signing-key-file": f"{_PKI}/sa.key",
    "tls-cert-file": f"{_PKI}/apiserver.crt",
    "tls-private-key-file": f"{_PKI}/apiserver.key",
}
#: Fields that say only how kubeadm itself runs, and where the store's data and the components' images are.
_INSTALLATION = (
    "apiServer.timeoutForControlPlane", "dns.imageRepository", "etcd.local.dataDir", "etcd.local.imageRepository",
    "etcd.local.extraArgs.unsafe-no-fsync", "imageRepository", "nodeRegistration.criSocket", "timeouts",
    "nodeRegistration.ignorePreflightErrors", "nodeRegistration.imagePullPolicy", "nodeRegistration.imagePullSerial",
)  # fmt: skip
_KUBECONFIG_FLAGS = ("kubeconfig", "authentication-kubeconfig", "authorization-kubeconfig")
_KUBEADM_VALUES_OF = {
    "apiserver": {"secure-port": "6443"},
    "controllers": {"secure-port": "10257"}
    | dict.fromkeys(_KUBECONFIG_FLAGS, "/etc/kubernetes/controller-manager.conf"),
    "scheduler": {"secure-port": "10259"} | dict.fromkeys(_KUBECONFIG_FLAGS, "/etc/kubernetes/scheduler.conf"),
    "kubelet": {"port": "10250", "address": "0.0.0.0", "root-dir": "/var/lib/kubelet"},
}


def merge(config: Cluster, notes: list[str], kubernetes_version: str = "", kind_version: str = "") -> None:
    """Merge all kubeadm patches into ``config``. The file's own flags take precedence.

    The versions decide which patches kind would skip. ``kubernetes_version`` may be a node image, and defaults to that
    of the first control-plane node.
    """
    try:
        _merge(config, notes, kubernetes_version, kind_version)
    except (AttributeError, TypeError) as error:
        raise ClusterError(f"{FIELD}: a patch is not a valid kubeadm configuration: {error}") from None
    notes[:] = dict.fromkeys(notes)  # a patch is often repeated for each node


def _merge(config: Cluster, notes: list[str], kubernetes_version: str, kind_version: str) -> None:
    shared = patching.patches_of(config, FIELD)
    if config.nodes is None and any(patch.kind in ("InitConfiguration", _JOIN) for patch in shared):
        config.nodes = [Node()]  # the default, which the patch is for
    nodes = config.nodes or [Node()]
    first = next((node for node in nodes if node.role != "worker"), None)
    if first is None:  # the control plane runs on no node
        first = Node()
        nodes = [*nodes, first]
    versions = patching.kubeadm_versions(kubernetes_version or first.image, kind_version)

    for number, node in enumerate(nodes):
        documents = patching.generate(config, node, versions)
        for patch in shared:
            if patching.apply(patch, documents, notes) and patch.kind == _JOIN and len(nodes) == 1:
                notes.append(f"{FIELD}: {_JOIN} has no effect: it selects no node, because no node joins the first")
        for patch in patching.patches_of(node, f"nodes[{number}].{FIELD}"):
            is_read = (patch.kind == _JOIN) == (node is not first)
            if patching.apply(patch, documents, notes) and not is_read:
                rule = f"as in kind, the nodes that join take only {_JOIN}, and the first control plane all other kinds"
                notes.append(f"{FIELD}: {patch.kind} has no effect on nodes[{number}]: {rule}")
        if node is first:
            _apply_cluster_documents(documents, first, config, notes)
        kind = "InitConfiguration" if node is first else _JOIN
        _apply_node_document(documents[kind], node, config, notes)


def _note_unread(section: dict[str, Any], known: set[str], prefix: str, notes: list[str]) -> None:
    """Add a note for each field of a section that is not ``known``. ``prefix`` is the section's path, with its dot."""
    for path, value in kindfields.leaves({key: section[key] for key in section if key not in known}):
        name = prefix + ".".join(path)
        if any(f"{name}.".startswith(f"{field}.") for field in _INSTALLATION):
            notes.append(f"{FIELD}: {name} has no effect: kubeadm does not install this cluster")
        elif value not in (None, "", []):
            notes.append(Unapplied(f"{FIELD}: {name} cannot be applied: leave it out"))


def set_default_flags(config: Cluster, flags: Any, component: str, values: dict[str, str], notes: list[str]) -> None:
    """Set flags from a kubeadm patch, except those that the configuration has set."""
    for flag, value in values.items():
        if flag not in flags.setdefault(component, {}):
            flags[component][flag] = value
            config.foreign.add(flag)
        elif (existing := flags[component][flag]) != value:
            notes.append(f"{FIELD}: --{flag}={value} of {component} has no effect: it is already set to {existing}")


def _apply_cluster_documents(documents: dict[str, Document], first: Node, config: Cluster, notes: list[str]) -> None:
    for kind in ("KubeletConfiguration", "KubeProxyConfiguration"):
        if documents[kind].changes:
            config.component_patches.append({"kind": kind} | documents[kind].changes)
    changes = documents["ClusterConfiguration"].changes
    mounts = {mount.containerPath: mount.hostPath for mount in first.extraMounts}
    for name, component in _COMPONENTS.items():
        section = changes.get(name, {})
        _note_unread(section, {"certSANs", "extraArgs", "extraVolumes"}, f"{name}.", notes)
        config.listen += [str(host) for host in section.get("certSANs", ()) if host and host not in _LOOPBACK]
        volumes = {str(item.get("mountPath")): str(item.get("hostPath")) for item in section.get("extraVolumes", ())}
        arguments = _arguments(section.get("extraArgs", {}))
        values = {flag: _outer_path(_outer_path(value, volumes), mounts) for flag, value in arguments.items()}
        set_default_flags(config, config.flags, component, _without_restated(component, values), notes)
    _apply_networking(changes.get("networking", {}), config, notes)
    _note_unread(changes, {"networking", *_COMPONENTS}, "", notes)


def _apply_networking(networking: dict[str, Any], config: Cluster, notes: list[str]) -> None:
    """Let a patch's subnets replace the file's own, which in kind are only their defaults."""
    subnets = {name: networking[name] for name in ("podSubnet", "serviceSubnet") if name in networking}
    try:
        config.networking = Networking.model_validate(config.networking.model_dump(exclude_unset=True) | subnets)
    except ValidationError as error:
        raise ClusterError(f"{FIELD}: networking: {error.errors()[0]['msg']}") from None
    restated = {"dnsDomain"} if networking.get("dnsDomain") == "cluster.local" else set()
    _note_unread(networking, {*subnets, *restated}, "networking.", notes)


def _apply_node_document(document: Document, node: Node, config: Cluster, notes: list[str]) -> None:
    registration = document.changes.get("nodeRegistration", {})
    _note_unread(document.changes, {"nodeRegistration"}, "", notes)
    _note_unread(registration, {"kubeletExtraArgs", "taints"}, "nodeRegistration.", notes)
    all_arguments = document.fields.get("nodeRegistration", {}).get("kubeletExtraArgs", {})
    _replace_labels(node, str(all_arguments.get("node-labels", "")), notes)
    if "taints" in registration:  # an empty list leaves a control-plane node untainted
        added = [_taint(taint) for taint in registration["taints"]]
        node.taints = [*node.taints, *(taint for taint in added if taint not in node.taints)]
    arguments = _arguments(registration.get("kubeletExtraArgs", {}))
    arguments.pop("node-labels", None)
    set_default_flags(config, node.flags, "kubelet", _without_restated("kubelet", arguments), notes)


def _replace_labels(node: Node, node_labels: str, notes: list[str]) -> None:
    """Give a node the labels of the kubelet's flag. kind puts ``labels`` into that flag, so a patch replaces them."""
    labels = {}
    for label in filter(None, node_labels.split(",")):
        key, _, value = (part.strip() for part in label.partition("="))
        if errors := [*names.qualified_name(key), *names.label_value(value)]:
            raise ClusterError(f"{FIELD}: node-labels: {label!r} is not a valid label: {errors[0]}")
        labels[key] = value
    for key, value in sorted(node.labels.items() - labels.items()):
        notes.append(
            f"the label {key}={value} has no effect: as in kind, a patch's node-labels replace a node's labels"
        )
    node.labels = labels


def _taint(taint: Any) -> Taint:
    try:
        return Taint.model_validate(taint)
    except ValidationError as error:
        raise ClusterError(f"{FIELD}: {taint} is not a valid taint: {error.errors()[0]['msg']}") from None


def _arguments(extra_args: dict[str, Any]) -> dict[str, str]:
    return {name: str(value).lower() if isinstance(value, bool) else str(value) for name, value in extra_args.items()}


def _without_restated(component: str, arguments: dict[str, str]) -> dict[str, str]:
    """Leave out the flags that ask for the credentials or the port that the component has anyway."""
    defaults = _KUBEADM_VALUES | _KUBEADM_VALUES_OF[component]
    return {flag: value for flag, value in arguments.items() if defaults.get(flag) != value}


def _outer_path(value: str, mounts: dict[str, str]) -> str:
    """Translate a flag's value through the innermost of ``mounts`` (inner path -> outer path) that holds it, if any."""
    path = PurePosixPath(value)
    holders = [inside for inside in mounts if path.is_absolute() and path.is_relative_to(inside)]
    if not holders:
        return value
    inside = max(holders, key=len)
    return str(mounts[inside] / path.relative_to(inside))
