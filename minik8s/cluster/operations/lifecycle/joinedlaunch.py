"""Starts the missing processes of a machine that has joined a cluster. :meth:`Actions.listed` lists the steps."""

from functools import partial

from minik8s.cluster import ClusterError, migrations
from minik8s.cluster.host.networking import network, ports
from minik8s.cluster.machines import joinedcerts, joinedhost, routing, wireguard
from minik8s.cluster.machines.supervisor import MODULE
from minik8s.cluster.operations.lifecycle import relocation
from minik8s.cluster.operations.store import rejoin
from minik8s.cluster.processes import control
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Action
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import API_BALANCER, API_BALANCER_PORT


class Actions:
    """The actions of one start. With ``adopt_running``, running processes stay even if their flags differ."""

    def __init__(
        self, home: Home, spec: Spec, progress: Progress, prepare: rejoin.Preparation | None, *, adopt_running: bool
    ) -> None:
        self._home = home
        self._spec = spec
        self._progress = progress
        self._prepare = prepare
        self._adopt_running = adopt_running
        self._learners: list[tuple[str, str]] = []

    def listed(self) -> list[Action]:
        issue_certificates = partial(joinedhost.write_credentials, self._spec, self._home)
        promote = partial(rejoin.promote, self._home, self._learners, self._progress)
        return [
            Action("directory", f"keep the node's files in {self._home.path}", self._claim_directory),
            Action("addresses", "reserve the ports that the node lacks", self._reserve_ports),
            Action(
                "rejoin", "check this machine's credentials, its address and its place in the store", self._check_in
            ),
            Action("network", "create what the node's network lacks", self._create_network),
            Action("supervisor", "start the supervisor, unless it runs", self._start_supervisor),
            Action("certificates", "issue a control plane's missing certificates and kubeconfigs", issue_certificates),
            Action("processes", "start the node's missing components", self._start_processes),
            Action("promote", "make voters of its store members that are learners", promote),
        ]

    def _claim_directory(self) -> None:
        relocation.claim_joined(self._home, self._spec, self._progress)
        for migration in migrations.pending(migrations.Stage.FILES, self._home, self._spec):
            migration.run(self._home, self._spec, self._progress)
        inventory.record_location(self._home)

    def _reserve_ports(self) -> None:
        spec = self._spec
        if API_BALANCER not in spec.ports:  # stored by <= 0.2.0
            spec.ports[API_BALANCER] = ports.choose(API_BALANCER_PORT, spec.ports.values())
            spec.save(self._home)

    def _check_in(self) -> None:
        joinedcerts.repair_credentials(self._spec, self._home)
        self._learners[:] = rejoin.check_in(self._home, self._spec, self._progress, self._prepare)

    def _create_network(self) -> None:
        self._choose_filter_program()
        network.enable_forwarding()
        if self._spec.role.wireguard:  # the kubelet listens on the WireGuard address
            wireguard.start(self._spec, self._home)

    def _choose_filter_program(self) -> None:
        """Follow what is installed now, unless the node still has the rules of the other program."""
        spec = self._spec
        if routing.is_node() or control.supervisor_alive(self._home):
            return
        stored = (spec.iptables, spec.nftables)
        if error := network.filter_program_error():
            raise ClusterError(f"a node of a cluster on several machines needs a packet filter, and here {error}")
        network.choose_filter_program(spec)
        if (spec.iptables, spec.nftables) != stored:
            spec.save(self._home)

    def _start_supervisor(self) -> None:
        home = self._home
        [node] = self._spec.node_names
        home.manifests(node).mkdir(mode=0o750, parents=True, exist_ok=True)
        child = None if control.supervisor_alive(home) else control.start_supervisor(home, MODULE)
        control.await_supervisor(home, child)

    def _start_processes(self) -> None:
        control.ask_once(self._home, {"do": "reload", "as_it_is": self._adopt_running})
