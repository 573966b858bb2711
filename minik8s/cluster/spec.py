"""What one cluster consists of, kept in ``cluster.json``: how many of what, on which subnet and ports.

Everything else (addresses, flags, names of processes) follows from it.
"""

import contextlib
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field, fields
from typing import Any

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home, clusters
from minik8s.componentbase import statefile

SERVICE_CIDR, SERVICE_CIDR6 = "10.96.0.0/16", "fd00:10:96::/112"
KUBERNETES_SERVICE_IP, DNS_SERVICE_IP = "10.96.0.1", "10.96.0.10"
CLUSTER_DOMAIN = "cluster.local"
#: What runs containers, and its socket below or beside the cluster's home.
RUNTIMES = {
    "native": "native://",
    "docker": "unix:///var/run/docker.sock",
    "containerd": "unix://{home}/containerd/cri.sock",
}

_ONE_YEAR = 365 * 86_400
#: Subnets 10.64.0.0/16 to 10.95.0.0/16: the next one belongs to Services.
SLOTS = 32


@dataclass
class Spec:
    """``endpoint`` is the socket of a containerd that is not the cluster's own, or of a Docker engine that is not the default one.

    ``slot`` chooses the subnet; ``bridged`` tells whether
    nodes have network namespaces of their own, ``rootless`` whether these are in one of a user (:mod:`cluster.networking.rootless`).

    ``ports`` maps an endpoint (``etcd-0/client``, ``apiserver-0`` ...) to its TCP port. ``settings``: see :mod:`cluster.config.settings`.
    """

    name: str
    nodes: int = 1
    etcd: int = 1
    apiservers: int = 1
    runtime: str = "native"
    endpoint: str = ""
    bridged: bool = True
    slot: int = 0
    ports: dict[str, int] = field(default_factory=dict)
    settings: dict[str, Any] = field(default_factory=dict)
    rootless: bool = False
    #: What only a newer version knows. It is kept, for that version may come back.
    unknown: dict[str, Any] = field(default_factory=dict)
    #: Whether iptables was installed when the cluster last started. If not, Services are forwarded in userspace.
    iptables: bool = True

    def __post_init__(self) -> None:
        if self.runtime not in RUNTIMES:
            raise ClusterError(f"--runtime {self.runtime}: use one of {', '.join(RUNTIMES)}")
        if not 0 <= self.nodes <= 100:
            raise ClusterError(f"--nodes {self.nodes}: use 1 to 100, or 0 for a control plane alone")
        if self.etcd not in (1, 3, 5, 7) and "store-elsewhere" not in self.settings:
            raise ClusterError(f"--etcd {self.etcd}: a store has 1, 3, 5 or 7 members")
        if not 1 <= self.apiservers <= 9:
            raise ClusterError(f"--apiservers {self.apiservers}: use 1 to 9")

    @classmethod
    def load(cls, home: Home) -> "Spec":
        spec = statefile.load(home.spec_file, lambda data: cls.of(orjson.loads(data)))
        if spec is None:
            raise ClusterError(f"{home.spec_file} is damaged, and there is no sound spare of it")
        return spec

    @classmethod
    def of(cls, values: dict[str, Any]) -> "Spec":
        """The inverse of :meth:`as_dict`."""
        known = {f.name for f in fields(cls)} - {"unknown"}
        unknown = {name: value for name, value in values.items() if name not in known}
        return cls(**{name: value for name, value in values.items() if name in known}, unknown=unknown)

    def save(self, home: Home) -> None:
        statefile.save(home.spec_file, orjson.dumps(self.as_dict(), option=orjson.OPT_INDENT_2) + b"\n")

    def as_dict(self) -> dict[str, Any]:
        values = asdict(self)
        return values.pop("unknown") | values

    @property
    def validity(self) -> float:
        """How many seconds a certificate lives."""
        return float(self.settings.get("validity", _ONE_YEAR))

    @property
    def without(self) -> str:
        """What this cluster lacks because of where it runs; empty if nothing."""
        if self.bridged or "joined" in self.settings:  # a machine that has joined needs no bridge of the cluster
            losses = {"rootless": self.without_root, "without iptables": self.without_iptables}
            return "\n".join(f"{cause}: {lost}" for cause, lost in losses.items() if lost)
        userspace = "Services are forwarded in userspace, NetworkPolicies are not enforced"
        from minik8s.componentbase.privileges import has_root

        where = (
            "are on Docker's bridge" if self.runtime == "docker" and not has_root() else "share this machine's network"
        )
        unreachable = "" if has_root() else "; Services answer on NodePorts only, not on ClusterIPs"
        return f"pods {where}, {userspace}, and there is no cluster DNS{unreachable}"

    @property
    def without_root(self) -> str:
        if not self.rootless:
            return ""
        from minik8s.componentbase import cgroups

        limits = (
            "no resource limits, and " if len(cgroups.missing_controllers(False)) == len(cgroups.CONTROLLERS) else ""
        )
        return f"pods have {limits}a way out for TCP and DNS only; NodePorts answer on 127.0.0.1"

    @property
    def without_iptables(self) -> str:
        if self.iptables or not self.bridged:
            return ""
        return (
            "NetworkPolicies are not enforced; Services are forwarded in userspace (slower, no SCTP, no client addresses, "
            "and hostNetwork pods cannot share their ports); no IPv6, and no other machine can join"
        )

    @property
    def numbered(self) -> list[str]:
        """Every node that there is or was: its place is its number, which nobody else gets."""
        named = self.settings.get("names", [])
        return [*named, *(f"node-{number}" for number in range(len(named) + 1, self.nodes + 1))]

    @property
    def node_names(self) -> list[str]:
        removed = self.settings.get("removed", ())
        return [name for name in self.numbered if name not in removed]

    def _number(self, node: str) -> int:
        last, numbered = node.rpartition("-")[2], self.numbered
        return numbered.index(node) + 1 if node in numbered else int(last) if last.isdecimal() else 0

    @property
    def members(self) -> list[str]:
        """Of the cluster's own store; none when it uses another one."""
        return [f"etcd-{number}" for number in range(self.etcd)]

    @property
    def api_names(self) -> list[str]:
        return [f"apiserver-{number}" for number in range(self.apiservers)]

    def runtime_endpoint(self, home: Home) -> str:
        """The kubelets' ``--container-runtime-endpoint``."""
        if self.runtime == "docker" and self.endpoint:
            return f"docker+{self.endpoint}"  # its socket may have any name
        return self.endpoint or RUNTIMES[self.runtime].format(home=home.path)

    @property
    def bridge(self) -> str:
        return f"mk8s{self.slot}"

    @property
    def subnet(self) -> str:
        """The whole cluster's network: nodes in its first 256 addresses, pods in its upper half."""
        return f"10.{64 + self.slot}.0.0/16"

    @property
    def cluster_cidr(self) -> str:
        return f"10.{64 + self.slot}.128.0/17" if self.bridged else "10.244.0.0/16"

    @property
    def dual(self) -> bool:
        """Whether nodes, pods and Services have IPv6 addresses, too."""
        return bool(self.settings.get("dual"))

    @property
    def families(self) -> tuple[int, ...]:
        """Versions of IP that are spoken."""
        return (4, 6) if self.dual else (4,)

    @property
    def cluster_cidr6(self) -> str:
        return f"fd00:10:{64 + self.slot}::/56"

    @property
    def cluster_cidrs(self) -> str:
        """As flags have them: a range for each IP family."""
        return f"{self.cluster_cidr},{self.cluster_cidr6}" if self.dual else self.cluster_cidr

    @property
    def service_cidrs(self) -> str:
        return f"{SERVICE_CIDR},{SERVICE_CIDR6}" if self.dual else SERVICE_CIDR

    @property
    def host_address(self) -> str:
        """Where the API server is reached from the nodes."""
        return f"10.{64 + self.slot}.0.1" if self.bridged else "127.0.0.1"

    @property
    def dns_address(self) -> str:
        """Where every node answers DNS. Nodes on the machine's own network cannot: port 53 there is not theirs."""
        return DNS_SERVICE_IP if self.bridged else ""

    def node_address(self, node: str) -> str:
        return f"10.{64 + self.slot}.0.{10 + self._number(node)}" if self.bridged else "127.0.0.1"

    @property
    def node_network6(self) -> str:
        """Behind the pods' range; this machine is ``::1`` there."""
        return f"fd00:10:{64 + self.slot}:100::/64"

    def node_address6(self, node: str) -> str:
        """Its end is written like that of the IPv4 address."""
        return f"{self.node_network6.removesuffix('/64')}{10 + self._number(node)}"

    def reached_at(self, node: str) -> str:
        """Where this machine finds what listens on a node, or on the gateway."""
        return "127.0.0.1" if self.rootless else self.node_address(node)

    def namespace(self, node: str) -> str:
        """The node's network namespace. The bridge is in it since two homes may each have a cluster of one name."""
        return f"{self.bridge}-{self.name}-{node}"

    def link(self, node: str) -> str:
        """The host's end of the node's cable; the kernel allows 15 characters."""
        return f"{self.bridge}n{self._number(node)}"

    def preferred_ports(self) -> dict[str, int]:
        """Every endpoint that listens in the host's network, and upstream's port for it."""
        wanted: dict[str, int] = {}
        for number, member in enumerate(self.members):
            wanted[f"{member}/client"] = 2379 + 100 * number
            wanted[f"{member}/peer"] = 2380 + 100 * number
            wanted[f"{member}/metrics"] = 2381 + 100 * number
        for number, name in enumerate(self.api_names):
            wanted[name] = 6443 + number
        wanted |= {"scheduler": 10259, "controllers": 10257, "published": 10255}
        if "machines" in self.settings:
            wanted["keeper"] = 10253
        if self.rootless:
            wanted |= {"ingress/http": 8880, "ingress/https": 8843}
        if self.runtime == "containerd" and not self.endpoint:
            wanted["containerd"] = 1338
        if not self.bridged:
            wanted |= {"ingress/http": 8880, "ingress/https": 8843, "ingress/health": 10254, "cloud": 10258}
            for number, node in enumerate(self.numbered):
                wanted[f"kubelet-{node}"] = 10250 if number == 0 else 11250 + 10 * number
                wanted[f"proxy-{node}/health"] = 10256 if number == 0 else 11256 + 10 * number
                wanted[f"proxy-{node}/metrics"] = 10249 if number == 0 else 11249 + 10 * number
        return wanted

    def port(self, endpoint: str) -> int:
        return self.ports[endpoint]

    def api_url(self, number: int = 0, *, host: str = "127.0.0.1") -> str:
        return f"https://{host}:{self.port(f'apiserver-{number % self.apiservers}')}"


def others(home: Home) -> Iterator[Spec]:
    """Of the other clusters beside this one. One that cannot be read, or is of a newer version, keeps nobody from anything."""
    for other in clusters():
        if other.path != home.path:
            with contextlib.suppress(ClusterError):
                yield Spec.load(other)
