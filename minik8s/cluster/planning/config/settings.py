"""Converts a validated configuration to the cluster's settings."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from minik8s.api.proxymodes import IPTABLES, KERNEL_MODES
from minik8s.cluster import ClusterError
from minik8s.cluster.planning import flagfiles, listen
from minik8s.cluster.planning.config.schema import Cluster, Node
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.state.config import ClusterConfig, PortMapping
from minik8s.cluster.unsupported import Unapplied

_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
_CERTS_D = Path("/etc/containerd/certs.d")
#: Flags that the cluster sets, and whose values add up when they are repeated.
_LIST_FLAGS = {
    "authorization-mode", "feature-gates", "kubelet-preferred-address-types", "requestheader-extra-headers-prefix",
    "requestheader-group-headers", "requestheader-username-headers", "runtime-config", "service-account-issuer",
}  # fmt: skip
#: Flags that the cluster sets itself: addresses, ports and credentials.
_RESERVED_FLAGS = re.compile(
    r"kubeconfig|name|port|address|node-ip|hostname-override|(root|data)-dir|secure-port"
    r"|(etcd|listen|advertise|initial|peer)-.*"
    r"|(tls|client|trusted|proxy-client|kubelet|requestheader|service-account)-.*(file|certificate|authority|key|names)"
    r"|(healthz|metrics)-bind-address|container-runtime-endpoint|cluster-(cidr|signing-.*file)|service-cluster-ip-range"
)


def from_config(config: Cluster, cluster: str, folder: Path) -> ClusterConfig:
    """Convert a configuration to settings. Relative paths are resolved against ``folder``."""
    nodes = [Node()] if config.nodes is None else config.nodes
    names = list(node_names(nodes, cluster))
    if duplicates := sorted({name for name in names if names.count(name) > 1}):
        raise ClusterError(f"duplicate node name {duplicates[0]}")

    flags: dict[str, list[str]] = {component: _flags(values, folder) for component, values in config.flags.items()}
    if config.registries:
        flags.setdefault("kubelet", []).append(f"--machine-registries={','.join(config.registries)}")
    flags["upstream"] = _switches("feature-gates", config.featureGates)
    flags["upstream-apiserver"] = _switches("runtime-config", config.runtimeConfig)
    flags["containerd"] = [f"--registry-hosts={folder / path}" for path in _registry_hosts(nodes)][:1]

    registrations = {}
    has_workers = any(node.role == "worker" for node in nodes)
    for name, node in zip(names, nodes, strict=True):
        _check_unique(name, node)
        registrations[name] = _labels_and_taints(node, has_workers=has_workers)
        node_flags = _node_flags(node, registrations[name], folder)
        flags[f"kubelet-{name}"] = node_flags + _flags(node.flags.get("kubelet", {}), folder)
        flags[f"proxy-{name}"] = _flags(node.flags.get("proxy", {}), folder)

    result = ClusterConfig()
    result.node_names = names
    result.registrations = registrations
    result.flags = {name: arguments for name, arguments in flags.items() if arguments}
    result.replaced_flags = _replaced_flags(config)
    result.published = _published(nodes, names, may_balance=config.balances_ports)
    if config.networking.kubeProxyMode in KERNEL_MODES:  # kindfields has a note for none
        result.proxy_mode = config.networking.kubeProxyMode
    else:
        result.proxy_mode = IPTABLES.name
    result.hosts = listen.names(_hosts(config))
    result.validity = config.certificateValidityPeriod
    result.snapshots = config.snapshots.model_dump(exclude_unset=True)
    result.dual = config.networking.ipFamily == "dual"
    result.ingress_stand_in = config.ingress.standIn
    result.trusted_proxies = config.ingress.trustedProxies
    result.disabled_addons = [name for name, is_on in config.addons if not is_on]
    result.upstream = _upstream(config, dict(zip(names, nodes, strict=True)), folder)
    return result


def _replaced_flags(config: Cluster) -> list[str]:
    """Return the flags that kubeadm patches set. As with kubeadm, they replace a list instead of adding to it.

    NodeRestriction stays among the admission plugins, because other machines may join the cluster. A list of
    authorization modes that names Node or RBAC is complete too; any other follows those two.
    """
    patched = {flag for flags in config.flags.values() for flag in flags if flag in config.foreign}
    modes = config.flags.get("apiserver", {}).get("authorization-mode", "").split(",")
    if not {"Node", "RBAC"}.isdisjoint(modes):
        patched.add("authorization-mode")
    return sorted(patched & _LIST_FLAGS)


def _registry_hosts(nodes: list[Node]) -> Iterator[Path]:
    """Yield the directories that nodes have mounted as containerd's ``certs.d``."""
    for node in nodes:
        for mount in node.extraMounts:
            if _CERTS_D.is_relative_to(mount.containerPath):
                yield mount.hostPath / _CERTS_D.relative_to(mount.containerPath)


def unread_mounts(config: Cluster, runtime: str) -> list[str]:
    """Return a note for each mount of containerd's settings that this ``runtime`` does not read."""
    nodes = config.nodes or []
    notes = []
    for target in dict.fromkeys(Path(mount.containerPath) for node in nodes for mount in node.extraMounts):
        is_shared = target == _CERTS_D and len(set(_registry_hosts(nodes))) == 1
        if target == _CERTS_D.with_name("config.toml"):
            notes.append(f"extraMounts: {target} cannot be applied: set mirrors in {_CERTS_D}")
        elif target.is_relative_to(_CERTS_D) and runtime == "docker":
            notes.append(f"extraMounts: {target} cannot be applied: set mirrors and CAs in the Docker engine")
        elif target.is_relative_to(_CERTS_D) and runtime == "containerd" and not is_shared:
            notes.append(f"extraMounts: {target} cannot be applied: nodes share a containerd; mount one {_CERTS_D}")
    return [Unapplied(note) for note in notes]


def _switches(flag: str, switches: dict[str, Any]) -> list[str]:
    pairs = [f"{name}={str(value).lower()}" for name, value in switches.items()]
    return [f"--{flag}={','.join(pairs)}"] if pairs else []


def _check_unique(name: str, node: Node) -> None:
    """Raise ClusterError for two taints that would make the Node invalid, or two mounts of which one would be lost."""
    entries = [f"the taint {taint.key}:{taint.effect}" for taint in node.taints]
    entries += [f"a mount at {mount.containerPath}" for mount in node.extraMounts]
    if repeated := [entry for entry in entries if entries.count(entry) > 1]:
        raise ClusterError(f"node {name} has {repeated[0]} twice: remove one")


def _upstream(config: Cluster, nodes: dict[str, Node], folder: Path) -> dict[str, str]:
    paths: dict[str, str] = {str(component): path for component, path in config.upstream.items()}
    for name, node in nodes.items():
        paths |= {f"{component}-{name}": path for component, path in node.upstream.items()}
    if not paths:
        return {}
    return selection.merged({}, {name: selection.locate(path, folder) for name, path in paths.items()})


def node_names(nodes: list[Node], cluster: str) -> Iterator[str]:
    """Yield the node names. Unnamed nodes with a role follow kind: ``demo-control-plane``, ``demo-worker``,
    ``demo-worker2``.
    """
    seen: dict[str, int] = {}
    for number, node in enumerate(nodes, 1):
        seen[node.role] = seen.get(node.role, 0) + 1
        if node.name:
            yield node.name
        elif node.role:
            suffix = seen[node.role] if seen[node.role] > 1 else ""
            yield f"{cluster}-{node.role}{suffix}"
        else:
            yield f"node-{number}"


def _labels_and_taints(node: Node, *, has_workers: bool) -> dict[str, Any]:
    """Return a node's labels and taints.

    In a cluster with workers, control-plane nodes get the NoSchedule taint, unless they set ``taints``, even to none.
    """
    labels = dict(node.labels)
    taints = [taint.model_dump(exclude_defaults=True) for taint in node.taints]
    for name in ("zone", "region"):
        if value := getattr(node, name):
            labels[f"topology.kubernetes.io/{name}"] = value
    if node.role == "control-plane":
        labels.setdefault(_CONTROL_PLANE, "")
        if has_workers and not taints and "taints" not in node.model_fields_set:
            taints = [{"key": _CONTROL_PLANE, "effect": "NoSchedule"}]
    return {"labels": labels, "taints": taints}


def _node_flags(node: Node, registration: dict[str, Any], folder: Path) -> list[str]:
    """Return the kubelet flags that set a node's labels, taints, capacity and mounts.

    ``registration`` holds the labels and taints. Labels that a kubelet may not set are left out, and patched in later.
    """
    labels = [f"{key}={value}" for key, value in registration["labels"].items() if _kubelet_may_set(key)]
    taints = [f"{taint['key']}={taint.get('value', '')}:{taint['effect']}" for taint in registration["taints"]]
    capacity = [f"{name}={value}" for name, value in (("cpu", node.cpu), ("memory", node.memory)) if value]
    mounts = []
    for mount in node.extraMounts:
        mode = ":ro" if mount.readOnly else ""
        mounts.append(f"{mount.containerPath}={folder / mount.hostPath}{mode}")
    if any("," in mount for mount in mounts):
        raise ClusterError(f"extraMounts: {folder} has a comma in its name, which the kubelet's flags cannot have")
    flags = {"node-labels": labels, "register-with-taints": taints, "node-capacity": capacity, "node-mounts": mounts}
    return [f"--{flag}={','.join(values)}" for flag, values in flags.items() if values]


def registration_flags(labels: list[str], taints: list[str]) -> list[str]:
    """Return the kubelet flags for ``KEY=VALUE`` labels and ``KEY[=VALUE]:EFFECT`` taints. Raises ClusterError."""
    parsed = []
    for taint in taints:
        pair, _, effect = taint.partition(":")
        key, _, value = pair.partition("=")
        parsed.append({"key": key, "value": value, "effect": effect})
    pairs = {key: value for key, _, value in (label.partition("=") for label in labels)}
    try:
        node = Node.model_validate({"labels": pairs, "taints": parsed})
    except ValidationError as error:
        problem = error.errors()[0]
        usage = "--node-label KEY=VALUE" if problem["loc"][0] == "labels" else "--node-taint KEY[=VALUE]:EFFECT"
        raise ClusterError(f"{usage}: {problem['input']!r}: {problem['msg']}") from None
    _check_unique("to join", node)
    if reserved := [key for key in node.labels if not _kubelet_may_set(key)]:
        raise ClusterError(f"a node may not give itself the label {reserved[0]}: set it later, with mk8s label node")
    return _node_flags(node, _labels_and_taints(node, has_workers=False), Path())


def _kubelet_may_set(label: str) -> bool:
    """Return whether NodeRestriction lets a kubelet set this label on its own Node.

    The check is conservative: of the ``kubernetes.io`` and ``k8s.io`` labels, it accepts only zone and region.
    """
    domain = label.rpartition("/")[0]
    is_reserved = domain in ("kubernetes.io", "k8s.io") or domain.endswith((".kubernetes.io", ".k8s.io"))
    return not is_reserved or label in ("topology.kubernetes.io/zone", "topology.kubernetes.io/region")


def _flags(values: dict[str, str], folder: Path) -> list[str]:
    """Format configured flags as arguments. Raises ClusterError for one that the cluster sets itself."""
    arguments = []
    for flag, value in values.items():
        if _RESERVED_FLAGS.fullmatch(flag):
            raise ClusterError(
                f"--{flag} cannot be overridden: the cluster sets addresses, ports and credentials itself"
            )
        is_path = f"--{flag}" in flagfiles.PATH_FLAGS and value not in ("", "-")
        arguments.append(f"--{flag}={folder / value if is_path else value}")
    return arguments


def _published(nodes: list[Node], names: list[str], *, may_balance: bool) -> list[PortMapping]:
    """Return the nodes' port mappings. Raises ClusterError if two have the same host port, and are not balanced."""
    mappings = []
    balanced = []
    first_nodes: dict[PortMapping, str] = {}
    taken: dict[tuple[str, int], set[str]] = {}
    for name, node in zip(names, nodes, strict=True):
        for port in node.extraPortMappings:
            address = str(port.listenAddress)
            mapping = PortMapping(port.protocol.lower(), address, port.hostPort, name, port.containerPort)
            if may_balance and first_nodes.setdefault(mapping._replace(node=""), name) != name:
                balanced.append(mapping)
                continue
            others = taken.setdefault((port.protocol, port.hostPort), set())
            overlaps = bool(others) and (address in others or "0.0.0.0" in {address, *others})
            if port.hostPort > 0 and overlaps:
                raise ClusterError(f"host port {port.hostPort} is mapped twice: give each a listenAddress of its own")
            others.add(address)
            mappings.append(mapping)
    return mappings + balanced


def _hosts(config: Cluster) -> Iterator[str]:
    yield from config.listen
    if config.networking.apiServerAddress not in ("", "127.0.0.1"):
        yield config.networking.apiServerAddress
