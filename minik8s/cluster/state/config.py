"""A cluster's settings: ``spec.config``, and ``options.config`` for those that ``up`` requests.

A setting is either *given* or has its default. Only those that are given are stored, and only they replace others in a
merge. So assign a whole value to change one, and ``del`` it to get the default again::

    spec.config.hosts = [*spec.config.hosts, "example.org"]
    del spec.config.subnet

The *stored form* is that of ``cluster.json``, of the journals, and of what machines share. Every release reads it, so
its keys never change. Only the second half of this module knows them.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple, dataclass_transform, override

from minik8s.api import proxymodes
from minik8s.cluster import ClusterError
from minik8s.cluster.state.variants import Joined, JoinedControlPlane, Worker


class PortMapping(NamedTuple):
    """A port of the machine that leads to a port of a node. A ``port`` below 1 asks for a free one.

    Mappings that differ only in their node share the port: its connections are balanced over those nodes.
    """

    protocol: str
    address: str
    port: int
    node: str
    node_port: int

    @property
    def listener(self) -> tuple[str, str, int]:
        return self.protocol, self.address, self.port


@dataclass_transform(kw_only_default=True)
class _Sparse:
    """Like a dataclass, but an instance holds only the fields that were given. The class has the defaults."""

    def __init__(self, **given: Any) -> None:
        for name, value in given.items():
            setattr(self, name, value)

    @override
    def __setattr__(self, name: str, value: object) -> None:
        getattr(type(self), name)  # raises for a misspelt name, which would be stored
        vars(self)[name] = value

    @override
    def __delattr__(self, name: str) -> None:
        vars(self).pop(name, None)

    def __contains__(self, name: str) -> bool:
        getattr(type(self), name)
        return name in vars(self)

    def __bool__(self) -> bool:
        return bool(vars(self))

    @override
    def __eq__(self, other: object) -> bool:
        return type(other) is type(self) and vars(self) == vars(other)

    @override
    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(f'{name}={value!r}' for name, value in vars(self).items())})"

    def given(self) -> set[str]:
        """Return the names of the fields that were given."""
        return set(vars(self))


class ClusterConfig(_Sparse):
    """The optional parts of a spec."""

    # -- nodes --

    #: In order. Later nodes are node-4, node-5 ...
    node_names: Sequence[str] = []
    #: Their numbers stay reserved.
    removed_nodes: Sequence[str] = []
    #: Node -> its labels and taints.
    registrations: Mapping[str, dict[str, Any]] = {}
    #: The hollow kubelet's flags, by name. ``nodes`` is the total of all its processes.
    hollow: Mapping[str, str] = {}

    # -- components --

    #: A component, a process, ``upstream`` or ``upstream-COMPONENT`` -> its extra flags.
    flags: Mapping[str, list[str]] = {}
    #: The flags whose value in :attr:`flags` replaces the plan's, and does not add to it.
    replaced_flags: Sequence[str] = []
    #: A flag with its path -> the version of that file at the last ``up``.
    file_versions: Mapping[str, str] = {}
    #: A component or process -> the upstream binary that runs in its place.
    upstream: Mapping[str, str] = {}
    #: The API servers serve ``/debug/faults``.
    fault_injection: bool = False
    proxy_mode: str = proxymodes.IPTABLES.name
    #: The lifetime of certificates, in seconds.
    validity: float = 365 * 86_400
    #: The fields ``interval`` and ``keep``, as far as the cluster file sets them.
    snapshots: Mapping[str, float] = {}

    # -- add-ons --

    #: The fields of the cluster file's ``addons`` that are false.
    disabled_addons: Sequence[str] = []
    #: DNS and the volume provisioner run in pods.
    addon_pods: bool = False
    #: The ingress controller serves the classes nginx and traefik.
    ingress_stand_in: bool = True
    #: The CIDRs whose ``X-Forwarded-`` headers the ingress controller believes.
    trusted_proxies: Sequence[str] = []
    #: The cluster has a registry. Its port is in the spec, and stays there while the registry is switched off.
    registry: bool = False
    #: The user has chosen to admit every account of the machine to that registry.
    open_registry: bool = False
    #: The host in that registry's name. Any other must lead to 127.0.0.1 on this machine.
    registry_host: str = "localhost"
    #: That registry refuses deletions, as the action's does by default.
    registry_refuses_deletion: bool = False
    #: The path of Distribution's program, as the last ``up`` found it.
    registry_program: str = ""

    # -- addresses: a range is empty unless it was chosen, and the spec has those that are in effect --

    #: The /16 that takes the place of the slot's.
    subnet: str = ""
    #: The pods' IPv4 range, if it is not the upper half of the subnet.
    pod_subnet: str = ""
    service_subnet: str = ""
    service_subnet6: str = ""
    #: IPv6 as well as IPv4.
    dual: bool = False
    #: The user installs the pod network, and the nodes are not Ready until then.
    own_cni: bool = False
    #: The API server's names and addresses for other machines.
    hosts: Sequence[str] = []
    #: Ingresses and Services answer at the machines' own addresses.
    publish_services: bool = False
    published: Sequence[PortMapping] = []

    # -- several machines --

    #: Other machines may join.
    machines: bool = False
    #: The address at which other control planes reach this machine's store members.
    store_address: str = ""
    #: This machine's role, if it joined.
    joined: Worker | JoinedControlPlane | None = None
    #: Machines that join use WireGuard.
    wireguard: bool = False
    #: A shared setting -> the digests of the cluster's value and of ours (:mod:`machines.sharedsettings`).
    synced: Mapping[str, list[str]] = {}

    # -- the store and the layout --

    #: The API server's flags for an external etcd.
    external_etcd: Mapping[str, Any] = {}
    #: ``kubeadm``: nodes have their own files, and the store and the control plane run in pods.
    layout: str = ""
    #: Compose runs the cluster, with these variables.
    compose: Mapping[str, str] = {}
    #: ``mk8s kind`` created the cluster: its ``name`` there, its ``directory`` then, and ``host-paths``.
    kind: Mapping[str, str] = {}

    #: What a newer version has stored, kept in case that version runs again.
    unknown: Mapping[str, Any] = {}

    @property
    def chosen_proxy_mode(self) -> proxymodes.Mode:
        """The mode that :attr:`proxy_mode` names. Raises ClusterError for one that only a newer version has."""
        if self.proxy_mode not in proxymodes.KERNEL_MODES:
            known = ", ".join(proxymodes.KERNEL_MODES)
            raise ClusterError(
                f"the cluster's proxy mode is {self.proxy_mode}, and this version of minik8s has only {known}: "
                "install the version that chose it, or set networking.kubeProxyMode in a cluster file"
            )
        return proxymodes.KERNEL_MODES[self.proxy_mode]

    @property
    def gives_flags(self) -> bool:
        """Whether the components' flags are given, as every cluster file gives them, even if there are none."""
        return "flags" in self

    @property
    def uses_hollow_nodes(self) -> bool:
        """Whether hollow nodes are configured, even if only with their defaults."""
        return "hollow" in self

    @property
    def was_synced(self) -> bool:
        """Whether this machine has ever agreed with the settings in the cluster's store."""
        return "synced" in self

    def part_from_others(self, *, keeps_address: bool) -> None:
        """Drop the settings that tie a restored control plane to the saved cluster's store."""
        if self.joined:
            self.joined.joined_through = ""
            self.joined.votes = True
        elif not keeps_address:
            del self.store_address

    def __or__(self, other: ClusterConfig) -> ClusterConfig:
        """Return a new configuration, in which each setting that ``other`` gives replaces this one's."""
        return ClusterConfig(**vars(self) | vars(other))

    def copy(self) -> ClusterConfig:
        return ClusterConfig(**vars(self))

    def only(self, names: Iterable[str]) -> ClusterConfig:
        """Return a new configuration with those of the named settings that are given."""
        return ClusterConfig(**{name: getattr(self, name) for name in names if name in self})

    # -- the stored form --

    @staticmethod
    def load(stored: Mapping[str, Any]) -> ClusterConfig:
        config = ClusterConfig(**{_NAMES[key]: value for key, value in stored.items() if key in _NAMES})
        if config.published:
            config.published = _load_published(stored["published"], stored.get(_BALANCED, []))
        if "joined" in stored:
            config.joined = _load_joined(stored["joined"])
        if unknown := {key: value for key, value in stored.items() if key not in _NAMES and key != _BALANCED}:
            config.unknown = unknown
        return config

    def save(self) -> dict[str, Any]:
        """Return the stored form, which shares its lists and dictionaries with this object."""
        stored = {stored_key(name): value for name, value in vars(self).items() if name != "unknown"}
        if self.published:
            stored |= _save_published(self.published)
        if self.joined:
            stored["joined"] = _save_joined(self.joined)
        return {**self.unknown, **stored}

    def select(self, keys: Iterable[str]) -> dict[str, Any]:
        """Return a part of the stored form, with None for the settings that are not given."""
        stored = self.save()
        return {key: stored.get(key) for key in keys}

    def assign(self, values: Mapping[str, Any]) -> None:
        """Change a part of the stored form. None removes a setting, so this puts back what :meth:`select` returned."""
        changed = self.load({key: value for key, value in {**self.save(), **values}.items() if value is not None})
        vars(self).clear()
        vars(self).update(vars(changed))


#: The keys that are not the attribute's name with hyphens.
_IRREGULAR_KEYS = {
    "node_names": "names",
    "removed_nodes": "removed",
    "registrations": "nodes",
    "proxy_mode": "proxy",
    "trusted_proxies": "ingress-trusted-proxies",
    "store_address": "store",
    "external_etcd": "store-elsewhere",
}
_KEYS = {
    name: _IRREGULAR_KEYS.get(name, name.replace("_", "-"))
    for name in ClusterConfig.__annotations__
    if name != "unknown"
}
_NAMES = {key: name for name, key in _KEYS.items()}
#: The further nodes of a published port. They have a key of their own, because 0.7.0 would bind the port for each.
_BALANCED = "published-balanced"
#: Stored key -> field of :class:`Joined`.
_JOINED = {
    "server": "server",
    "first": "seed_address",
    "address": "address",
    "pods": "cluster_cidr",
    "dns": "dns_address",
    "wireguard": "wireguard",
    "members": "earlier_members",
    "store": "joined_through",
    "votes": "votes",
}


def stored_key(name: str) -> str:
    """Return the key of a setting in the stored form."""
    return _KEYS[name]


def _load_published(first: list[list[Any]], further: list[list[Any]]) -> list[PortMapping]:
    """Skip the ``further`` nodes of a port that an earlier release has changed since."""
    mappings = [PortMapping(*mapping) for mapping in first]
    ports = {mapping._replace(node="") for mapping in mappings}
    return mappings + [each for each in map(PortMapping._make, further) if each._replace(node="") in ports]


def _save_published(mappings: Sequence[PortMapping]) -> dict[str, list[list[Any]]]:
    stored: dict[str, list[list[Any]]] = {}
    seen = set()
    for mapping in mappings:
        stored.setdefault(_BALANCED if mapping.listener in seen else "published", []).append(list(mapping))
        if mapping.port > 0:
            seen.add(mapping.listener)
    return stored


def _load_joined(stored: Mapping[str, Any]) -> Worker | JoinedControlPlane:
    role = JoinedControlPlane if "members" in stored else Worker
    unknown = {key: value for key, value in stored.items() if key not in _JOINED}
    return role(**{name: stored[key] for key, name in _JOINED.items() if key in stored}, unknown=unknown)


def _save_joined(role: Joined) -> dict[str, Any]:
    required = {"server", "first", "address", "pods", "dns"}
    if role.runs_control_plane:
        required.add("members")
    values = {key: getattr(role, name) for key, name in _JOINED.items()}
    return role.unknown | {key: value for key, value in values.items() if value or key in required}
