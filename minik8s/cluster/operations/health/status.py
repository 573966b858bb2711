"""``mk8s status``: every process with its pid, port, health and memory, and the nodes as the API server sees them."""

import asyncio
import contextlib
from dataclasses import asdict, dataclass, field
from typing import TYPE_CHECKING, Any

from minik8s.api import hollow
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import validity
from minik8s.cluster.host.networking import network
from minik8s.cluster.machines import adoption, storepeers
from minik8s.cluster.operations import faults, machines
from minik8s.cluster.operations.health import addons, crashes, lockouts, stalecode
from minik8s.cluster.operations.health.readiness import is_ready
from minik8s.cluster.operations.store import repair
from minik8s.cluster.operations.workflow import journal
from minik8s.cluster.planning.machine import name as machine_name
from minik8s.cluster.planning.machine import nodes_kubeconfig
from minik8s.cluster.planning.parts import NODE_COMPONENTS
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.processes import snapshotschedule
from minik8s.cluster.providers.interface import Diagnosis, Handle, Row
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import disk
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import LOAD_BALANCER, Spec
from minik8s.cluster.state.variants import Bridged
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.util.errors import error_text
from minik8s.util.linux.privileges import has_root

if TYPE_CHECKING:
    from minik8s.cluster.operations.machines import Machine

_TIMEOUT = 10.0
#: Seconds within which a process with a bad flag exits.
_CRASH_AGE = 10.0


@dataclass
class NodeRow:
    name: str
    ready: bool
    address: str
    pod_cidr: str
    version: str = ""


@dataclass
class Status:
    cluster: str
    folder: str
    kubeconfig: str
    #: The releases of minik8s that this machine's components are of; several halfway through an upgrade.
    releases: list[str] = field(default_factory=list)
    processes: list[Row] = field(default_factory=list)
    nodes: list[NodeRow] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    without: str = ""
    #: Hollow nodes are counted here, and not listed in ``nodes``.
    hollow_nodes: int = 0
    hollow_nodes_ready: int = 0
    #: The components that ``mk8s pause`` has stopped, and the nodes that ``mk8s partition`` has cut off.
    paused: list[str] = field(default_factory=list)
    partitioned: list[str] = field(default_factory=list)
    #: Empty unless other machines may join. The count leaves out an external etcd, and is None if it is unknown here.
    machines: list[Machine] = field(default_factory=list)
    spare_control_planes: int | None = None
    snapshots: str = ""
    #: Unlike problems, these leave the cluster healthy.
    warnings: list[str] = field(default_factory=list)

    @property
    def healthy(self) -> bool:
        return (
            not self.problems
            and all(row.health == "ok" for row in self.processes)
            and all(node.ready for node in self.nodes)
            and self.hollow_nodes_ready == self.hollow_nodes
        )

    def as_dict(self) -> dict[str, Any]:
        return {"healthy": self.healthy, **asdict(self)}


def status(name: str) -> Status:
    """Collect the status of a cluster's processes and nodes. Raises ClusterError if the cluster does not exist."""
    return status_of(Home(name))


def status_of(home: Home) -> Status:
    """Like :func:`status`, for a cluster in any folder."""
    provider = provider_of(home)
    report = provider.in_network(lambda: asyncio.run(collect(home)))
    report.warnings += provider.advice.network_overlaps()
    report.problems += _unreachable_host(provider.spec, report)
    return report


def _unreachable_host(spec: Spec, report: Status) -> list[str]:
    """Find out whether the host's network or firewall cuts running nodes off. Call in the machine's network.

    Open connections outlast a firewall's reload, so the kubelets may be healthy.
    """
    kubelets = [row for row in report.processes if row.name.startswith("kubelet-") and row.pid]
    if report.partitioned or not has_root() or not kubelets:
        return []
    try:
        is_healthy = all(row.health == "ok" for row in kubelets)
        problem = network.reload_problem(spec) if is_healthy else network.firewall_error(spec)
        return [str(problem)] if problem else []
    except ClusterError as error:
        return [str(error)]


async def collect(home: Home) -> Status:
    """Probe a cluster's processes and list its nodes. For a rootless cluster, call this in its network namespace."""
    provider = provider_of(home)
    spec = provider.spec
    kubeconfig = provider.user_kubeconfig
    report = Status(home.name, str(kubeconfig.parent), str(kubeconfig), without=provider.advice.limitations)
    if full_disk := provider.advice.disk_problem():
        report.problems.append(full_disk)
    unfinished = journal.unfinished(home)
    report.problems += unfinished
    if not provider.is_running():
        report.problems.append(f"not running; start it with: {provider.start_command}")
        return report
    if unfinished and not provider.kubeconfig.exists():  # a first start has not got to the certificates
        return report

    report.processes = await provider.components.health(_faults(home, report), report.problems)
    with contextlib.suppress(ClusterError):  # a container is crashing, which its row shows
        report.releases = provider.running_releases()
    is_api_reachable = LOAD_BALANCER not in report.paused and not set(spec.api_names) <= set(report.paused)
    if is_api_reachable:
        report.nodes = await _nodes(provider, report)
    if spec.node_names and not report.nodes and not report.problems:
        report.problems.append("no node has registered")
    members = [row for row in report.processes if row.name in spec.members and row.name not in report.paused]
    crashing = [row for row in members if row.restarts and row.health != "ok"]
    damage = _damaged_members(home, crashing) if crashing else []
    causes = damage + [str(lockout) for lockout in (await lockouts.find(provider) if is_api_reachable else ())]
    report.problems += causes if causes or full_disk else _crash_loops(provider, report)  # they also end components
    if spec.role.admits_machines:
        await _add_machines(report, home, spec)
    _add_upstream(report, spec)
    report.snapshots = snapshotschedule.describe(spec, home, report.problems)
    if (stale := stalecode.warning(home)) and stale not in report.problems:
        report.warnings.append(stale)
    return report


def _crash_loops(provider: Diagnosis, report: Status) -> list[str]:
    """Quote the log of each component that keeps being restarted, and is down again or has only just started."""
    problems = []
    for row in report.processes:
        is_crashing = row.restarts > 1 and row.age < _CRASH_AGE
        if is_crashing and row.health != "ok":
            for line in lockouts.last_lines(provider, row.name, 1):
                cause = f"{row.name} has exited {row.restarts} times; its log ends with: {line}"
                problems.append(f"{cause}\n  {crashes.advice(provider, row.name, line)}")
    return problems


async def _add_machines(report: Status, home: Home, spec: Spec) -> None:
    store_problems = await storepeers.problems(home, spec, is_running=True)
    report.problems += store_problems
    if store_problems or (report.problems and not report.nodes):
        return
    nodes = [(node.name, node.address, node.ready) for node in report.nodes]
    try:
        async with Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-status", timeout=_TIMEOUT) as client:
            report.machines, report.spare_control_planes = await machines.survey(home, spec, client, nodes)
            report.problems += await machines.clock_problems(spec, client)
            if spec.role.runs_control_plane:
                report.problems += await adoption.refusals(client)
    except (ApiError, TransportError) as error:
        report.problems.append(f"cannot list the machines: {error_text(error)}")
    for machine in report.machines:
        if machine.role == machines.CONTROL_PLANE and not machine.ready:
            report.problems.append(_unready_control_plane(machine, report, spec))


def _unready_control_plane(plane: Machine, report: Status, spec: Spec) -> str:
    """Advise a removal only where ``node remove`` works, and for a machine of which no part is seen to run."""
    problem = f"control plane {plane.name} is not ready"
    if spec.role.runs_control_plane and plane.name == machine_name(spec):
        return f"{problem}: it is this machine, whose API server fails at {plane.address}"
    if machines.UP in plane.members.values():
        return f"{problem}, but its store member answers: run mk8s status there"
    if any(node.ready and node.name in plane.nodes for node in report.nodes):
        return f"{problem}, but its node is still Ready: run mk8s status there"
    removal = f"mk8s node remove {plane.name}"
    if not spec.role.runs_control_plane:
        return f"{problem}; if it is lost for good, on another control plane: {removal}"
    return f"{problem}; if it is lost for good: {removal} --name {report.cluster}"


def _damaged_members(home: Home, rows: list[Row]) -> list[str]:
    try:
        reasons = {row.name: repair.damage_of(home, row.name) for row in rows if row.health != "ok"}
    except (ClusterError, OSError) as error:
        return [f"cannot examine the store: {disk.explain(error, home)}"]
    return [repair.describe_damage(home, member, reason) for member, reason in reasons.items() if reason]


def _add_upstream(report: Status, spec: Spec) -> None:
    programs = selection.programs(spec)
    for row in report.processes:
        row.upstream = programs.get(row.name, "")
    report.without = "\n".join(filter(None, [report.without, selection.limitations(spec)]))


def _faults(home: Home, report: Status) -> dict[str, str]:
    """Record paused components and partitioned nodes. Return the health of the processes that cannot answer a probe."""
    report.paused = faults.paused(home)
    report.partitioned = faults.partitioned(home)
    flag = "" if home.name == "default" else f" --name {home.name}"
    report.problems += [f"{name} is paused; to undo: mk8s resume {name}{flag}" for name in report.paused]
    cut_off: dict[str, str] = {}
    for node in report.partitioned:
        report.problems.append(f"{node} is partitioned; to undo: mk8s partition --heal {node}{flag}")
        cut_off |= {f"{component}-{node}": "partitioned" for component in NODE_COMPONENTS}
    return cut_off | dict.fromkeys(report.paused, "paused")


def _missing_routes(provider: Handle, nodes: list[dict[str, Any]]) -> list[str]:
    """Only a start that gets as far as ready nodes adds the routes to their pods."""
    try:
        lacks_routes = isinstance(provider.spec.network, Bridged) and network.lacks_routes(provider.spec, nodes)
    except ClusterError as error:
        return [str(error)]
    warning = f"routes to the pods are missing, as after a start that failed; to add them: {provider.start_command}"
    return [warning] if lacks_routes else []


async def _nodes(provider: Handle, report: Status) -> list[NodeRow]:
    """List the real nodes, and count the hollow ones in the report. A failure becomes one of the report's problems."""
    spec = provider.spec
    kubeconfig = provider.kubeconfig if spec.role.runs_control_plane else nodes_kubeconfig(spec, provider.home)
    try:
        async with Client(Config.load(str(kubeconfig)), user_agent="mk8s-status", timeout=_TIMEOUT) as client:
            async with asyncio.timeout(_TIMEOUT):
                node_list = await client.resource("v1", "nodes").list()
                if spec.role.runs_control_plane:
                    report.problems += await addons.problems(spec, client)
    except (ApiError, TransportError, TimeoutError) as error:
        report.problems.append(f"the API server does not answer: {error_text(error)}")
        explain = validity.of_cluster if spec.role.runs_control_plane else validity.of_worker
        if clock_problem := explain(provider.home.pki, report.cluster):
            report.problems.append(clock_problem)
        return []
    report.warnings += _missing_routes(provider, node_list["items"])
    rows = []
    for node in node_list["items"]:
        if hollow.LABEL in (node["metadata"].get("labels") or {}):
            report.hollow_nodes += 1
            report.hollow_nodes_ready += is_ready(node)
            continue
        addresses = node.get("status", {}).get("addresses") or []
        address = next((entry["address"] for entry in addresses if entry["type"] == "InternalIP"), "")
        pod_cidrs = ",".join(node.get("spec", {}).get("podCIDRs") or [])
        version = node.get("status", {}).get("nodeInfo", {}).get("kubeletVersion", "")
        rows.append(NodeRow(node["metadata"]["name"], is_ready(node), address, pod_cidrs, version))
    return rows
