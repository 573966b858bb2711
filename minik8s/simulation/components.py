"""Starts the real components in simulated processes, each by its own ``run`` and with its own flags.

The flags follow ``mk8s up``, with three exceptions that save most of the CPU time: connections are plain HTTP with
bearer tokens, Raft ticks every 500 ms, and the leader election Leases are renewed every 15 s.
"""

import functools
import tempfile
from collections.abc import Coroutine
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Any, override

import orjson

from minik8s.api import hollow
from minik8s.apimachinery.release import BUILD
from minik8s.apiserver import component as apiserver
from minik8s.apiserver.options import Options as ApiServerOptions
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.planning.plan import flags_of
from minik8s.cluster.state.spec import CLUSTER_DOMAIN, DNS_SERVICE_IP, SERVICE_CIDR
from minik8s.controllers import component as controllers
from minik8s.controllers import options as controller_options
from minik8s.etcd_raft import __main__ as etcd
from minik8s.etcd_raft import environment
from minik8s.etcd_raft.server.config import ServerConfig
from minik8s.kubeclient import Client, Config
from minik8s.kubeclient.config.environment import kubeconfig_of
from minik8s.kubeclient.leaderelection import IDENTITY_VARIABLE
from minik8s.kubelet.hollow.component import HollowNodes
from minik8s.kubelet.hollow.options import Options as HollowOptions
from minik8s.scheduler import component as scheduler
from minik8s.scheduler import options as scheduler_options
from minik8s.simulation.disk import Disk
from minik8s.simulation.network import Network
from minik8s.simulation.process import Loop, Process
from minik8s.simulation.supervisor import RESTART_SECONDS, Component
from minik8s.util.host import trees

API_PORT = 6443
_CLIENT_PORT = 2379
_PEER_PORT = 2380
_HEARTBEAT_MS = 500
_ELECTION_MS = 2500
_ELECTION = {
    "leader_elect_sole_candidate": "true",
    "leader_elect_lease_duration": "60s",
    "leader_elect_renew_deadline": "40s",
    "leader_elect_retry_period": "15s",
}
#: Bearer token -> user and group. Only simulated processes can reach the server that accepts them.
_USERS = {
    "admin": ("kubernetes-admin", "system:masters"),
    "scheduler": ("system:kube-scheduler", ""),
    "controllers": ("system:kube-controller-manager", ""),
    "kubelet": ("minik8s:hollow-kubelet", ""),
}


@dataclass(frozen=True)
class Topology:
    """The numbers of nodes, store members and API servers, and their addresses.

    ``controller_flags`` override the controller manager's.
    """

    nodes: int = 3
    etcd: int = 1
    apiservers: int = 1
    controller_flags: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if not 0 <= self.nodes <= 1000:
            raise ValueError(f"nodes={self.nodes}: a simulated cluster has 0 to 1000")
        if self.etcd not in (1, 3, 5, 7):
            raise ValueError(f"etcd={self.etcd}: a store has 1, 3, 5 or 7 members")
        if not 1 <= self.apiservers <= 9:
            raise ValueError(f"apiservers={self.apiservers}: use 1 to 9")

    @property
    def store_urls(self) -> list[str]:
        """The client URLs of the store's members."""
        return [f"http://{_member_address(number)}:{_CLIENT_PORT}" for number in range(self.etcd)]

    def client_config(self, token: str, number: int = 0) -> Config:
        """Return the settings of a client of an API server. ``number`` is taken modulo the number of servers."""
        return Config(f"http://{_server_address(number % self.apiservers)}:{API_PORT}", token=token)


def _member_address(number: int) -> str:
    return f"10.0.1.{number + 1}"


def _server_address(number: int) -> str:
    return f"10.0.2.{number + 1}"


@dataclass(frozen=True)
class Site:
    """What all components of one simulation share. ``folder`` holds their files."""

    topology: Topology
    folder: Path
    loop: Loop
    network: Network
    seed: int


class _SiteComponent(Component):
    """A component of a :class:`Site`. ``number`` tells apart those of one kind."""

    def __init__(self, site: Site, name: str, address: str, number: int = 0) -> None:
        super().__init__(name, address, site.loop, site.network, site.seed)
        self._site = site
        self._number = number

    def _leader_flags(self, process: Process, server: int) -> dict[str, Any]:
        """Return the flags of a leader-elected component that, as under ``mk8s up``, has no standby."""
        process.environ[IDENTITY_VARIABLE] = self.name
        path = self._site.folder / f"{self.name}.kubeconfig"
        url = self._site.topology.client_config("", server).server
        path.write_bytes(orjson.dumps(kubeconfig_of("simulation", {"server": url}, {"token": self.name}, self.name)))
        return {"kubeconfig": str(path), **_ELECTION}


class StoreMember(_SiteComponent):
    """A member of the store. Every crash is a power cut: ``disk`` loses what was not synced."""

    disk: Disk

    @override
    def main(self, process: Process) -> Coroutine[Any, Any, Any]:
        """Return the coroutine that runs the member on what its last run left on the disk."""
        self.disk = Disk(process, self._folder(self.runs))
        return self._serve(self.disk)

    @override
    def crash(self, down: float | None = RESTART_SECONDS) -> None:
        """Cut the power, and start again after ``down`` seconds."""
        if self.running:
            trees.remove(self._folder(self.runs - 2), ignore_errors=True)
            if self.disk.copy_surviving(self._folder(self.runs + 1), Random(self.process.random.random())):
                self.note(f"disk {self.name} loses unsynced data")
        super().crash(down)

    def _folder(self, run: int) -> Path:
        return self._site.folder / self.name / str(run)

    async def _serve(self, disk: Disk) -> None:
        environment.enter(disk)
        topology = self._site.topology
        peers = {f"etcd-{n}": [f"http://{_member_address(n)}:{_PEER_PORT}"] for n in range(topology.etcd)}
        clients = [topology.store_urls[self._number]]
        config = ServerConfig(
            name=self.name,
            data_dir=disk.folder,
            listen_client_urls=clients,
            advertise_client_urls=clients,
            listen_peer_urls=peers[self.name],
            initial_advertise_peer_urls=peers[self.name],
            initial_cluster=peers,
            new_cluster=True,
            token="simulation",
            listen_metrics_urls=[],
            heartbeat_ms=_HEARTBEAT_MS,
            election_ms=_ELECTION_MS,
        )
        await etcd.serve(config)


class ApiServer(_SiteComponent):
    """An API server."""

    @override
    def main(self, process: Process) -> Coroutine[Any, Any, Any]:
        """Return the coroutine that runs the server. Each server prefers another member of the store."""
        folder = self._site.folder
        urls = self._site.topology.store_urls
        first = self._number % len(urls)
        options = ApiServerOptions(
            etcd_servers=(*urls[first:], *urls[:first]),
            bind_address=self.address,
            secure_port=API_PORT,
            client_ca_file=str(folder / "ca.crt"),
            token_auth_file=str(folder / "tokens.csv"),
            service_cluster_ip_range=SERVICE_CIDR,
            cluster_dns=DNS_SERVICE_IP,
            default_storage_class="standard",
            default_ingress_class="standard",
            service_account_issuers=(f"https://kubernetes.default.svc.{CLUSTER_DOMAIN}",),
            service_account_signing_key_file=str(folder / "sa.key"),
            authorization_modes=("Node", "RBAC"),
        )
        return apiserver.run(options, process)


class Scheduler(_SiteComponent):
    """The scheduler."""

    @override
    def main(self, process: Process) -> Coroutine[Any, Any, Any]:
        """Return the coroutine that runs the scheduler."""
        return scheduler.run(scheduler_options.read(flags_of(**self._leader_flags(process, 0))), process)


class Controllers(_SiteComponent):
    """The controller manager."""

    @override
    def main(self, process: Process) -> Coroutine[Any, Any, Any]:
        """Return the coroutine that runs all default controllers, against the last API server."""
        folder = self._site.folder
        flags = flags_of(
            **self._leader_flags(process, -1),
            cluster_cidr="10.244.0.0/14",
            service_cluster_ip_range=SERVICE_CIDR,
            root_ca_file=folder / "ca.crt",
            service_account_private_key_file=folder / "sa.key",
            cluster_signing_cert_file=folder / "ca.crt",
            cluster_signing_key_file=folder / "ca.key",
            use_service_account_credentials="true",
        )
        options = controller_options.read([*flags, *self._site.topology.controller_flags])
        return controllers.run(options, process)


class Kubelet(_SiteComponent):
    """The hollow kubelet of one node. ``nodes`` belongs to its latest run."""

    nodes: HollowNodes | None = None

    @property
    def node(self) -> str:
        """The node's name."""
        return hollow.node_name(self._number)

    @override
    async def main(self, process: Process) -> None:
        """Run the node."""
        topology = self._site.topology
        options = HollowOptions(nodes=1, first_node=self._number, taint=False)
        async with Client(topology.client_config("kubelet", self._number), user_agent=f"kubelet/{BUILD}") as client:
            self.nodes = HollowNodes(client, options)
            await self.nodes.run()


def build(site: Site) -> list[Component]:
    """Write the cluster's credentials, and return its components in the order of their start."""
    for name, content in _keys().items():
        (site.folder / name).write_bytes(content)
    rows = (f"{token},{user},{token},{group}\n" for token, (user, group) in _USERS.items())
    (site.folder / "tokens.csv").write_text("".join(rows))
    topology = site.topology
    return [
        *(StoreMember(site, f"etcd-{n}", _member_address(n), n) for n in range(topology.etcd)),
        *(ApiServer(site, f"apiserver-{n}", _server_address(n), n) for n in range(topology.apiservers)),
        Scheduler(site, "scheduler", "10.0.3.1"),
        Controllers(site, "controllers", "10.0.3.2"),
        *(
            Kubelet(site, f"kubelet-{hollow.node_name(n)}", f"10.1.{n // 256}.{n % 256}", n)
            for n in range(1, topology.nodes + 1)
        ),
    ]


@functools.cache
def _keys() -> dict[str, bytes]:
    """Generate a CA and a token key. They are not seeded: their bytes decide nothing, and no trace shows them."""
    with tempfile.TemporaryDirectory() as folder:
        pki = Pki(Path(folder))
        pki.authority("ca", "mk8s-simulation-ca")
        pki.ensure_signing_key("sa")
        return {name: Path(folder, name).read_bytes() for name in ("ca.crt", "ca.key", "sa.key")}
