"""Starts a supervised cluster on this host. :func:`preflight` and :meth:`Actions.listed` list the steps."""

import contextlib
import os
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials
from minik8s.cluster.host import criruntime, distribution, hostchecks
from minik8s.cluster.host.findings import Host
from minik8s.cluster.host.networking import network
from minik8s.cluster.planning import localregistry, machine
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.upstream import checks
from minik8s.cluster.processes import control, loadedcode
from minik8s.cluster.providers import switching
from minik8s.cluster.providers.interface import Action, Launch, Startup
from minik8s.cluster.providers.supervisor import allocation
from minik8s.cluster.state import inventory, pidfile
from minik8s.cluster.state.home import Home, machine_lock
from minik8s.cluster.state.spec import REGISTRY, REGISTRY_PORT, Spec
from minik8s.cluster.state.variants import API_BALANCER, Bridged, HostBridge
from minik8s.util import optional
from minik8s.util.host import system
from minik8s.util.linux import nfttrial, xtables
from minik8s.util.linux.socketowners import SocketOwners

if TYPE_CHECKING:
    import subprocess

#: The longest link alias (IFALIASZ - 1). The bridge's alias is the cluster's directory.
_MAX_PATH = 255
_STATUS_TIMEOUT = 10.0


def complete_spec(spec: Spec, home: Home) -> None:
    if spec.config.registry:
        spec.config.registry_program = distribution.find(spec.config.registry_program)
    if _running_components(home):  # running nodes keep the rules that they have
        return
    if spec.has_own_cni or spec.config.upstream:
        network.choose_filter_program(spec)
    else:  # _check_host tries them later
        spec.iptables = xtables.installed()
        spec.nftables = not spec.iptables


def preflight(startup: Startup) -> None:
    spec = startup.spec
    options = startup.options
    if options.subnet is not None:
        allocation.check_subnet(options.subnet, spec)
    length = len(os.fsencode(startup.home.path))
    if isinstance(spec.network, Bridged) and length > _MAX_PATH:
        raise ClusterError(
            f"the cluster's folder has a path of {length} bytes and the limit is {_MAX_PATH}: shorten MK8S_HOME"
        )
    if spec.etcd and (error := optional.missing("lmdb")):
        raise ClusterError(error)
    if options.config.publish_services:
        _check_publishing(spec)
    if spec.config.registry:
        _check_registry(spec, options.registry_port)
    if spec.has_own_cni:
        _check_own_cni(spec, startup.netns_error)
    if not options.adopt_running:
        startup.findings = hostchecks.require(_host(startup))
    if spec.config.upstream:
        checks.preflight(spec, startup.home)


def _host(startup: Startup) -> Host:
    accept_less = bool(startup.stored and startup.stored.node_names) or startup.options.runtime is not None
    return Host(startup.spec, startup.netns_error, accept_less, startup.home)


def _check_host(startup: Startup) -> None:
    """Choose between iptables and nftables, and warn of what the host lacks."""
    spec = startup.spec
    if isinstance(spec.network, Bridged) and not startup.running_components:
        network.choose_filter_program(spec)
    elif isinstance(spec.network, Bridged) and startup.options.adopt_running:
        # An upgrade replaces the proxies, and a host without iptables has its own rules in nftables already.
        spec.nftables = not spec.iptables and (spec.nftables or not nfttrial.error())
    if not startup.options.adopt_running:
        startup.findings = hostchecks.warn(_host(startup), startup.findings, startup.progress)


def _check_own_cni(spec: Spec, netns_error: str) -> None:
    field = "networking.disableDefaultCNI"
    if not isinstance(spec.network, Bridged):
        raise ClusterError(f"{field} needs nodes with networks of their own, and {netns_error}")
    if not spec.has_kernel_rules:
        cause = network.filter_program_error() or "this cluster started without one"
        raise ClusterError(f"{field} needs a packet filter, and {cause}")
    if spec.runtime == "containerd":
        raise ClusterError(f"{field} does not go with --runtime containerd, whose nodes share one CNI configuration")


def _check_registry(spec: Spec, port: int | None = None) -> None:
    switch_off = f"mk8s up --name {spec.name} --no-registry"
    if obstacle := next(localregistry.obstacles(spec), ""):
        raise ClusterError(f"the registry does not go with {obstacle}: leave that out, or run {switch_off}")
    if not spec.config.registry_program:
        raise ClusterError(f"{distribution.missing()}; for a cluster without a registry, run {switch_off}")
    if system.LINUX and not spec.config.open_registry:
        try:
            SocketOwners().close()
        except OSError as error:
            raise localregistry.open_only_by_choice(spec, f"its callers cannot be told apart: {error}") from None
    if spec.endpoint and spec.runtime != "docker" and criruntime.describe(spec.endpoint).needs_insecure_entry:
        address = f"{spec.config.registry_host}:{port or spec.ports.setdefault(REGISTRY, REGISTRY_PORT)}"
        if not criruntime.is_listed_insecure(address):
            raise ClusterError(
                f"CRI-O would not pull from the registry: run {switch_off}, or restart CRI-O with these lines in "
                f'/etc/containers/registries.conf.d/mk8s.conf:\n[[registry]]\nlocation = "{address}"\ninsecure = true'
            )


def _check_publishing(spec: Spec) -> None:
    if not isinstance(spec.network, HostBridge) or spec.dual:
        raise ClusterError("--publish-services needs root, and IPv4 only: use extraPortMappings")
    if spec.proxy_mode.binds_addresses:
        raise ClusterError(
            f"--publish-services does not go with the proxy mode {spec.proxy_mode.name}, in which nodes would take "
            "the machines' addresses as their own: choose nftables or iptables"
        )
    if missing := network.missing_program():
        raise ClusterError(f"--publish-services: {missing}")
    if not machine.address(spec):
        raise ClusterError("--publish-services needs this machine's address: add --listen ADDRESS")


class Actions:
    """The actions of one start. The supervisor comes early, so that it loads while the others run."""

    def __init__(self, startup: Startup, provision_nodes: Callable[[Startup], None]) -> None:
        self._startup = startup
        self._home = startup.home
        self._spec = startup.spec
        self._provision_nodes = partial(provision_nodes, startup)
        self._machine_lock = contextlib.ExitStack()
        self._supervisor_pid = 0
        #: The supervisor, unless it ran before.
        self._child: subprocess.Popen[bytes] | None = None
        self._lacked_balancer = False
        self._has_new_credentials = False

    def listed(self) -> Launch:
        kill_supervisor = partial(control.kill_unused_supervisor, self._home)
        prepare = [
            Action("directory", f"keep the cluster's files in {self._home.path}", self._create_directory),
            Action("supervisor", "start the supervisor, unless it runs", self._start_supervisor, kill_supervisor),
            Action("addresses", "reserve a subnet and ports", self._allocate_addresses, self._machine_lock.close),
            Action("network", "create what the nodes' network lacks", self._create_network),
        ]
        start = [
            Action("certificates", "issue the missing certificates and kubeconfigs", self._issue_certificates),
            Action("nodes", "give each node its files", self._provision_nodes),
            Action("processes", "start the missing components", self._start_processes),
        ]
        return Launch(prepare, start)

    def _create_directory(self) -> None:
        home = self._home
        if home.path.is_dir() and not home.is_marked() and os.listdir(home.path):
            self._startup.progress.note(f"{home.path} has files already: they stay yours, and down --purge keeps them")
        inventory.record(home)
        inventory.record_location(home)
        for member in self._spec.members if self._startup.stored is None else ():
            home.etcd(member).mkdir(mode=0o700, parents=True, exist_ok=True)  # from now on, a missing one was lost

    def _start_supervisor(self) -> None:
        """Do not wait for it. A node that changes its kubelet is vacated first, by the one that it has."""
        startup = self._startup
        stored = startup.stored
        if stored and stored.config.upstream != self._spec.config.upstream:
            switching.vacate_nodes(stored, self._spec, self._home, startup.progress)
        running = control.supervisor_alive(self._home)
        startup.running_components = _running_components(self._home)
        _announce(startup, is_running=bool(running))
        if running:
            _note_outdated_code(startup)
            self._child = None
            self._supervisor_pid = running.pid
        else:
            self._child = control.start_supervisor(self._home)
            self._supervisor_pid = self._child.pid

    def _allocate_addresses(self) -> None:
        startup = self._startup
        spec = self._spec
        self._lacked_balancer = startup.stored is not None and API_BALANCER not in startup.stored.ports
        _check_host(startup)
        reservations = self._machine_lock.enter_context(machine_lock())
        allocation.allocate(startup, reservations, self._supervisor_pid)
        if not isinstance(spec.network, HostBridge):  # other clusters see a subnet only once it has its bridge
            self._machine_lock.close()

    def _create_network(self) -> None:
        with self._machine_lock:
            allocation.create_network(self._spec, self._home, self._startup.progress)

    def _issue_certificates(self) -> None:
        plan = full_plan(self._spec, self._home)
        self._startup.plan = plan
        self._has_new_credentials = bool(credentials.write(self._spec, self._home, plan, durable=False))

    def _start_processes(self) -> None:
        startup = self._startup
        note = control.await_supervisor(self._home, self._child)
        if note and hostchecks.LINGERING not in startup.findings:  # that finding has its cause
            startup.progress.note(note)
        if self._lacked_balancer and API_BALANCER in self._spec.ports and not startup.options.adopt_running:
            _stop_api_clients(startup)
        control.ask_once(self._home, {"do": "reload", "as_it_is": startup.options.adopt_running})
        startup.launched = True
        if self._has_new_credentials:
            credentials.sync(self._home)  # while the processes load
        started_any = self._child is not None or len(startup.running_components) < len(startup.plan.processes)
        startup.changed = started_any or startup.stored != self._spec


def _stop_api_clients(startup: Startup) -> None:
    """Stop the processes whose kubeconfig names another server now. The next reload starts them again."""
    processes = startup.plan.processes + startup.plan.on_demand
    names = {process.name for process in processes if any(flag.startswith("--kubeconfig=") for flag in process.flags)}
    control.ask_once(startup.home, {"do": "remove", "names": sorted(names)})


def _running_components(home: Home) -> set[str]:
    return {name for name in home.processes_recorded() if pidfile.running(home, name)} - {"supervisor", "guard"}


def _announce(startup: Startup, *, is_running: bool) -> None:
    if startup.stored is None:
        message = _creation_message(startup.spec, startup.home)
    elif is_running:
        added = len(startup.spec.node_names) - len(startup.stored.node_names)
        adding = f"; adding {_count_nodes(added)}" if added else ""
        message = f"cluster {startup.home.name} is already running{adding}"
    else:
        message = _resumption_message(startup.spec, startup.home, startup.running_components)
    startup.progress.done(message)
    for name, program in startup.spec.config.upstream.items():
        startup.progress.done(f"{name} is upstream's {program}" if program else f"{name} is minik8s's own")


def _note_outdated_code(startup: Startup) -> None:
    """Say so if the supervisor runs other code than this command."""
    try:
        status = control.ask_once(startup.home, {"do": "status"}, timeout=_STATUS_TIMEOUT)
    except ClusterError:
        return  # it may still be starting; the next step waits for it, and reports one that stays silent
    if loadedcode.is_outdated(status):
        startup.progress.note(loadedcode.advice(startup.home.name))


def _creation_message(spec: Spec, home: Home) -> str:
    is_any_cri = spec.endpoint and spec.runtime == "containerd"  # it may be CRI-O
    runtime = f"the runtime at {spec.endpoint}" if is_any_cri else f"{spec.runtime} runtime"
    nodes = f"{_count_nodes(spec.nodes)}, {runtime}" if spec.nodes else "no nodes"
    hollow = f", {spec.hollow_nodes} hollow" if spec.hollow_nodes else ""
    return f"creating cluster {home.name}: {nodes}{hollow}, in {home.path}"


def _resumption_message(spec: Spec, home: Home, running: set[str]) -> str:
    if running:
        return f"the supervisor of cluster {home.name} is gone; taking over {len(running)} running processes"
    if stale := len(list(home.processes_recorded())):
        return f"cluster {home.name} ended unexpectedly (stale pid files of {stale} processes): resuming it"
    if spec.members and not any(inventory.has_store_data(home.etcd(member)) for member in spec.members):
        return f"resuming cluster {home.name} from {home.path}: its store is empty"
    return f"resuming cluster {home.name} from {home.path}"


def _count_nodes(count: int) -> str:
    return f"{count} nodes" if count > 1 else f"{count} node"
