"""The typed view of a cluster's settings: ``spec.config``, and ``options.config`` for those that ``up`` requests.

Reading an absent setting gives its default, and stores nothing. So assign a whole value to change one, and ``del``
it to get the default again::

    spec.config.hosts = [*spec.config.hosts, "example.org"]
    del spec.config.subnet

The settings that decide what kind of cluster it is are written here, and read through :mod:`.variants`.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Generic, NamedTuple, Self, TypeVar, overload

from minik8s.api import proxymodes
from minik8s.cluster import ClusterError
from minik8s.cluster.state.settings import JoinedSettings, Settings

_T = TypeVar("_T")


class Setting(Generic[_T]):
    """An attribute that is stored under ``key``. The class has the setting, as in ``ClusterConfig.hosts.key``."""

    def __init__(self, key: str, default: Callable[[], _T]) -> None:
        self.key = key
        self._default = default

    @overload
    def __get__(self, view: None, owner: type) -> Self: ...
    @overload
    def __get__(self, view: "View", owner: type) -> _T: ...
    def __get__(self, view: "View | None", owner: type) -> Self | _T:
        if view is None:
            return self
        return view._stored[self.key] if self.key in view._stored else self._default()  # noqa: SLF001

    def __set__(self, view: "View", value: _T) -> None:
        view._stored[self.key] = value  # noqa: SLF001

    def __delete__(self, view: "View") -> None:
        view._stored.pop(self.key, None)  # noqa: SLF001


class View:
    """Reads and writes a part of ``cluster.json`` in place, through its :class:`Setting` attributes."""

    def __init__(self, stored: Any) -> None:
        self._stored: dict[str, Any] = stored


class PortMapping(NamedTuple):
    """A port of the machine that leads to a port of a node. A ``port`` below 1 asks for a free one."""

    protocol: str
    address: str
    port: int
    node: str
    node_port: int


class ClusterConfig(View):
    """The optional parts of a spec. :data:`.settings.Settings` describes each."""

    # Nodes
    node_names = Setting[Sequence[str]]("names", list)
    removed_nodes = Setting[Sequence[str]]("removed", list)
    registrations = Setting[Mapping[str, dict[str, Any]]]("nodes", dict)
    hollow = Setting[Mapping[str, str]]("hollow", dict)

    # Components
    flags = Setting[Mapping[str, list[str]]]("flags", dict)
    replaced_flags = Setting[Sequence[str]]("replaced-flags", list)
    file_versions = Setting[Mapping[str, str]]("file-versions", dict)
    upstream = Setting[Mapping[str, str]]("upstream", dict)
    fault_injection = Setting("fault-injection", bool)
    proxy_mode = Setting("proxy", lambda: proxymodes.IPTABLES.name)
    validity = Setting[float]("validity", lambda: 365 * 86_400)
    snapshots = Setting[Mapping[str, float]]("snapshots", dict)

    # Add-ons
    disabled_addons = Setting[Sequence[str]]("disabled-addons", list)
    addon_pods = Setting("addon-pods", bool)
    ingress_stand_in = Setting("ingress-stand-in", lambda: True)
    trusted_proxies = Setting[Sequence[str]]("ingress-trusted-proxies", list)

    # Addresses. A range is empty unless it was chosen; the spec has those that are in effect.
    subnet = Setting("subnet", str)
    pod_subnet = Setting("pod-subnet", str)
    service_subnet = Setting("service-subnet", str)
    service_subnet6 = Setting("service-subnet6", str)
    dual = Setting("dual", bool)
    own_cni = Setting("own-cni", bool)
    hosts = Setting[Sequence[str]]("hosts", list)
    publish_services = Setting("publish-services", bool)
    _published = Setting[list[list[Any]]]("published", list)

    # Several machines
    machines = Setting("machines", bool)
    store_address = Setting("store", str)
    joined = Setting[JoinedSettings | None]("joined", lambda: None)
    wireguard = Setting("wireguard", bool)
    synced = Setting[Mapping[str, list[str]]]("synced", dict)

    # The store and the layout
    external_etcd = Setting[Mapping[str, Any]]("store-elsewhere", dict)
    layout = Setting("layout", str)
    compose = Setting[Mapping[str, str]]("compose", dict)
    kind = Setting[Mapping[str, str]]("kind", dict)

    def __init__(self, stored: Settings | None = None) -> None:
        super().__init__({} if stored is None else stored)

    @property
    def published(self) -> Sequence[PortMapping]:
        return [PortMapping(*mapping) for mapping in self._published]

    @published.setter
    def published(self, mappings: Sequence[PortMapping]) -> None:
        self._published = [list(mapping) for mapping in mappings]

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
        return ClusterConfig.flags in self

    @property
    def uses_hollow_nodes(self) -> bool:
        """Whether hollow nodes are configured, even if only with their defaults."""
        return ClusterConfig.hollow in self

    @property
    def was_synced(self) -> bool:
        """Whether this machine has ever agreed with the settings in the cluster's store."""
        return ClusterConfig.synced in self

    # -- all settings at once, to merge, compare and send them --

    def __contains__(self, setting: Setting[Any]) -> bool:
        return setting.key in self._stored

    def __bool__(self) -> bool:
        return bool(self._stored)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ClusterConfig) and self._stored == other._stored

    def __or__(self, other: "ClusterConfig") -> "ClusterConfig":
        """Return a new configuration, in which each setting of ``other`` replaces this one's."""
        return ClusterConfig(self.as_stored() | other.as_stored())

    def copy(self) -> "ClusterConfig":
        return ClusterConfig(self.as_stored().copy())

    def keys(self) -> set[str]:
        """Return the keys of the settings that are present."""
        return set(self._stored)

    def select(self, keys: Iterable[str]) -> dict[str, Any]:
        """Return the values of some settings by key, with None for those that are absent."""
        return {key: self._stored.get(key) for key in keys}

    def assign(self, values: Mapping[str, Any]) -> None:
        """Change settings by key. None removes one, so this puts back what :meth:`select` returned."""
        for key, value in values.items():
            if value is None:
                self._stored.pop(key, None)
            else:
                self._stored[key] = value

    def as_stored(self) -> Settings:
        """Return the dictionary behind this view, to pass on whole."""
        stored: Any = self._stored
        return stored
