"""What a spec describes: this machine's :data:`Role`, the :data:`Store`, the :data:`Layout` and the :data:`Network`.

``spec.role``, ``spec.store``, ``spec.layout`` and ``spec.network`` read them from the spec at each access. Match on one
to choose phases, a plan or a provider, and pass the variant or its data on. To change a cluster, assign to
``spec.config`` or ``spec.network``.

These are plain classes because every command imports them, and a dataclass is compiled at import.
"""

import os
from collections.abc import Mapping
from ipaddress import ip_network
from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.state.config import Setting, View
from minik8s.cluster.state.settings import JoinedSettings, Settings, WireGuardSettings

#: The process through which everything on one of several machines reaches the API, at any control plane.
API_BALANCER = "api-balancer"
API_BALANCER_PORT = 6440
AGENT_PORT = 10253
_LOOPBACK = "127.0.0.1"


class Creator:
    """This machine ran ``mk8s up``. Its nodes and the gateway are behind the cluster's bridge."""

    #: What this variant adds to ``Spec.preferred_ports``.
    extra_ports: Mapping[str, int] = {}
    #: Whether other machines may be part of the cluster.
    admits_machines = False
    runs_control_plane = True
    #: Only a machine that joined has these.
    wireguard: WireGuardSettings | None = None
    joined_through = ""
    promoter_url = ""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        #: Where other control planes reach this machine's store members; empty until one is invited.
        self.store_address = settings.get("store", "")
        #: The host in those members' peer URLs.
        self.peer_host = self.store_address or _LOOPBACK

    def part_from_others(self, *, keeps_address: bool) -> None:
        """Drop the settings that tie a restored control plane to the saved cluster's store."""
        if not keeps_address:
            del self._settings["store"]


class Standalone(Creator):
    """No other machine may join."""


class Origin(Creator):
    """Other machines may join, so the host agent runs."""

    extra_ports: Mapping[str, int] = {"keeper": AGENT_PORT, API_BALANCER: API_BALANCER_PORT}
    admits_machines = True


class Joined(View):
    """This machine ran ``mk8s join``. It is itself a node, and has no bridge."""

    extra_ports: Mapping[str, int] = {}
    admits_machines = True
    runs_control_plane = True

    #: The API server's URL, and the address of its machine.
    server = Setting("server", str)
    seed_address = Setting("first", str)
    #: This machine's address.
    address = Setting("address", str)
    cluster_cidr = Setting("pods", str)
    dns_address = Setting("dns", str)
    wireguard = Setting[WireGuardSettings | None]("wireguard", lambda: None)
    #: On a control plane, the earlier store members, as in ``--initial-cluster``.
    earlier_members = Setting("members", str)
    #: The client URL of the store member that added this machine's; empty if there is none.
    joined_through = Setting("store", str)
    #: Whether this is a control plane that has no learner in the store.
    votes = Setting("votes", bool)

    def __init__(self, settings: JoinedSettings) -> None:
        super().__init__(settings)
        self.settings = settings

    @property
    def store_address(self) -> str:
        return self.address

    @property
    def peer_host(self) -> str:
        return self.store_address

    @property
    def tunnel(self) -> WireGuardSettings:
        """The WireGuard settings, for code that runs only if there are some."""
        return self.settings["wireguard"]

    @property
    def node_address(self) -> str:
        return self.wireguard["address"] if self.wireguard else self.address

    def part_from_others(self, *, keeps_address: bool) -> None:
        del self.joined_through
        self.votes = True


class Worker(Joined):
    """It runs a kubelet and a proxy, and has no keys but theirs."""

    runs_control_plane = False
    promoter_url = ""


class JoinedControlPlane(Joined):
    """It also runs a control plane, with the same authority as the origin's."""

    @property
    def promoter_url(self) -> str:
        """The client URL of the member that can promote or remove this machine's learner; empty without a learner."""
        return "" if self.votes else self.joined_through


Role = Standalone | Origin | Worker | JoinedControlPlane


class OwnStore:
    """The cluster runs its store."""

    #: Whether a new cluster finds no objects but those in its own directory.
    starts_empty = True

    def __init__(self, members: list[str]) -> None:
        #: The members in this machine's plan. There are none on a worker, or if the member is a static pod.
        self.members = members
        self.flags: dict[str, Any] = {}
        self.external_urls: list[str] = []


class ExternalStore:
    """The user runs an etcd."""

    starts_empty = False

    def __init__(self, flags: dict[str, Any]) -> None:
        self.members: list[str] = []
        #: The API server's flags for it, as in ``etcd_servers``.
        self.flags = flags

    @property
    def external_urls(self) -> list[str]:
        return str(self.flags["etcd_servers"]).split(",")


Store = OwnStore | ExternalStore


class _Layout:
    extra_ports: Mapping[str, int] = {}

    def __init__(self, settings: Settings) -> None:
        #: The configured flags by component, apart by whose files their paths name: this machine's, or a node's.
        self.host_flags = settings.get("flags", {})
        self.node_flags: dict[str, list[str]] = {}

    def networks(self) -> dict[str, str]:
        """Describe the layout's own ranges, by CIDR."""
        return {}

    def default_service_cidr(self) -> str | None:
        return None

    def check_service_cidr(self, cidr: str) -> None:
        """Raise ClusterError if the layout cannot use an IPv4 range."""

    def set_service_cidr(self, cidr: str) -> None:
        """Pass the range to components that do not get it from the spec."""


class Processes(_Layout):
    """Every component is a process of the supervisor."""


class Kubeadm(_Layout):
    """Nodes have their own files. The supervisor runs the kubelets, and they run the rest in pods."""

    extra_ports: Mapping[str, int] = {"etcd-0/client": 2379}

    def __init__(self, settings: Settings) -> None:
        flags = settings.get("flags", {})
        self.host_flags = {name: flags[name] for name in ("apiserver", "scheduler", "controllers") if name in flags}
        self.node_flags = {name: flags[name] for name in flags if name not in self.host_flags}


class Compose(_Layout):
    """Every component is a service of ``docker-compose.yml``."""

    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.variables = settings["compose"]

    def networks(self) -> dict[str, str]:
        return {f"{self.variables['MK8S_SUBNET_PREFIX']}.0/24": "the containers' network"}

    def default_service_cidr(self) -> str | None:
        return os.environ.get("MK8S_SERVICE_CIDR") or None

    def check_service_cidr(self, cidr: str) -> None:
        if ip_network(cidr).prefixlen > 24:
            raise ClusterError(f"--provider compose needs a Service range of at least a /24, not {cidr}")

    def set_service_cidr(self, cidr: str) -> None:
        self.variables["MK8S_SERVICE_CIDR"] = cidr


Layout = Processes | Kubeadm | Compose


class Bridged:
    """Each node has a network namespace, behind the cluster's bridge."""

    #: Where a server of the control plane listens, so that the nodes reach it.
    bind_address = "0.0.0.0"
    #: Whether pods have addresses in the cluster's own ranges, and with them cluster DNS.
    has_pod_network = True


class HostBridge(Bridged):
    """Root made the bridge in the machine's network, so the machine reaches nodes, pods and Services."""


class Rootless(Bridged):
    """The bridge is inside a user namespace (:mod:`cluster.host.networking.rootless`). Relays lead in and out."""


class _Unbridged:
    bind_address = _LOOPBACK
    has_pod_network = False


class SharedNetwork(_Unbridged):
    """No namespace could be made, so all nodes share the machine's network."""


class MachineNetwork(_Unbridged):
    """The machine joined. Its one node uses the machine's network, and its pods have their own."""

    has_pod_network = True


class ComposeNetwork(_Unbridged):
    """The components are containers on a network of Docker's."""


Network = HostBridge | Rootless | SharedNetwork | MachineNetwork | ComposeNetwork


def role_of(settings: Settings) -> Role:
    if "joined" in settings:
        joined = settings["joined"]
        return JoinedControlPlane(joined) if "members" in joined else Worker(joined)
    return Origin(settings) if "machines" in settings else Standalone(settings)


def store_of(settings: Settings, count: int, nodes: list[str]) -> Store:
    """A machine that created the cluster has ``count`` members. One that joined names its member after its node."""
    if "store-elsewhere" in settings:
        return ExternalStore(settings["store-elsewhere"])
    match role_of(settings):
        case Worker():
            return OwnStore([])
        case JoinedControlPlane():
            return OwnStore([f"etcd-{node}" for node in nodes])
    return OwnStore([f"etcd-{number}" for number in range(count)])


def layout_of(settings: Settings) -> Layout:
    if "compose" in settings:
        return Compose(settings)
    return Kubeadm(settings) if "layout" in settings else Processes(settings)


def network_of(settings: Settings, *, bridged: bool, rootless: bool) -> Network:
    if bridged:
        return Rootless() if rootless else HostBridge()
    if "joined" in settings:
        return MachineNetwork()
    return ComposeNetwork() if "compose" in settings else SharedNetwork()


def best_network(*, has_namespaces: bool, has_root: bool) -> Network:
    """Return the network of a cluster that this user creates on this machine."""
    if not has_namespaces:
        return SharedNetwork()
    return HostBridge() if has_root else Rootless()
