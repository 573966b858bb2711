"""What a spec describes: this machine's :data:`Role`, the :data:`Store`, the :data:`Layout` and the :data:`Network`.

Match on ``spec.role``, ``spec.store``, ``spec.layout`` or ``spec.network`` to choose phases, a plan or a provider, and
pass the variant or its data on. The first three follow from ``spec.config``, so change a cluster there.
"""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from ipaddress import ip_network
from typing import Any, ClassVar, TypedDict, override

from minik8s.cluster import ClusterError

#: The process through which everything on one of several machines reaches the API, at any control plane.
API_BALANCER = "api-balancer"
API_BALANCER_PORT = 6440
AGENT_PORT = 10253
_LOOPBACK = "127.0.0.1"


class WireGuardSettings(TypedDict):
    """The WireGuard settings of a joined host.

    - ``key`` and ``port`` are the public key and UDP port of the host that created the cluster.
    - ``network`` is this node's pod CIDR.
    - ``address`` is this node's own address in that CIDR.
    """

    key: str
    port: int
    network: str
    address: str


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

    def __init__(self, store_address: str) -> None:
        #: Where other control planes reach this machine's store members; empty until one is invited.
        self.store_address = store_address
        #: The host in those members' peer URLs.
        self.peer_host = self.store_address or _LOOPBACK


class Standalone(Creator):
    """No other machine may join."""


class Origin(Creator):
    """Other machines may join, so the host agent runs."""

    extra_ports: Mapping[str, int] = {"keeper": AGENT_PORT, API_BALANCER: API_BALANCER_PORT}
    admits_machines = True


@dataclass
class Joined:
    """This machine ran ``mk8s join``. It is itself a node, and has no bridge."""

    extra_ports: ClassVar[Mapping[str, int]] = {}
    admits_machines: ClassVar[bool] = True
    runs_control_plane: ClassVar[bool] = True

    #: The API server's URL, and the address of its machine.
    server: str = ""
    seed_address: str = ""
    #: This machine's address.
    address: str = ""
    cluster_cidr: str = ""
    dns_address: str = ""
    wireguard: WireGuardSettings | None = None
    #: On a control plane, the earlier store members, as in ``--initial-cluster``.
    earlier_members: str = ""
    #: The client URL of the store member that added this machine's; empty if there is none.
    joined_through: str = ""
    #: Whether this is a control plane that has no learner in the store.
    votes: bool = False
    #: What a newer version has stored.
    unknown: dict[str, Any] = field(default_factory=dict)

    @property
    def store_address(self) -> str:
        return self.address

    @property
    def peer_host(self) -> str:
        return self.store_address

    @property
    def tunnel(self) -> WireGuardSettings:
        """The WireGuard settings, for code that runs only if there are some."""
        assert self.wireguard
        return self.wireguard

    @property
    def node_address(self) -> str:
        return self.wireguard["address"] if self.wireguard else self.address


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


type Role = Standalone | Origin | Worker | JoinedControlPlane


class OwnStore:
    """The cluster runs its store."""

    #: Whether a new cluster finds no objects but those in its own directory.
    starts_empty = True

    def __init__(self, members: list[str]) -> None:
        #: The members in this machine's plan. There are none on a worker, or if the member is a static pod.
        self.members = members
        self.flags: Mapping[str, Any] = {}
        self.external_urls: list[str] = []


class ExternalStore:
    """The user runs an etcd."""

    starts_empty = False

    def __init__(self, flags: Mapping[str, Any]) -> None:
        self.members: list[str] = []
        #: The API server's flags for it, as in ``etcd_servers``.
        self.flags = flags

    @property
    def external_urls(self) -> list[str]:
        return str(self.flags["etcd_servers"]).split(",")


type Store = OwnStore | ExternalStore


class _Layout:
    extra_ports: Mapping[str, int] = {}

    def __init__(self, flags: Mapping[str, list[str]]) -> None:
        #: The configured flags by component, apart by whose files their paths name: this machine's, or a node's.
        self.host_flags = flags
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

    def __init__(self, flags: Mapping[str, list[str]]) -> None:
        self.host_flags = {name: flags[name] for name in ("apiserver", "scheduler", "controllers") if name in flags}
        self.node_flags = {name: flags[name] for name in flags if name not in self.host_flags}


class Compose(_Layout):
    """Every component is a service of ``docker-compose.yml``."""

    def __init__(self, flags: Mapping[str, list[str]], variables: dict[str, str]) -> None:
        super().__init__(flags)
        self.variables = variables

    @override
    def networks(self) -> dict[str, str]:
        return {f"{self.variables['MK8S_SUBNET_PREFIX']}.0/24": "the containers' network"}

    @override
    def default_service_cidr(self) -> str | None:
        return os.environ.get("MK8S_SERVICE_CIDR") or None

    @override
    def check_service_cidr(self, cidr: str) -> None:
        if ip_network(cidr).prefixlen > 24:
            raise ClusterError(f"--provider compose needs a Service range of at least a /24, not {cidr}")

    @override
    def set_service_cidr(self, cidr: str) -> None:
        self.variables["MK8S_SERVICE_CIDR"] = cidr


type Layout = Processes | Kubeadm | Compose


class _Network:
    """A network has no data, so two of a kind are equal."""

    @override
    def __eq__(self, other: object) -> bool:
        return type(other) is type(self)

    @override
    def __repr__(self) -> str:
        return f"{type(self).__name__}()"


class Bridged(_Network):
    """Each node has a network namespace, behind the cluster's bridge."""

    #: Where a server of the control plane listens, so that the nodes reach it.
    bind_address = "0.0.0.0"
    #: Whether pods have addresses in the cluster's own ranges, and with them cluster DNS.
    has_pod_network = True


class HostBridge(Bridged):
    """Root made the bridge in the machine's network, so the machine reaches nodes, pods and Services."""


class Rootless(Bridged):
    """The bridge is inside a user namespace (:mod:`cluster.host.networking.rootless`). Relays lead in and out."""


class _Unbridged(_Network):
    bind_address = _LOOPBACK
    has_pod_network = False


class SharedNetwork(_Unbridged):
    """No namespace could be made, so all nodes share the machine's network."""


class MachineNetwork(_Unbridged):
    """The machine joined. Its one node uses the machine's network, and its pods have their own."""

    has_pod_network = True


class ComposeNetwork(_Unbridged):
    """The components are containers on a network of Docker's."""


type Network = HostBridge | Rootless | SharedNetwork | MachineNetwork | ComposeNetwork


def best_network(*, has_namespaces: bool, has_root: bool) -> Network:
    """Return the network of a cluster that this user creates on this machine."""
    if not has_namespaces:
        return SharedNetwork()
    return HostBridge() if has_root else Rootless()
