"""Starts a supervised cluster on this host. :func:`preflight` and :func:`starting` list the steps."""

import contextlib
import os
from collections.abc import Callable, Iterator

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials
from minik8s.cluster.host import hostchecks
from minik8s.cluster.host.networking import network
from minik8s.cluster.planning import machine
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.upstream import checks
from minik8s.cluster.processes import control, loadedcode
from minik8s.cluster.providers import switching
from minik8s.cluster.providers._supervisor.allocation import allocate_network, check_subnet
from minik8s.cluster.providers.interface import Startup
from minik8s.cluster.state import inventory, pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import API_BALANCER, Spec
from minik8s.componentbase import optional
from minik8s.componentbase.linux import xtables

#: The longest link alias (IFALIASZ - 1). The bridge's alias is the cluster's directory.
_MAX_PATH = 255
_STATUS_TIMEOUT = 10.0


def preflight(startup: Startup) -> None:
    spec = startup.spec
    options = startup.options
    if options.subnet is not None:
        check_subnet(options.subnet, spec)
    length = len(os.fsencode(startup.home.path))
    if spec.bridged and length > _MAX_PATH:
        raise ClusterError(
            f"the cluster's folder has a path of {length} bytes and the limit is {_MAX_PATH}: shorten MK8S_HOME"
        )
    if spec.etcd and (error := optional.missing("lmdb")):
        raise ClusterError(error)
    if options.settings.get("publish-services"):
        _check_publishing(spec)
    if not _running_components(startup.home):  # running nodes keep the rules that they have
        is_needed = spec.has_own_cni or spec.has_upstream_binaries  # otherwise _check_host tries it later
        spec.iptables = network.has_iptables() if is_needed else xtables.installed()
    if spec.has_own_cni:
        _check_own_cni(spec, startup.netns_error)
    if not options.adopt_running:
        startup.findings = hostchecks.require(_host(startup))
    if spec.has_upstream_binaries:
        checks.preflight(spec, startup.home)


def _host(startup: Startup) -> hostchecks.Host:
    accept_less = startup.stored is not None or startup.options.runtime is not None
    return hostchecks.Host(startup.spec, startup.netns_error, accept_less, startup.home)


def _check_host(startup: Startup) -> None:
    """Choose between iptables and nftables, and warn of what the host lacks."""
    spec = startup.spec
    if spec.bridged and not startup.running_components:
        spec.iptables = network.has_iptables()
    if not startup.options.adopt_running:
        startup.findings = hostchecks.warn(_host(startup), startup.findings, startup.progress)


def _check_own_cni(spec: Spec, netns_error: str) -> None:
    field = "networking.disableDefaultCNI"
    if not spec.bridged:
        raise ClusterError(f"{field} needs nodes with networks of their own, and {netns_error}")
    if not spec.iptables:
        raise ClusterError(f"{field} needs iptables, and {xtables.error() or 'this cluster started without it'}")
    if spec.runtime == "containerd":
        raise ClusterError(f"{field} does not go with --runtime containerd, whose nodes share one CNI configuration")


def _check_publishing(spec: Spec) -> None:
    if not spec.bridged or spec.rootless or spec.dual:
        raise ClusterError("--publish-services needs root, and IPv4 only: use extraPortMappings")
    if missing := network.missing_program():
        raise ClusterError(f"--publish-services: {missing}")
    if not machine.address(spec):
        raise ClusterError("--publish-services needs this machine's address: add --listen ADDRESS")


@contextlib.contextmanager
def starting(startup: Startup, provision_nodes: Callable[[Startup], None]) -> Iterator[None]:
    """Implement ``Provider.starting``. ``provision_nodes`` runs once the credentials exist."""
    home = startup.home
    spec = startup.spec
    stored = startup.stored
    _create_directories(startup)
    if stored and stored.settings.get("upstream") != spec.settings.get("upstream"):
        switching.vacate_nodes(stored, spec, home, startup.progress)
    supervisor = control.supervisor_alive(home)
    startup.running_components = _running_components(home)
    _announce(startup, is_running=bool(supervisor))
    is_outdated = bool(supervisor) and _note_outdated_code(startup)
    lacked_balancer = stored is not None and API_BALANCER not in stored.ports
    with _supervisor_starting(startup, supervisor) as pid:  # its imports run in parallel with this block
        _check_host(startup)
        allocate_network(spec, home, pid, startup.running_components, startup.options, startup.progress)
        if lacked_balancer and is_outdated and spec.ports.pop(API_BALANCER, 0):  # it could not start one
            spec.save(home)
        yield
        startup.plan = full_plan(spec, home)
        new_credentials = credentials.write(spec, home, startup.plan, durable=False)
        provision_nodes(startup)
    if lacked_balancer and API_BALANCER in spec.ports and not startup.options.adopt_running:
        _stop_api_clients(startup)
    control.ask_once(home, {"do": "reload", "as_it_is": startup.options.adopt_running})
    startup.launched = True
    if new_credentials:
        credentials.sync(home)  # while the processes load
    started_any = not supervisor or len(startup.running_components) < len(startup.plan.processes)
    startup.changed = started_any or stored != spec


def _stop_api_clients(startup: Startup) -> None:
    """Stop the processes whose kubeconfig names another server now. The next reload starts them again."""
    processes = startup.plan.processes + startup.plan.on_demand
    names = {process.name for process in processes if any(flag.startswith("--kubeconfig=") for flag in process.flags)}
    control.ask_once(startup.home, {"do": "remove", "names": sorted(names)})


def _running_components(home: Home) -> set[str]:
    return {name for name in home.processes_recorded() if pidfile.running(home, name)} - {"supervisor", "guard"}


def _create_directories(startup: Startup) -> None:
    home = startup.home
    if home.path.is_dir() and not inventory.is_cluster(home) and os.listdir(home.path):
        startup.progress.note(f"{home.path} has files already: they stay yours, and down --purge keeps them")
    inventory.record(home)
    inventory.record_location(home)
    for member in startup.spec.members if startup.stored is None else ():
        home.etcd(member).mkdir(mode=0o700, parents=True, exist_ok=True)  # from now on, a missing one was lost


@contextlib.contextmanager
def _supervisor_starting(startup: Startup, running: pidfile.Record | None) -> Iterator[int]:
    """Start a supervisor unless one runs, and yield its pid. After the block, wait until it takes requests."""
    home = startup.home
    try:
        child = None if running else control.start_supervisor(home)
        supervisor = running or child
        yield supervisor.pid if supervisor else 0
        note = control.await_supervisor(home, child)
        if note and hostchecks.LINGERING not in startup.findings:  # that finding has its cause
            startup.progress.note(note)
    except BaseException:
        control.kill_unused_supervisor(home)
        raise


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
    for name, program in startup.spec.settings.get("upstream", {}).items():
        startup.progress.done(f"{name} is upstream's {program}" if program else f"{name} is minik8s's own")


def _note_outdated_code(startup: Startup) -> bool:
    """Return whether the supervisor runs other code than this command, and say so if it does."""
    try:
        status = control.ask_once(startup.home, {"do": "status"}, timeout=_STATUS_TIMEOUT)
    except ClusterError:
        return False  # it may still be starting; the next step waits for it, and reports one that stays silent
    is_outdated = loadedcode.is_outdated(status)
    if is_outdated:
        startup.progress.note(loadedcode.advice(startup.home.name))
    return is_outdated


def _creation_message(spec: Spec, home: Home) -> str:
    nodes = f"{_count_nodes(spec.nodes)}, {spec.runtime} runtime" if spec.nodes else "no nodes"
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
